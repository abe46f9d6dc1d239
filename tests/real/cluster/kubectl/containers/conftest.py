"""The fixtures of this folder."""

from tests.support.cluster.kubectl.containers_fixtures import containers, newest, node

__all__ = ["containers", "newest", "node"]
