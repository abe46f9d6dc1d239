"""The two places of our containerd on a machine. `cluster.runtimes` selects one."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Containerd:
    """The name of a containerd's service, and its paths."""

    name: str
    config: str
    root: str
    state: str

    @property
    def unit(self) -> str:
        return f"{self.name}.service"

    @property
    def socket(self) -> str:
        return f"{self.state}/containerd.sock"


USUAL = Containerd("containerd", "/etc/containerd/config.toml", "/var/lib/containerd", "/run/containerd")
"""Monitoring agents expect this socket."""
BESIDE = Containerd(
    "kfs-containerd",
    "/etc/kubernetes/containerd.toml",
    "/var/lib/containerd/k8sfromscratch",
    "/run/k8sfromscratch-containerd",
)
"""Its data are on the file system that the machine's owner has chosen for containers."""
