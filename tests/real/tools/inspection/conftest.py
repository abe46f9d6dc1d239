"""The fixtures of the same folder in tests/fast."""

from tests.support.tools.inspection.fixtures import cluster

__all__ = ["cluster"]
