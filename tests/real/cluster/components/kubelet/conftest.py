"""The fixtures of the same folder in tests/fast."""

from tests.fast.cluster.components.kubelet.conftest import containerd, loop_device, run_story

__all__ = ["containerd", "loop_device", "run_story"]
