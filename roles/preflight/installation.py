"""Reads what earlier deployments have installed on a machine, with a single command that changes nothing.

The sources are the files that the components use: units, keys and etcd's data. No marker file exists that a cluster of
an earlier release could lack. `guards` decides whether a deployment would damage the cluster.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from pyinfra.api.facts import FactBase

from k8sfromscratch.core.lifecycle.topology import Etcd, EtcdData
from k8sfromscratch.roles.lib import nodes
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.etcd_members import DATA, build_member_command, parse_status
from k8sfromscratch.roles.lib.node_program import KUBECONFIG
from k8sfromscratch.roles.pki import ENCRYPTION_CONFIGURATION, REMOTE
from k8sfromscratch.roles.pki.identity import CERTIFICATES, ENCRYPTION_KEY, SHIPPED_KEYS, fingerprint_certificates

SETTINGS = {
    "pod_cidr": ("kube-proxy", "cluster-cidr", "10.244.0.0/16"),
    "service_cidr": ("kube-apiserver", "service-cluster-ip-range", "10.96.0.0/12"),
    "dns_address": ("kubelet", "cluster-dns", ""),
    "cluster_domain": ("kubelet", "cluster-domain", "cluster.local"),
}
"""Settings that cannot change, because nodes, Services and running pods use these address ranges and this domain:
name in the host's data → (unit, flag, default). A unit has only the flags that differ from the defaults.
"""
_FLAGS = (
    "node-name",
    "public-ip",
    "public-ipv6",
    "hostname-override",
    "node-ip",
    *(flag for _, flag, _ in SETTINGS.values()),
)

LIST_NODES_S = 15
"""An apiserver whose etcd has no quorum does not respond. The host's `patience` multiplies this time."""

_SCRIPT = rf"""
echo "uid=$(id -u)"
ip -o address show 2>/dev/null | awk '{{ split($4, a, "/"); print "address=" a[1] }}'
for u in etcd kube-apiserver kubelet kube-proxy flanneld apiserver-balancer; do
    f=/etc/systemd/system/$u.service
    grep -qs KFS_INPUTS $f && echo "unit=$u" && sed -En "s/^ *--({"|".join(_FLAGS)})=([^ ]*).*/flag=$u \1 \2/p" $f
done
[ -s {DATA}/db/data.mdb ] || [ -n "$(ls -A {DATA}/wal 2>/dev/null)" ] && echo etcd_data=yes
[ -s /etc/cni/net.d/10-flannel.conflist ] && echo overlay=yes
ls /etc/cni/net.d/*.conf* >/dev/null 2>&1 && echo network=yes
for f in {" ".join(CERTIFICATES)}; do [ -s {REMOTE}/$f ] && echo "certificate=$f $(tr '\n' '|' <{REMOTE}/$f)"; done
key() {{ echo "key=$1 $(tr -d '[:space:]' | sha256sum | cut -d ' ' -f 1)"; }}
for f in {" ".join(SHIPPED_KEYS)}; do [ -s {REMOTE}/$f ] && key $f <{REMOTE}/$f; done
[ -s {ENCRYPTION_CONFIGURATION} ] && sed -n 's/^[ -]*secret://p' {ENCRYPTION_CONFIGURATION} | key {ENCRYPTION_KEY}
if [ -e /etc/systemd/system/etcd.service ]; then
    case $(systemctl is-active etcd.service) in active | activating) echo etcd_started=yes; esac
fi
"""


@dataclass(frozen=True)
class Installation:
    """The state of a machine. The defaults describe a machine without our software."""

    uid: int = 0
    """User ID that commands run with. Only root can read all files."""
    addresses: tuple[str, ...] = ()
    keys: Mapping[str, str] = field(default_factory=dict)
    """Fingerprints, by the name of the file on the control host (`roles.pki.identity`)."""
    settings: Mapping[str, str] = field(default_factory=dict)
    """`cni`, and those of `SETTINGS` that the machine's components use."""
    node_name: str = ""
    node_ips: frozenset[str] = frozenset()
    has_joined: bool = False
    """True if the machine has been a node of a working cluster: its network plugin has configured it."""
    has_etcd_data: bool = False
    etcd_data: EtcdData = field(default=EtcdData(0, 0))
    is_etcd_started: bool = False
    etcd: Etcd | None = None
    """The members, if this machine's member has a quorum."""
    units: frozenset[str] = frozenset()
    """Names of some of our services, without `.service`."""
    nodes: Mapping[str, frozenset[str]] | None = None
    """Name → addresses of the cluster's nodes. None if no apiserver responds on the machine. A node has no address
    until its kubelet has run.
    """
    master_nodes: frozenset[str] = frozenset()
    cordoned_nodes: frozenset[str] = frozenset()
    """Nodes that a deployment has cordoned."""
    volumes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Name of a node → the PersistentVolumes that are bound to it, with their claims."""
    revoked: Mapping[str, str] = field(default_factory=dict)
    """The entries of `core.apiserver.authn.revocation`."""

    @property
    def has_control_plane(self) -> bool:
        return self.has_etcd_data or not self.units.isdisjoint(("etcd", "kube-apiserver"))


def build_command(patience: float, with_nodes: bool = True) -> str:
    """Returns the command whose output `parse` reads. Its two programs run at once, and print in turn."""
    members = f"[ ! -d {DATA} ] || {build_member_command(patience, 'status')}"
    listing = shlex.join(("timeout", f"{LIST_NODES_S * patience:g}", PYTHON, "-I", "-c", nodes.PROGRAM, "list"))
    listing = f"[ ! -f {KUBECONFIG} ] || {listing}" if with_nodes else ":"
    return f'{_SCRIPT}exec 2>/dev/null; {{ {members}; }} & listed=$({listing}); wait; printf "%s\\n" "$listed"'


class ReadInstallation(FactBase[Installation]):
    def command(self, patience: float) -> str:
        return build_command(patience)

    def process(self, output: list[str]) -> Installation:
        return parse(output)


def parse(lines: Sequence[str]) -> Installation:
    values: dict[str, list[str]] = {}
    for line in lines:
        key, _, value = line.partition("=")
        values.setdefault(key, []).append(value)

    def pairs(key: str) -> dict[str, str]:
        return {name: rest for name, _, rest in (value.partition(" ") for value in values.get(key, ()))}

    units = values.get("unit", [])
    flags = {(unit, flag): value for unit, flag, value in (each.split(" ", 2) for each in values.get("flag", ()))}
    etcd_data, etcd = parse_status(lines)
    volumes = [each.split(" ", 1) for each in values.get("volume", ())]
    authorities = {name: fingerprint_certificates(pem.replace("|", "\n")) for name, pem in pairs("certificate").items()}
    ips = tuple(flags.get(("flanneld", flag)) for flag in ("public-ip", "public-ipv6"))
    plugin = {"cni": "flannel" if "flanneld" in units else "none"} if "kubelet" in units else {}
    if plugin == {"cni": "none"}:
        ips = tuple(flags.get(("kubelet", "node-ip"), "").split(","))
    return Installation(
        uid=int(values["uid"][0]),
        addresses=tuple(values.get("address", ())),
        # A file that contains no certificate is damaged, and the deployment repairs it.
        keys={name: fingerprint for name, fingerprint in authorities.items() if fingerprint} | pairs("key"),
        settings={
            name: flags.get((unit, flag), default) for name, (unit, flag, default) in SETTINGS.items() if unit in units
        }
        | plugin,
        # The kubelet has the same values, but the user's `kubelet_flags` can override them.
        node_name=flags.get(("flanneld", "node-name")) or flags.get(("kube-proxy", "hostname-override"), ""),
        node_ips=frozenset(ip for ip in ips if ip),
        has_joined=bool(plugin) and ("overlay" if "flanneld" in units else "network") in values,
        has_etcd_data="etcd_data" in values and "etcd_blank" not in values,
        etcd_data=etcd_data,
        is_etcd_started="etcd_started" in values,
        etcd=etcd,
        units=frozenset(units),
        master_nodes=frozenset(values.get("master", ())),
        cordoned_nodes=frozenset(values.get("cordoned", ())),
        volumes={node: tuple(volume for other, volume in volumes if other == node) for node, _ in volumes},
        revoked=pairs("revoked"),
        nodes={name: frozenset(rest.split()) for name, rest in pairs("node").items()} if "nodes" in values else None,
    )
