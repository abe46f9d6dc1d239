"""`kfs cluster support`: collects states and logs for a bug report."""

import argparse
from datetime import UTC, datetime
from pathlib import Path

from k8sfromscratch.cli.cluster import selection

SUPPORT = "k8sfromscratch.tasks.support"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("archive", type=Path, nargs="?", metavar="FILE", help="default: CLUSTER-support-TIME.tar.gz")
    selection.add_cluster_arguments(parser)


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines()
    file = arguments.archive or Path(f"{cluster.name}-support-{datetime.now(UTC):%Y%m%dT%H%M%SZ}.tar.gz")
    return cluster.run_task(SUPPORT, file=file, logs=cluster.home.logs)
