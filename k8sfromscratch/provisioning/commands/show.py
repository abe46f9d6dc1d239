"""`kfs cluster show`: prints the cluster file after `extends`, Terraform and the variables, without secrets."""

import argparse
from collections.abc import Iterator
from typing import Any

import yaml

from k8sfromscratch.provisioning.commands import selection, sources
from k8sfromscratch.provisioning.model import yaml_12
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile, dump_for_user
from k8sfromscratch.provisioning.providers import loader

LINE_MAX = 60
"""The origins begin after the longest line up to this length."""


def run(arguments: argparse.Namespace) -> int:
    file = sources.read(arguments.file) if arguments.name is None else sources.find_by_name(arguments.name)[0]
    loader.parse_file(file)
    values = file.build_public_values()
    text = dump_for_user(values)
    origins = list(_list_origins(file, text))
    if arguments.json:
        by_field = {".".join(location): origin for location, _, origin in origins}
        selection.print_json({"values": values, "origins": by_field} if arguments.origins else values)
    elif arguments.origins:
        print(_add_comments(text, {line: origin for _, line, origin in origins}))
    else:
        print(text, end="")
    return 0


def _list_origins(file: ClusterFile, text: str) -> Iterator[tuple[yaml_12.Location, int, str]]:
    """Yields the location of each single value, its last line in `text`, and its place or variable."""
    root: Any = yaml_12.compose(text)
    for location, _, node in yaml_12.walk(root):
        if location and (isinstance(node, yaml.ScalarNode) or not node.value):
            yield location, node.end_mark.line, file.origins.get(location[0]) or file.locate({"loc": location})


def _add_comments(text: str, comments: dict[int, str]) -> str:
    lines = text.removesuffix("\n").split("\n")
    width = max((len(line) for line in lines if len(line) <= LINE_MAX), default=0)
    return "\n".join(f"{line:{width}}  # {comments[n]}" if n in comments else line for n, line in enumerate(lines))
