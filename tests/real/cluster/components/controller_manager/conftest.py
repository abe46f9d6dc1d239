"""The fixtures of the same folder in tests/fast."""

from tests.fast.cluster.components.controller_manager.conftest import make_workload, play

__all__ = ["make_workload", "play"]
