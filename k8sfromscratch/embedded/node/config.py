"""The command line of a node in one process: the name of each part, followed by its flags."""

from collections.abc import Sequence
from typing import Self

from k8sfromscratch.common.records import record
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.components.kubelet.config import KubeletFlags
from k8sfromscratch.components.kubelet.configuration_file import KubeletCommandLine
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.embedded.parts import parse_part, split_parts

KUBELET, PROXY, FLANNEL = PARTS = ("kubelet", "kube-proxy", "flanneld")

USAGE = """Runs the services of a node in one process.

Usage: node kubelet FLAGS [kube-proxy FLAGS] [flanneld FLAGS]

`node kubelet --help` lists the flags of the kubelet."""


@record
class NodeFlags:
    """The flags of all parts. `proxy` and `flannel` are None if the user's network plugin replaces them."""

    kubelet: KubeletFlags
    proxy: ProxyFlags | None
    flannel: FlannelFlags | None

    @classmethod
    def parse(cls, argv: Sequence[str]) -> Self:
        """Parses a command line. `--help` prints the usage and raises SystemExit(0). Raises FlagError."""
        words = split_parts(argv, PARTS, USAGE)
        return cls(
            parse_part(KubeletCommandLine, KUBELET, words),
            parse_part(ProxyFlags, PROXY, words) if PROXY in words else None,
            parse_part(FlannelFlags, FLANNEL, words) if FLANNEL in words else None,
        )
