"""The fixtures of the same folder in tests/fast."""

from tests.support.cluster.controller_manager.fixtures import make_workload, play

__all__ = ["make_workload", "play"]
