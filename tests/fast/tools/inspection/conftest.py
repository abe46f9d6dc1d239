"""The fixtures of this folder."""

from tests.support.tools.inspection.fixtures import cluster

__all__ = ["cluster"]
