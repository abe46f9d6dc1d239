"""The fixtures of this folder."""

from tests.support.cluster.apiserver.fixtures import api_server, with_api

__all__ = ["api_server", "with_api"]
