"""The fixtures of the same folder in tests/fast."""

from tests.fast.tools.inspection.conftest import cluster

__all__ = ["cluster"]
