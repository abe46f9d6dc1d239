"""The fixtures of this folder."""

from tests.support.cluster.client.fixtures import virtually

__all__ = ["virtually"]
