"""`kfs cluster kubectl`: runs kubectl as the cluster's administrator."""

import argparse
import os

from k8sfromscratch.cli.cluster import selection


def add_arguments(parser: argparse.ArgumentParser) -> None:
    selection.add_cluster_arguments(parser)
    parser.add_argument(
        "words",
        nargs=argparse.REMAINDER,
        metavar="ARGUMENT",
        help="arguments of kubectl; write `--` before them if the first is an option",
    )


def run(arguments: argparse.Namespace) -> int:
    variables = dict(os.environ)
    kubeconfig = selection.select_any(arguments).require_kubeconfig()
    from k8sfromscratch.provisioning import kubectl

    words = [str(kubectl.ensure()), *selection.drop_separator(arguments.words)]
    return selection.run_in_foreground(words, variables | {"KUBECONFIG": str(kubeconfig)})
