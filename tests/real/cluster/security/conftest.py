"""The fixtures of the same folder in tests/fast."""

from tests.fast.cluster.security.conftest import with_api

__all__ = ["with_api"]
