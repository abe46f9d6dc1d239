"""The two places of our containerd on a machine. `cluster.runtimes` selects one.

If the machine had its own containerd before its first deployment, ours runs beside it as the service `kfs-containerd`.
It then has the configuration /etc/kubernetes/containerd.toml, the socket
/run/k8sfromscratch-containerd/containerd.sock, and the data in /var/lib/containerd/k8sfromscratch. Otherwise it has the
usual name and paths.
"""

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
