"""The fixtures of this folder."""

from tests.support.provisioner.lab.fixtures import deleted_namespaces, lab, namespace

__all__ = ["deleted_namespaces", "lab", "namespace"]
