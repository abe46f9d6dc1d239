"""The fixtures of this folder."""

from tests.support.cluster.controller_manager.fixtures import make_workload, play

__all__ = ["make_workload", "play"]
