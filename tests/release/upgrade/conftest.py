"""The fixture that creates and removes clusters."""

from tests.support.provisioner.clusters.fixtures import clusters

__all__ = ["clusters"]
