"""The fixtures of the same folder in tests/fast."""

from tests.fast.cluster.node_interfaces.cri.conftest import containerd, docker, native

__all__ = ["containerd", "docker", "native"]
