"""The apiserver's own fixture, for tests that send it what a vulnerability describes."""

from tests.fast.cluster.components.apiserver.conftest import with_api

__all__ = ["with_api"]
