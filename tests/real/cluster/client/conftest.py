"""The fixtures of the same folder in tests/fast."""

from tests.fast.cluster.client.conftest import virtually

__all__ = ["virtually"]
