"""The fixture that creates and removes clusters."""

from tests.search.provisioner.clusters.conftest import clusters

__all__ = ["clusters"]
