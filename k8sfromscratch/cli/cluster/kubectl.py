"""`kfs cluster kubectl`: runs kubectl as the cluster's administrator."""

import argparse
import os
import re

from k8sfromscratch.cli.cluster import selection


def add_arguments(parser: argparse.ArgumentParser) -> None:
    selection.add_cluster_arguments(parser)
    parser.add_argument(
        "words",
        nargs=argparse.REMAINDER,
        metavar="ARGUMENT",
        help="arguments of kubectl; they begin with the first word that is no option of this command",
    )
    # argparse would reject kubectl's options before its first word, such as `-n kube-system`.
    parse = parser.parse_known_args
    vars(parser)["parse_known_args"] = lambda words, namespace: parse(_separate(words), namespace)


def _separate(words: list[str]) -> list[str]:
    """Returns the words with `--` after our own options."""
    end = 0
    while end < len(words) and re.fullmatch(r"-f.*|--(file|name)(=.*)?|-h|--help", words[end]):
        end += 2 if words[end] in ("-f", "--file", "--name") else 1
    return [*words[:end], "--", *selection.drop_separator(words[end:])]


def run(arguments: argparse.Namespace) -> int:
    kubeconfig = selection.select_any(arguments).require_kubeconfig()
    from k8sfromscratch.provisioning import kubectl

    words = [str(kubectl.ensure()), *selection.drop_separator(arguments.words)]
    return selection.run_in_foreground(words, {**os.environ, "KUBECONFIG": str(kubeconfig)})
