"""The fixtures of the same folder in tests/fast."""

from tests.fast.cluster.components.apiserver.nodes.conftest import containerd, run_story, way

__all__ = ["containerd", "run_story", "way"]
