"""`kfs image`: `targets` finds nodes, `provisioning.images` copies images, and `commands` prints the result."""

import argparse
import sys

from k8sfromscratch import command_options
from k8sfromscratch.provisioning.commands import selection, subcommands


def add_arguments(parser: argparse.ArgumentParser) -> None:
    command_options.add_root(parser)
    actions = parser.add_subparsers(dest="action", required=True, metavar="ACTION")
    load = actions.add_parser("load", help="copy images to all nodes; only missing layers are sent")
    load.add_argument(
        "names",
        nargs="+",
        metavar="NAME",
        help="an image of Docker or Podman, an archive (`docker save`, OCI layout), or - for the standard input",
    )
    load.add_argument(
        "--tag",
        default="",
        metavar="NAME:TAG",
        help="name of the image on the nodes; needed if its archive has no name",
    )
    for action in (load, actions.add_parser("list", help="list the images of all nodes")):
        subcommands.add_cluster(action)


def run(arguments: argparse.Namespace) -> int:
    try:
        from rich.console import Console

        from k8sfromscratch.provisioning.commands import sources
        from k8sfromscratch.provisioning.errors import ProvisioningError
    except ImportError:
        print("kfs: the command `image` needs more packages: install k8sfromscratch[provisioner]", file=sys.stderr)
        return 2
    try:
        # Other tools also have files with this name, so one that was never applied selects nothing.
        is_selected = arguments.file or arguments.name or sources.is_applied(selection.find_default_file())
        cluster = selection.select(arguments, as_applied=True) if is_selected else None

        from k8sfromscratch.provisioning.commands.images import commands, targets

        nodes = targets.list_machines(cluster) if cluster else targets.find_targets(arguments.root)
        if arguments.action == "list":
            return commands.show_list(nodes)
        return commands.load(arguments.names, nodes, Console(), arguments.tag)
    except ProvisioningError as error:
        print(f"kfs: {error}", file=sys.stderr)
        return 1
