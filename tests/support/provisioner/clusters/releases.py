"""Helpers that several tests share. Subject: clusters, releases."""

from tests.support.provisioner.clusters.fixtures import Cluster

MACHINES = ("master-1", "worker-1")


def run_on_all(cluster: Cluster, command: str) -> set[str]:
    return {cluster.ssh(machine, command).strip() for machine in MACHINES}
