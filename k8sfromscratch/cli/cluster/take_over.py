"""`kfs cluster take-over`: gets the keys of a running cluster, so that this computer can manage it."""

import argparse
from pathlib import Path

from k8sfromscratch.cli.cluster import selection
from k8sfromscratch.cli.cluster.backup import add_identity, ask_passphrase

TAKE_OVER = "k8sfromscratch.tasks.take_over"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    selection.add_cluster_arguments(parser)
    parser.add_argument("--backup", type=Path, metavar="FILE", help="read the keys from a backup, not from the masters")
    add_identity(parser)


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines()
    if arguments.backup:
        cluster.variables |= ask_passphrase(arguments.backup)
    status = cluster.run_task(TAKE_OVER, backup=arguments.backup or "", identity=arguments.identity)
    if status == 0 and not cluster.home.applied_file.exists():
        cluster.source.save(cluster.home.applied_file)
    return status
