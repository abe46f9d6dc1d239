"""`kfs cluster ssh NODE [COMMAND…]`: runs OpenSSH with the address and the key of a machine."""

import argparse
import os

from k8sfromscratch.cli.cluster import selection
from k8sfromscratch.provisioning.errors import SpecError


def add_arguments(parser: argparse.ArgumentParser) -> None:
    selection.add_cluster_arguments(parser)
    parser.add_argument("node", metavar="NODE", help="name of the machine")
    parser.add_argument(
        "words",
        nargs=argparse.REMAINDER,
        metavar="COMMAND",
        help="a command for the machine's shell; its exit code becomes that of kfs",
    )


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments, as_applied=True)
    if arguments.node not in cluster.machine_names:
        names = ", ".join(cluster.machine_names)
        raise SpecError(f"the cluster {cluster.name} has no machine {arguments.node!r}; it has {names}")
    command = " ".join(selection.drop_separator(arguments.words))
    return selection.run_in_foreground(cluster.build_ssh_command(arguments.node, command), os.environ)
