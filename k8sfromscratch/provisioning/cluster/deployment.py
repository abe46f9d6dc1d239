"""One run on a cluster (`Deployment`), and each machine in it (`Machine`). They hold all state of the run.

    inventory ─► `operations.session` ─► Deployment ─┬─► a role gets one Machine, and declares its files and services
                                                     └─► a Procedure gets the Deployment, and calls each machine's Remote

Nothing here needs pyinfra, so tests run the procedures on fake machines.
"""

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial, wraps
from pathlib import Path
from typing import Any, TypeVar, cast

import gevent
from gevent.lock import Semaphore

from k8sfromscratch import DATA_FORMAT
from k8sfromscratch.component_base.flags import Flags
from k8sfromscratch.components.cri_dockerd.config import DockerFlags
from k8sfromscratch.components.kubelet.decisions.thresholds import DEFAULT_HARD
from k8sfromscratch.core.network.families import is_ip
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.waiting import Clock
from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.artifacts import build, mirror
from k8sfromscratch.provisioning.artifacts.bundle import BundledSystem, open_bundle
from k8sfromscratch.provisioning.artifacts.wheelhouse import ARCHITECTURES
from k8sfromscratch.provisioning.cluster.control_host import build_default_name, find_own_name
from k8sfromscratch.provisioning.cluster.key_store import KeyStore
from k8sfromscratch.provisioning.cluster.known_machines import KnownMachine
from k8sfromscratch.provisioning.cluster.pki import Pki
from k8sfromscratch.provisioning.cluster.report import Report
from k8sfromscratch.provisioning.cluster.runtimes import place_containerd
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.installation import Installation, MasterInstallation
from k8sfromscratch.provisioning.connections.machine_facts import MachineFacts
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.remote import Check, Remote, Survey
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.decisions.containerd_places import Containerd
from k8sfromscratch.provisioning.model.decisions.people import choose_unused_name
from k8sfromscratch.provisioning.model.decisions.reserves import MASTER_MIN_MIB, TINY_THRESHOLD_MIB
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD, KUBELET, Release
from k8sfromscratch.provisioning.model.decisions.topology import QUOTA_BYTES
from k8sfromscratch.provisioning.model.decisions.workloads import Places, Record
from k8sfromscratch.provisioning.model.host_data import HostData, Node
from k8sfromscratch.provisioning.model.sections.flags import COMPONENTS, merge_flags, read_flags
from k8sfromscratch.provisioning.model.sections.nodes import MASTER_ROLE, NodeSettings, parse_taints
from k8sfromscratch.provisioning.model.sections.programs import Program
from k8sfromscratch.provisioning.model.sections.storage import Backups
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.volume_store.shared import Source

T = TypeVar("T")
K = TypeVar("K", bound=Hashable)


@dataclass
class Pending:
    """What the roles leave to the procedures on one machine: restarts, new code, and the health checks after them."""

    units: dict[str, str] = field(default_factory=dict)
    """Name → text of the units to install and restart. A unit without text is removed."""
    reasons: dict[str, str] = field(default_factory=dict)
    drop_ins: list[str] = field(default_factory=list)
    has_code: bool = False
    """True if new code is prepared beside the running one."""
    needs_drain: bool = False
    unfinished: tuple[str, ...] | None = None
    """Units that an interrupted deployment has restarted, perhaps without success."""
    checks: list[Check] = field(default_factory=list)
    failed_before: frozenset[Check] = frozenset()
    """The checks that have failed before the first restart. The deployment does not roll back because of them."""

    @property
    def has_work(self) -> bool:
        return bool(self.units) or self.has_code or self.unfinished is not None


class Machine(Node):
    """A host of the inventory. Reading a fact or building a file raises StepFailed."""

    def __init__(
        self, deployment: "Deployment", data: HostData, settings: ClusterSettings, remote: Remote, login: KnownMachine
    ) -> None:
        ips = data.node_ips or (data.node_address,)
        super().__init__(data.node_name, data.node_address, ips, login.was_master, data.node_dns_name)
        self.deployment = deployment
        self.data = data
        self.settings = settings
        self.remote = remote
        self.login = login
        self.pending = Pending()
        self.survey: Survey | None = None
        """What a worker has reported when the preflight locked it. Without it, each part costs a command."""
        self.surveyed_s = (0.0, 0.0)
        """This host's time before and after that."""
        self.problems: list[str] = []
        """The requirements that it does not meet. Only a dry run and the checks before a restore continue with any."""
        self.loss = ""
        """Why a procedure continues without this worker (`losses`)."""
        self.unchecked: list[Check] = []
        """The checks of services that this run has started, and has not waited for yet."""
        self.is_moving = False
        """True if its member of etcd gets another address. It needs its old certificates until then."""
        self.member_files: Sequence[File] = ()
        """The certificates and the unit with which its member starts. The role `etcd` sets them."""

    def announce(self, action: str, subject: str, detail: str = "", *, place: str = "", diff: str = "") -> None:
        """Adds a change to the plan: `announce("restart", "kubelet.service", "pods keep running")`.

        `place` is another machine's name, `THIS_HOST` or `CLUSTER`. No argument may contain a secret.
        """
        self.deployment.report.changes[self.name].append(Change(place or self.name, action, subject, detail, diff))

    @property
    def is_active(self) -> bool:
        return self.remote.presence is Presence.ACTIVE and not self.loss

    @property
    def is_lost(self) -> bool:
        """Whether it is a worker that has failed in this run, in a role or in a procedure."""
        return not self.is_master and (bool(self.loss) or self.remote.presence is Presence.FAILED)

    @property
    def is_unreachable(self) -> bool:
        return self.remote.presence is Presence.UNREACHABLE

    @property
    def is_absent(self) -> bool:
        """Whether this is a dry run, and a real one would first create or start the lab's machine."""
        return self.remote.presence in (Presence.TO_CREATE, Presence.TO_START)

    @property
    def is_untouched(self) -> bool:
        """Whether what it has reported in this run is still valid. A master also reports the state of the cluster."""
        return not (self.deployment.has_changed if self.is_master else self in self.deployment.changed)

    # What the machine had before this run

    @cached_property
    def facts(self) -> MachineFacts:
        return self.survey.facts if self.survey else self.remote.read_facts(system.list_modules(self.settings.backend))

    @cached_property
    def installation(self) -> Installation:
        return Installation() if self.is_absent else self.remote.read_installation()

    @property
    def is_new(self) -> bool:
        """Whether it is no node yet, also after an interrupted installation, or is restored."""
        return KUBELET not in self.installation.release.units or self.installation.release.is_restored

    @property
    def must_delay_starts(self) -> bool:
        """A service that restarts may still have another one's ports. A new master needs its API before the rollout."""
        return self.pending.has_code or any(unit != ETCD or not self.is_new for unit in self.pending.units)

    # What the machine gets

    @property
    def bundled(self) -> BundledSystem | None:
        """Its part of the file in the host data `bundle`."""
        if not (name := self.data.bundle):
            return None
        try:
            bundle = self.deployment.remember(name, lambda: open_bundle(Path(name).expanduser()))
            return bundle.select(self._get_architecture())
        except (ProvisioningError, OSError) as error:
            raise StepFailed(f"the bundle cannot be used: {error}") from error

    def _get_architecture(self) -> str:
        if self.facts.architecture not in ARCHITECTURES:
            raise StepFailed(
                f"{self.name}: architecture {self.facts.architecture} is not supported", code=Code.UNSUPPORTED_SYSTEM
            )
        return ARCHITECTURES[self.facts.architecture]

    @cached_property
    def artifacts(self) -> build.Artifacts:
        """The node bundle, the Python environment and the images. The control host builds those that its cache lacks."""
        if bundled := self.bundled:
            return bundled.get_artifacts(monitoring=self.settings.monitoring, alerts=bool(self.settings.alerts))
        settings = self.settings
        architecture = self._get_architecture()
        mirror.offer_sources(self.remote.read_apt_sources)
        try:
            return build.ensure(
                architecture,
                monitoring=settings.monitoring,
                alerts=bool(settings.alerts),
                registry=settings.registry,
                backups=self.deployment.backups is not None,
                is_lab=self.data.is_lab,
            )
        except (ProvisioningError, OSError) as error:
            raise StepFailed(f"this host cannot build the files for the machines: {error}") from error

    @property
    def wanted_release(self) -> Release:
        return Release(self.artifacts.environment.version, DATA_FORMAT, self.artifacts.environment.identity)

    @property
    def containerd(self) -> Containerd | None:
        return place_containerd(self.facts, self.settings.runtime)

    @property
    def runtime_endpoint(self) -> str:
        """Docker has no CRI socket, but cri-dockerd has one."""
        if self.settings.runtime == "docker" or not self.containerd:
            return DockerFlags().container_runtime_endpoint
        return f"unix://{self.containerd.socket}"

    @property
    def ca_file(self) -> str:
        """The file with the CAs that its services trust, or "" if they read /etc/ssl/certs. The bundle's is a fallback."""
        if self.facts.has_ca_directory:
            return ""
        return self.facts.ca_file or f"{layout.SYSTEM}/{layout.LAYER_CERTIFICATES}"

    @property
    def sysctls(self) -> dict[str, str]:
        return system.SYSCTLS | (system.SYSCTLS_IPV6 if self.find_ip(6) else {})

    @property
    def pki(self) -> Pki:
        return self.deployment.pki

    def kubeconfig(self, component: str, owner: str = "root") -> File:
        """Returns the kubeconfig of `kubelet`, `kube-proxy`, `scheduler`, `controller-manager`, `admin` or `super-admin`."""
        path = f"{layout.KUBERNETES}/{component}.{'conf' if component.endswith('admin') else 'kubeconfig'}"
        certificate = f"kubelet-{self.name}" if component == "kubelet" else component
        return self.pki.kubeconfig(certificate, path, self._select_apiserver(), owner)

    @property
    def uses_balancer(self) -> bool:
        """Whether its components use a local load balancer for the apiservers. Those of a master use its own apiserver."""
        return not self.is_master and len(self.deployment.masters) > 1 and not self._has_external_balancer()

    def _has_external_balancer(self) -> bool:
        """Returns whether `api_address` is an IP address that no master has. Nodes never depend on a DNS name."""
        own = [str(self.settings.api_virtual_address), *(master.address for master in self.deployment.masters)]
        return is_ip(self.data.api_address) and self.data.api_address not in own

    def _select_apiserver(self) -> str:
        if self.uses_balancer:
            return f"https://127.0.0.1:{layout.BALANCER_PORT}"
        other = self.data.api_address if self._has_external_balancer() else self.deployment.masters[0].address
        return f"https://{self.address if self.is_master else other}:{layout.API_PORT}"

    # The settings of all nodes, with those of this one

    @property
    def _own_settings(self) -> NodeSettings:
        return self.settings.nodes.get(self.name) or NodeSettings()

    @property
    def labels(self) -> dict[str, str]:
        return ({MASTER_ROLE: ""} if self.is_master else {}) | self.settings.node_labels | self._own_settings.labels

    @property
    def runs_pods(self) -> bool:
        """Whether its role allows ordinary pods. Workers that this run leaves out count too."""
        if self.is_master and self.settings.masters_run_pods is not None:
            return self.settings.masters_run_pods
        return not self.is_master or all(machine.is_master for machine in self.deployment.machines)

    @property
    def taint_waits_for_volumes(self) -> bool:
        """Whether it has the masters' taint only by default, which must not keep pods from their local volumes."""
        return not self.runs_pods and self.settings.masters_run_pods is None

    @property
    def taints(self) -> list[dict[str, str]]:
        role = [] if self.runs_pods else [f"{MASTER_ROLE}:NoSchedule"]
        return parse_taints([*role, *self.settings.node_taints, *self._own_settings.taints])

    @property
    def memory_mib(self) -> int:
        return min(self.facts.memory_mb, self.facts.memory_limit_mb or self.facts.memory_mb)

    @property
    def is_tiny_master(self) -> bool:
        return self.is_master and self.memory_mib < MASTER_MIN_MIB

    @property
    def containerd_configs(self) -> list[str]:
        return [self.settings.containerd_config, self._own_settings.containerd_config]

    def find_program(self, service: str) -> Program | None:
        """Returns upstream's program for a service, such as `kubelet`, or None if ours runs."""
        return (self.settings.programs | self._own_settings.programs).get(service)

    def read_flag(self, setting: str, name: str) -> str:
        """Returns the user's value of a flag, or ""."""
        return self.read_user_flags(setting).get(name, [""])[-1]

    def read_user_flags(self, setting: str) -> dict[str, list[str]]:
        """Returns the values of each flag by field: first those of the cluster, then this node's own."""
        return read_flags(setting, f"{getattr(self.settings, setting)} {getattr(self._own_settings, setting)}")

    @property
    def etcd_quota_bytes(self) -> int:
        return int(self.read_flag("etcd_flags", "quota_backend_bytes") or 0) or QUOTA_BYTES

    @property
    def eviction_hard(self) -> str:
        """The kubelet's thresholds without the user's flags. Evictions do not help if the host's other files fill the disk."""
        thresholds = "memory.available<100Mi" if self.data.shares_disk else DEFAULT_HARD
        return thresholds.replace("<100Mi", f"<{TINY_THRESHOLD_MIB}Mi") if self.is_tiny_master else thresholds

    def build_argv(self, flags: Flags) -> list[str]:
        """Returns the arguments of a component, with the user's flags for it."""
        setting = next(
            (name for name, component in COMPONENTS.items() if component.model == type(flags).__name__), None
        )
        if setting is None:
            return flags.argv()
        texts = [getattr(self.settings, setting), getattr(self._own_settings, setting)]
        try:
            return merge_flags(setting, flags.argv(always=COMPONENTS[setting].scanned), texts)
        except ValueError as error:
            raise StepFailed(f"{setting} of {self.name}: {error}", code=Code.INVALID_SETTING) from None


class Master(Machine):
    """A host of the group `masters`. Only its answers describe the cluster."""

    remote: MasterRemote

    def __init__(
        self, deployment: "Deployment", data: HostData, settings: ClusterSettings, remote: Remote, login: KnownMachine
    ) -> None:
        super().__init__(deployment, data, settings, MasterRemote.trust(remote), login)

    @cached_property
    def installation(self) -> MasterInstallation:
        return MasterInstallation() if self.is_absent else self.remote.read_master_installation()


@dataclass(eq=False)
class Deployment:
    connect: Callable[[KnownMachine], Remote]
    """Reaches a machine that has left the inventory."""
    record_home: Callable[[], None]
    """Lets `kfs cluster` find the cluster."""
    clock: Clock = field(default_factory=Clock)
    is_dry: bool = False
    is_limited: bool = False
    """True with `--limit`."""
    is_before_restore: bool = False
    """True if a restore replaces the keys and the data. The roles only run their checks then, with temporary keys."""
    is_executing: bool = False
    """False while pyinfra prepares the operations, which is all that a dry run does."""
    changed: set[Machine] = field(default_factory=set)
    """The machines whose state or health this run may have changed (`note_change`)."""
    inventory_file: Path | None = None
    machines: list[Machine] = field(default_factory=list)
    report: Report = field(default_factory=Report)
    irreversible_steps: list[str] = field(default_factory=list)
    """Completed changes of etcd's members and of nodes, which rolling back does not undo."""
    broken_addons: frozenset[str] = frozenset()
    """The workloads that were not available before the first restart."""
    old_failures: list[str] = field(default_factory=list)
    """What has failed before the restarts and after them. The last step reports it."""
    disrupted: Record = field(default_factory=dict)
    """How ready the workloads were before this run disturbed them."""
    places: Places = field(default_factory=dict)
    """Where the ready pods of these workloads have been."""
    restarted: list[Machine] = field(default_factory=list)
    """The machines on which the rollout has begun to restart services."""
    _results: dict[Hashable, tuple[Semaphore, list[Any]]] = field(default_factory=dict)

    @property
    def masters(self) -> list[Master]:
        return [machine for machine in self.machines if isinstance(machine, Master)]

    @property
    def active(self) -> list[Machine]:
        """The machines that this run deploys and that have not failed, masters first."""
        return sorted(
            (machine for machine in self.machines if machine.is_active), key=lambda machine: not machine.is_master
        )

    @property
    def lost(self) -> list[Machine]:
        return [machine for machine in self.machines if machine.is_lost]

    @property
    def active_masters(self) -> list[Master]:
        return [machine for machine in self.masters if machine.is_active]

    @property
    def leading_master(self) -> Master:
        """The first master that is not down. It writes the add-ons and the user's manifests, unless `--limit` excludes it."""
        for master in self.masters:
            if not master.is_unreachable and (
                master.remote.presence is not Presence.EXCLUDED or master.installation.has_python
            ):
                return master
        return self.masters[0]

    @property
    def data(self) -> HostData:
        """The first master's data apply to the whole cluster. So do its `settings`."""
        return self.masters[0].data

    @property
    def settings(self) -> ClusterSettings:
        return self.masters[0].settings

    @property
    def backups(self) -> Backups | None:
        return self.settings.select_backups(is_lab=self.data.is_lab)

    @property
    def shared_storage(self) -> Source | None:
        """A lab without the add-on `local_path` has no storage of ours by default."""
        own = self.data.lab_storage if self.settings.addons.local_path else ""
        return (
            self.settings.shared_storage.source if self.settings.shared_storage else Source(own, own) if own else None
        )

    @cached_property
    def key_store(self) -> KeyStore:
        if self.is_before_restore:
            return KeyStore(self.data.pki_directory, self.report, "empty")
        return KeyStore(self.data.pki_directory, self.report, "copy" if self.is_dry else "real")

    @cached_property
    def user(self) -> str:
        """The name of this control host in the history and in its kubeconfig."""
        return find_own_name(self.data) or choose_unused_name(build_default_name(), self.key_store.read_people())

    @cached_property
    def pki(self) -> Pki:
        return Pki(self.key_store, self.data, self.settings, self.machines, lambda: self.user)

    @property
    def has_changed(self) -> bool:
        """False as long as it is certain that all machines are as they were before this run."""
        return bool(self.changed)

    def note_change(self, *machines: Machine) -> None:
        """Call it before a change. Name the machines only if the change cannot affect any other worker."""
        self.changed.update(machines or self.machines)

    @property
    def is_rolling(self) -> bool:
        """Whether any machine has pending work."""
        return any(machine.pending.has_work for machine in self.machines)

    def forget_pending(self) -> None:
        for machine in self.machines:
            machine.pending = Pending()

    def describe(self) -> dict[str, Any]:
        """Returns the fields of a backup's manifest that come from the inventory."""
        settings = self.settings.dump_settings()
        return {
            "cluster": self.data.cluster_name,
            "settings": {name: settings[name] for name in ("pod_cidr", "service_cidr", "cluster_domain")},
            "masters": {master.name: master.address for master in self.masters},
            "workers": {machine.name: machine.address for machine in self.machines if not machine.is_master},
        }

    def read_cluster_file(self) -> str:
        """Returns "" if the inventory is no cluster file. Raises SpecError."""
        return ClusterFile.read(self.data.cluster_file).build_copy() if self.data.cluster_file else ""

    def remember(self, key: Hashable, work: Callable[[], T]) -> T:
        """Does the work once in this run. Other callers wait for it, and get the same result or exception."""
        lock, outcome = self._results.setdefault(key, (Semaphore(), []))
        with lock:
            if not outcome:
                outcome.append(_attempt(work))
        return cast(T, _unpack(outcome[0]))


@dataclass(frozen=True)
class Procedure:
    """A step for several machines. `operations.procedure` places it in a deploy. All parts raise ProvisioningError or OSError."""

    title: str
    """The phase and the step, as the progress shows them: `Rollout | Restart the services`."""
    run: Callable[[Deployment], None] | None = None
    """Does the step once, when all machines have finished the earlier operations. A dry run leaves it out."""
    plan: Callable[[Machine], Iterable[Change]] = lambda machine: ()
    """Returns the changes that `run` would make for a machine, and changes nothing."""
    check: Callable[[Machine], object] = lambda machine: None
    """Can refuse the run before its first operation."""
    needs_changes: bool = False
    """True if `run` is left out when `plan` has found no change."""
    is_local: bool = False
    """True if `run` affects only the machines for which `plan` has found changes."""
    hook: str = ""
    """Its name in the setting `hooks`."""
    describe: Callable[[Deployment], None] | None = None
    """Adds notes about all machines to the plan of a dry run, when the changes of each are known."""


def once(function: Callable[[Deployment], T]) -> Callable[[Deployment], T]:
    """Lets a function do its work once in each run (`Deployment.remember`)."""
    return wraps(function)(lambda deployment: deployment.remember(function, lambda: function(deployment)))


def run_on_all(function: Callable[[K], T], machines: Iterable[K]) -> Mapping[K, T]:
    """Calls the function for all machines at the same time. Raises the first exception after all calls have ended."""
    running = {machine: gevent.spawn(_attempt, partial(function, machine)) for machine in machines}
    outcomes = {machine: greenlet.get() for machine, greenlet in running.items()}
    return {machine: _unpack(outcome) for machine, outcome in outcomes.items()}


def _attempt(work: Callable[[], object]) -> object:
    try:
        return work()
    except Exception as error:
        return error


def _unpack(outcome: Any) -> Any:
    if isinstance(outcome, Exception):
        raise outcome
    return outcome
