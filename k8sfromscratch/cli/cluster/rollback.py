"""`kfs cluster rollback`: returns to the version before the last upgrade. `procedures.rollback` does the work."""

import argparse

from k8sfromscratch.cli.cluster import selection


def add_arguments(parser: argparse.ArgumentParser) -> None:
    selection.add_cluster_arguments(parser)
    selection.add_yes(parser)
    selection.add_json(parser)


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_kubeconfig()
    if not selection.confirm(f"Restart all services of {cluster.name} with their earlier version?", arguments):
        return selection.NOT_CONFIRMED
    status = cluster.run_deploy("k8sfromscratch.tasks.rollback")
    if arguments.json:
        selection.print_json(cluster.describe_outcome())
    return status
