"""Helpers that several tests share. Subject: vm, day two."""

from pathlib import Path

from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.versions import use_wheel

TIMEOUT_S = 3600


def create_from_wheel(environment: dict[str, str], clusters: Clusters, folder: Path, **values: object) -> Cluster:
    """A test must request `environment` before `clusters`, so that the cluster is removed before its box."""
    fields = {"box": environment["LAB_BOX"], "management_cidr": environment["LAB_MANAGEMENT_CIDR"]}
    cluster = clusters.lab(provider="vagrant", cpus=1, **fields, **values)
    cluster.kubeconfig = cluster.directory / "vagrant/cluster/admin.kubeconfig"
    cluster.environment |= {name: environment[name] for name in ("VAGRANT_HOME", "VAGRANT_CHECKPOINT_DISABLE")}
    use_wheel(cluster, folder / "venv", "provisioner")
    cluster.apply(timeout_s=TIMEOUT_S)
    return cluster
