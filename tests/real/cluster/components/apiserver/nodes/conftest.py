"""The fixtures of this folder."""

from tests.support.cluster.apiserver.nodes_fixtures import containerd, run_story, way

__all__ = ["containerd", "run_story", "way"]
