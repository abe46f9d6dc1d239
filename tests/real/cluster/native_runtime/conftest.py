"""The fixtures of the same folder in tests/fast."""

from tests.fast.cluster.native_runtime.conftest import run, store

__all__ = ["run", "store"]
