"""The fixtures of this folder."""

from tests.support.cluster.scheduler.objects import objects

__all__ = ["objects"]
