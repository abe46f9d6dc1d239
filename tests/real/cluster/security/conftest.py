"""The fixtures of the same folder in tests/fast."""

from tests.fast.cluster.security.conftest import api_server, with_api

__all__ = ["api_server", "with_api"]
