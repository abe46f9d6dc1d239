"""The apiserver's own fixture, for tests that send it what a vulnerability describes."""

from tests.support.cluster.apiserver.fixtures import api_server, with_api

__all__ = ["api_server", "with_api"]
