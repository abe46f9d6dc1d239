"""What a diagnosis knows about the cluster. The machine tool reads it. The defaults describe no problem."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.backup_status import BackupStatus
from k8sfromscratch.core.lifecycle.keys import KeySet
from k8sfromscratch.provisioning.model.decisions.rollout import Release
from k8sfromscratch.provisioning.model.decisions.topology import Etcd


class Service(NamedTuple):
    state: Literal["running", "stopped", "crashing", "missing"] = "running"
    is_enabled: bool = True
    log: str = ""
    """The last line of a service that crashes."""


class Disk(NamedTuple):
    path: str
    free_bytes: int
    has_inodes: bool = True
    largest_volume: str = ""


@dataclass(frozen=True)
class Examination:
    clock_s: Sequence[float]
    """The machine's time at the beginning and at the end."""
    services: Mapping[str, Service] = field(default_factory=dict)
    """Our services and timers, by the name of their unit."""
    problems: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The name of each failed health check → its unit and its error. A check follows those that it depends on."""
    disks: Sequence[Disk] = ()
    certificates: Mapping[str, Sequence[float]] = field(default_factory=dict)
    """File → beginning and end of the validity, in seconds since 1970. Empty if the file contains no certificate."""
    wrong_sysctls: Sequence[str] = ()
    closed_ports: Sequence[tuple[str, int, str]] = ()
    """(address, TCP port, `blocked` or `refused`) of other machines."""
    listening_ports: Sequence[int] = ()
    changed_files: Sequence[str] = ()
    release: Release | None = None
    bundle_date: str = ""
    unfinished: Literal["", "apply", "rollback", "restore"] = ""
    """The command that was interrupted."""
    has_etcd_data: bool = False
    is_etcd_damaged: bool = False
    etcd: Etcd | None = None
    keys: KeySet | None = None
    """A master's copy, with only the files that are no secrets."""
    backup: BackupStatus | None = None
    usage: Sequence[tuple[str, int, int]] = ()
    """The name of each limit, the used amount, and the limit."""
    unwritable: Mapping[str, str] = field(default_factory=dict)
    """A directory that pods need → the reason, such as `is full`."""
    name_servers: Mapping[str, str] = field(default_factory=dict)
    """Address → the status of its response for an outside name, or "" if it does not respond."""

    def __post_init__(self) -> None:
        if not self.clock_s:
            raise ValueError("the machine has reported no time")


@dataclass(frozen=True)
class Review:
    """The preflight's messages about a machine that is a node already."""

    harmful: Sequence[str] = ()
    """They keep services or pods from working."""
    latent: Sequence[str] = ()
    """Pods may work until the next restart, but a deployment refuses the machine."""
    other_plugins: Sequence[str] = ()
    """Files of other network plugins that precede ours. The user may have added them, for example with Multus."""
    leftovers: Sequence[str] = ()
    """Files of another cluster. Only a machine that has not joined yet is refused for them."""
    warnings: Sequence[str] = ()


@dataclass(frozen=True)
class Clues:
    """What a machine shows after a failed test."""

    errors: Mapping[str, str] = field(default_factory=dict)
    """Unit → the last recent error in its log."""
    dropping_rules: Sequence[str] = ()
    """Of firewalls, without our own."""
    devices: Mapping[str, str] = field(default_factory=dict)
    """A problem of a network device or a route → the command that corrects it."""


@dataclass(frozen=True)
class Observed:
    """A machine of the cluster file."""

    name: str
    address: str
    is_master: bool
    found: Examination | None
    problem: str = ""
    """Why it was not examined. Empty if it only lacks our software."""
    is_reached: bool = True
    asked_s: tuple[float, float] = (0, 0)
    """The control host's time before and after the examination."""
    quota_bytes: int = 0
    """Of its member of etcd, according to the file. 0 if it has no member."""
    review: Review = Review()


@dataclass(frozen=True)
class ApplicationObjects:
    """Objects of the API that concern all applications, and those of applications that wait."""

    dead_webhooks: Sequence[Object] = ()
    """The `configuration`, `name`, `problem` and `is_required` of each webhook whose Service has no endpoints."""
    pending_pods: Sequence[Object] = ()
    blocked_pods: Sequence[Object] = ()
    """They have run before, and their volumes or their sandbox keep them from starting again."""
    refused_deployments: Sequence[Object] = ()
    ending_namespaces: Sequence[Object] = ()
    storage_classes: Sequence[Object] = ()
    lost_claims: Sequence[Object] = ()
    available_volumes: Sequence[Object] = ()
    system_policies: Sequence[Object] = ()
    """The NetworkPolicies of kube-system."""
    dns_settings: Sequence[Object] = ()
    """The metadata of the DNS server's ConfigMaps."""
    warnings: Sequence[Object] = ()
    """The Events about the pending pods, the add-ons' pods and `dns_settings`."""


@dataclass(frozen=True)
class PodTestPlan:
    nodes: Sequence[str]
    topics: Sequence[str] = ()
    """Some of `dns`, `ingress`, `volumes` and `metrics`."""
    has_open_node: bool = True
    """True if a scheduler runs, and one of the nodes is meant to accept the pod of a Deployment."""
    cluster_domain: str = "cluster.local"
    name_servers: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """Node → a name server that responds to its machine, and the status of its response for an outside name."""


@dataclass(frozen=True)
class PodTestResult:
    """Each text is a problem, or empty."""

    pods: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """Node → the results of its probe:

    start, logs, exec, endpoint, from master       what the master has observed
    service, api, token, egress, ingress, to NODE  connections
    dns, dns tcp, dns at NODE, outside at NODE     queries; NODE has a replica of the DNS server
    mtu, name server                               its settings
    received                                       other node → `small`, `full`
    """
    refused: Mapping[str, str] = field(default_factory=dict)
    """An object that the API has not accepted, such as `a Service` → the error."""
    controllers: str = ""
    ordinary: str = ""
    """Of the pod of a Deployment."""
    ordinary_node: str = ""
    volume: str = ""
    volume_node: str = ""
    metrics: str = ""
    left: str = ""
    """The test's namespace, if it still exists."""


def list_examined(machines: Sequence[Observed]) -> list[tuple[Observed, Examination]]:
    return [(machine, machine.found) for machine in machines if machine.found]
