"""The fixtures of the same folder in tests/fast."""

from tests.support.cluster.client.fixtures import virtually

__all__ = ["virtually"]
