"""The fixtures of this folder."""

from tests.support.provisioner.lab.fixtures import deleted_namespaces, kfs_cluster, kfs_machines, lab, namespace

__all__ = ["deleted_namespaces", "kfs_cluster", "kfs_machines", "lab", "namespace"]
