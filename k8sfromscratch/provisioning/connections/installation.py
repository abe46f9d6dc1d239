"""What earlier deployments have installed on a machine, from `templates/scripts/installation.sh` and the machine tool.

The sources are the files that the components use: units, keys and etcd's data. No marker file exists that a cluster of
an earlier release could lack. `preflight.guards` decides whether a deployment would damage the cluster.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from k8sfromscratch.provisioning.connections.machine_facts import group_lines
from k8sfromscratch.provisioning.connections.proc_net import parse_tables
from k8sfromscratch.provisioning.connections.shell import convert
from k8sfromscratch.provisioning.model.decisions.rollout import Release
from k8sfromscratch.provisioning.model.decisions.topology import QUOTA_BYTES, Etcd, EtcdData, Member, Node
from k8sfromscratch.provisioning.model.fingerprints import fingerprint_certificates

SETTINGS = {
    "pod_cidr": ("kube-proxy", "cluster-cidr", "10.244.0.0/16"),
    "service_cidr": ("kube-apiserver", "service-cluster-ip-range", "10.96.0.0/12"),
    "dns_address": ("kubelet", "cluster-dns", ""),
    "cluster_domain": ("kubelet", "cluster-domain", "cluster.local"),
}
"""Settings that cannot change, because nodes, Services and running pods use these address ranges and this domain:
name in the host's data → (unit, flag, default). A unit has only the flags that differ from the defaults.
"""
FLAGS = (
    "quota-backend-bytes",
    *("node-name", "public-ip", "public-ipv6", "hostname-override", "node-ip", "etcd-servers", "backends"),
    *(flag for _, flag, _ in SETTINGS.values()),
)


@dataclass(frozen=True)
class Installed:
    """The code on a machine, and what it can roll back to. The defaults describe a machine without our software."""

    current: Release | None = None
    changed_file: str = ""
    """A path in the installed code that somebody has changed."""
    has_master_packages: bool = False
    packages: tuple[str, ...] = ()
    """The URLs of the packages in its node bundle."""
    bundle_date: str = ""
    """The day on which Debian had these packages, such as `2027-01-02`."""
    next: Release | None = None
    """Code that is prepared and does not run yet."""
    earlier: Release | None = None
    units: tuple[str, ...] = ()
    has_checkpoint: bool = False
    is_committed: bool = False
    """Whether the checkpoint has the present state, and no deployment has left anything."""
    is_restored: bool = False
    """Whether a restore has stopped the services. They start together, as in a first installation."""
    unfinished: tuple[str, ...] | None = None
    """Units that an unfinished deployment has restarted."""
    was_drained: bool = False
    """Whether the last upgrade needed a drain, so that rolling back needs one too."""
    is_rollback: bool = False
    """Whether the unfinished deployment is a rollback."""
    changed_since: tuple[str, ...] = ()

    @property
    def interrupted_command(self) -> Literal["", "apply", "rollback"]:
        if self.is_rollback:
            return "rollback"
        return "apply" if self.unfinished is not None or self.is_restored else ""

    @property
    def is_in_use(self) -> bool:
        """Whether services may run the code, so that only a rollout can replace it."""
        return bool(self.current and self.units) and not self.is_restored


@dataclass(frozen=True)
class ApiState:
    """What an apiserver knows about the machines."""

    nodes: tuple[Node, ...] = ()
    volumes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Name of a node → the PersistentVolumes that are bound to it, with their claims."""
    revoked: Mapping[str, str] = field(default_factory=dict)
    """The entries of `components.apiserver.decisions.authn.revocation`."""
    moves: Mapping[str, dict[str, Any]] = field(default_factory=dict)
    """The result of `machine_tool.volumes.read_moves`."""
    has_disrupted_workloads: bool = False
    """True if the workloads that a command has disturbed are not confirmed yet."""
    has_manifests: bool = False
    """True if the cluster has a record of the setting `manifests`."""
    copies: Mapping[str, tuple[int, str]] = field(default_factory=dict)
    """Name of a volume → the time and the holder of its latest backup."""
    has_restores: bool = False
    """True if a volume waits for the files of a restored backup."""


@dataclass(frozen=True)
class Installation:
    """What a machine reports about itself. The defaults describe a machine without our software."""

    uid: int = 0
    """User ID that commands run with. Only root can read all files."""
    addresses: tuple[str, ...] = ()
    keys: Mapping[str, str] = field(default_factory=dict)
    """Fingerprints, by the name of the file on the control host (`model.fingerprints`)."""
    settings: Mapping[str, str] = field(default_factory=dict)
    """`cni`, `kube_proxy`, and those of `SETTINGS` that the machine's components use."""
    node_name: str = ""
    node_ips: frozenset[str] = frozenset()
    has_joined: bool = False
    """True if the machine has been a node of a working cluster: its network plugin has configured it."""
    has_etcd_data: bool = False
    is_etcd_started: bool = False
    etcd_quota_bytes: int = QUOTA_BYTES
    units: frozenset[str] = frozenset()
    """Names of some of our services, without `.service`."""
    release: Installed = field(default_factory=Installed)
    has_python: bool = False
    has_pods: bool = False
    is_remembered: bool = False
    """True if the machine has the record of its original state."""
    is_serving: bool = False
    """True if its apiserver runs, or starts with the machine."""
    is_restore_unfinished: bool = False
    has_external_etcd: bool = False
    etcd_servers: frozenset[str] = frozenset()
    """The URLs at which its apiserver reaches etcd."""
    balanced_addresses: frozenset[str] = frozenset()
    """The masters that its load balancer knows."""

    @property
    def has_control_plane(self) -> bool:
        return self.has_etcd_data or not self.units.isdisjoint(("etcd", "kube-apiserver"))


@dataclass(frozen=True)
class MasterInstallation(Installation):
    """A master also reports the state of the cluster."""

    etcd_data: EtcdData = field(default=EtcdData(0, 0))
    etcd: Etcd | None = None
    """The members, if this machine's member has a quorum."""
    api: ApiState | None = None
    """None if no apiserver responds on the machine."""


def parse_etcd(found: Mapping[str, Any]) -> Etcd | None:
    """Converts the result of `machine_tool.members.describe`."""
    members = tuple(Member(**member) for member in found.get("members", ()))
    return Etcd(found["identity"][0], members, found["used_bytes"], found["is_full"]) if members else None


def _parse_units(lines: Sequence[str]) -> tuple[set[str], dict[tuple[str, str], str]]:
    """Returns our services, and their flags by service and name. The parts of a compact node count as services."""
    pairs = [line.split(".service:", 1) for line in lines]
    units = {unit for unit, line in pairs if "KFS_INPUTS" in line}
    flags = {}
    parts: dict[str, str] = {}
    for unit, line in pairs:
        if unit not in units:
            continue
        if match := re.match(r" *--([\w-]+)=(\S*)", line):
            flags[parts.get(unit, unit), match[1]] = match[2]
        elif match := re.match(r" *(kube-proxy|flanneld) ", line):
            parts[unit] = match[1]
            units.add(match[1])
    return units, flags


def _read_settings(units: Collection[str], flags: Mapping[tuple[str, str], str]) -> dict[str, str]:
    settings = {name: flags.get((unit, flag), usual) for name, (unit, flag, usual) in SETTINGS.items() if unit in units}
    if "kubelet" in units:
        settings["cni"] = "flannel" if "flanneld" in units else "none"
    if "kube-proxy" in units:  # a deployment can add it, but not remove it
        settings["kube_proxy"] = "true"
    for unit in (
        "kube-controller-manager",
        "kube-apiserver",
    ):  # the second one has all parts of `control_plane: single`
        if ranges := flags.get((unit, "cluster-cidr")):
            settings.setdefault("pod_cidr", ranges)
    return settings


def parse_installation(lines: Sequence[str], facts: Mapping[str, Any]) -> Installation:
    """Converts the script's output and the result of `machine_tool.facts.read`, which is empty without our Python."""
    values = group_lines(lines)
    etcd = facts.get("etcd") or {}
    units, flags = _parse_units(values.get("unit", ()))
    authorities = {
        name: fingerprint_certificates(pem.replace("|", "\n"))
        for name, pem in (line.split(" ", 1) for line in values.get("certificate", ()))
    }
    ips = [flags.get(("flanneld", flag), "") for flag in ("public-ip", "public-ipv6")]
    if "kubelet" in units and "flanneld" not in units:
        ips = flags.get(("kubelet", "node-ip"), "").split(",")
    # The user's `kubelet_flags` can override the kubelet's name, so it counts last.
    names = (("flanneld", "node-name"), ("kube-proxy", "hostname-override"), ("kubelet", "hostname-override"))
    return Installation(
        uid=int(values["uid"][0]),
        addresses=(*values.get("address", ()), *(address for address, _ in parse_tables(values).addresses)),
        # A file that contains no certificate is damaged, and the deployment repairs it.
        keys={name: fingerprint for name, fingerprint in authorities.items() if fingerprint}
        | {name: fingerprint for name, fingerprint, _ in map(str.split, values.get("key", ()))},
        settings=_read_settings(units, flags),
        node_name=next((flags[name] for name in names if name in flags), ""),
        node_ips=frozenset(filter(None, ips)),
        has_joined="kubelet" in units and ("overlay" if "flanneld" in units else "network") in values,
        has_etcd_data="etcd_data" in values and not etcd.get("is_blank"),
        is_etcd_started="etcd_started" in values,
        etcd_quota_bytes=int(flags.get(("etcd", "quota-backend-bytes"), 0)) or QUOTA_BYTES,
        units=frozenset(units),
        release=convert(Installed, facts.get("release") or {}),
        has_python="python" in values,
        has_pods="pods" in values,
        is_remembered="remembered" in values,
        is_serving="serving" in values,
        is_restore_unfinished="restore_unfinished" in values,
        has_external_etcd="external_etcd" in values,
        etcd_servers=frozenset(filter(None, flags.get(("kube-apiserver", "etcd-servers"), "").split(","))),
        balanced_addresses=frozenset(re.findall(r"([\d.]+):", flags.get(("apiserver-balancer", "backends"), ""))),
    )


def parse_master_installation(lines: Sequence[str], facts: Mapping[str, Any]) -> MasterInstallation:
    etcd = facts.get("etcd") or {}
    return MasterInstallation(
        **vars(parse_installation(lines, facts)),
        etcd_data=EtcdData(*etcd.get("identity", (0, 0))),
        etcd=parse_etcd(etcd),
        api=convert(ApiState, facts["nodes"]) if facts.get("nodes") else None,
    )
