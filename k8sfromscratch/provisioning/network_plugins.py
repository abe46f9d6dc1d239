"""What the published network plugins need of a machine, and what they add to it.

With `cni: none`, the user's `manifests` install a plugin. Any plugin works. Those of this table also get a preflight,
the name of their packets in a diagnosis, and a complete reset. Their ports are those of their default settings.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple


class Plugin(NamedTuple):
    title: str
    names: tuple[str, ...]
    """Those of its DaemonSet or operator, and of its chart."""
    ports: Mapping[int, str]
    """The TCP ports without which it does not start, with their purposes."""
    traffic: str
    """Names its packets between the machines."""
    shared_mounts: tuple[str, ...] = ()
    """The directories in which its pods mount file systems for the machine (`mountPropagation: Bidirectional`)."""


BPF = "/sys/fs/bpf"
PLUGINS = (
    Plugin("Canal", ("canal",), {9099: "Felix's health"}, "UDP 8472", ("/sys/fs", BPF, "/run")),
    Plugin(
        "Calico",
        ("calico-node", "tigera-operator"),
        {9099: "Felix's health"},
        "Calico's traffic (UDP 4789, or IP in IP and TCP 179)",
        ("/sys/fs", BPF, "/run"),
    ),
    Plugin(
        "Cilium",
        ("cilium",),
        {4240: "the health of its network", 9234: "its operator's health", 9879: "its agent's health"},
        "UDP 8472",
        (BPF,),
    ),
    Plugin(
        "Weave Net",
        ("weave-net",),
        {6781: "the metrics of its policies", 6782: "its metrics", 6783: "its peers", 6784: "its API"},
        "Weave Net's traffic (TCP 6783, UDP 6783 and 6784)",
    ),
)
SHARED_MOUNTS = tuple(dict.fromkeys(path for plugin in PLUGINS for path in plugin.shared_mounts))

DEVICES = (
    *(
        "cali???????????",
        "vxlan.calico",
        "vxlan-v6.calico",
        "wireguard.cali",
        "wg-v6.cali",
        "bpfin.cali",
        "bpfout.cali",
    ),
    *("cilium_*", "lxc????????????", "lxc_health"),
    *("weave", "vethwe*", "datapath", "vxlan-6784"),
    *("kube-bridge", "kube-dummy-if"),
)
"""Shell patterns of the network devices of these plugins and of kube-router."""
CONFIGURATIONS = tuple(f"/etc/cni/net.d/*{name}*" for name in ("calico", "canal", "cilium", "weave", "kuberouter"))
PATHS = (
    *("/var/lib/calico", "/var/log/calico", "/run/calico", "/run/nodeagent", "/run/cilium", "/var/lib/weave"),
    *(f"{BPF}/cilium", f"{BPF}/tc/globals/cilium_*", f"{BPF}/tc/globals/cali_*", f"{BPF}/calico"),
    "/etc/sysctl.d/99-zzz-override_cilium.conf",
)
"""Shell patterns of their files. A program of BPF ends when its file is deleted."""


def find_plugin(names: Collection[str]) -> Plugin | None:
    """`names` are those of workloads and charts."""
    return next((plugin for plugin in PLUGINS if any(name in names for name in plugin.names)), None)
