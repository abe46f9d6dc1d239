"""The fixtures of this folder."""

from tests.support.cluster.kubelet.fixtures import containerd, loop_device, run_story

__all__ = ["containerd", "loop_device", "run_story"]
