"""The fixtures of this folder."""

from tests.support.cluster.native_runtime.fixtures import run, store

__all__ = ["run", "store"]
