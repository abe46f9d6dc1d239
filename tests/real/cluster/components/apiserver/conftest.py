"""The fixtures of the same folder in tests/fast."""

from tests.support.cluster.apiserver.fixtures import api_server, with_api

__all__ = ["api_server", "with_api"]
