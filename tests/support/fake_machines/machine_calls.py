"""The calls of `Remote` that concern one machine: its state, files, services and releases."""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import replace
from functools import wraps
from typing import IO, Any, TypeVar, cast

from k8sfromscratch.core.lifecycle.keys import KeySet, format_key_set, parse_key_set
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.nodes import CONFIG_MAPS, MANIFESTS_RECORD
from k8sfromscratch.provisioning.connections.container_calls import Trial
from k8sfromscratch.provisioning.connections.installation import ApiState, Installation, Installed, MasterInstallation
from k8sfromscratch.provisioning.connections.machine_facts import MachineFacts
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.remote import Check, Survey
from k8sfromscratch.provisioning.connections.shared_calls import SharedState
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD, KUBELET
from k8sfromscratch.provisioning.model.decisions.topology import Etcd, EtcdData, Member, Node
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.installation import read_files
from tests.support.fake_machines.network import Network
from tests.support.fake_machines.store import Store
from tests.support.fake_machines.system import SYSTEMD

F = TypeVar("F", bound=Callable[..., Any])
PORTS = {2379: ETCD, 2380: ETCD, 6443: APISERVER, 10250: KUBELET}
MASTERS_FILES = (
    *(layout.KEYS, layout.ENCRYPTION, layout.EXTERNAL_ETCD, layout.MANIFESTS),
    *(layout.ADMINISTRATOR, layout.SUPER_ADMINISTRATOR),
    *(f"{layout.KUBERNETES}/{name}" for name in ("audit-policy", "scheduler.", "controller-manager.", "backup/")),
    *(f"{layout.PKI}/{name}" for name in ("etcd/", "apiserver", "front-proxy-", "sa.", "signer-ca.", "trusted-ca.")),
)
"""The beginnings of their paths."""
SURVEYED = ("lock", "read_facts", "read_shared_storage", "read_installation")
DAMAGE = (
    "is_on",
    "hangs",
    "has_hung_disk",
    "is_root",
    "facts",
    "free_bytes",
    "blocked_ports",
    "crashes",
    "lock",
    "container_problem",
)
"""The fields of a machine that a reset keeps."""


def _recorded(method: F, *, changes: bool) -> F:
    @wraps(method)
    def call(self: "MachineCalls", *arguments: object, **keywords: object) -> object:
        with self._call(method.__name__, (*arguments, *keywords.values()), changes=changes):
            return method(self, *arguments, **keywords)

    return cast(F, call)


def reading(method: F) -> F:
    return _recorded(method, changes=False)


def changing(method: F) -> F:
    return _recorded(method, changes=True)


class MachineCalls(MasterRemote):
    def __init__(self, network: Network, name: str, address: str, presence: Presence = Presence.ACTIVE) -> None:
        self._network, self._world, self._name, self._presence = network, network.world, name, presence
        self._address, self._found = address, network.world.find_host(address)

    @property
    def _host(self) -> Host:
        assert self._found is not None
        return self._found

    def _call(self, method: str, arguments: tuple[object, ...] = (), *, changes: bool) -> AbstractContextManager[None]:
        return self._network.call(self._name, self._found, method, arguments, changes=changes)

    def _fail(self, problem: str) -> StepFailed:
        return StepFailed(f"{self._name}: {problem}")

    def _get_members(self) -> Store:
        """The real calls repeat their requests while members start."""
        self._network.clock.sleep(1)
        if (store := self._world.find_local_store(self._host)) is None:
            raise self._fail("etcd does not respond")
        return store

    def _get_api(self, *, writes: bool = False) -> Store:
        """The real calls repeat their requests while the apiserver starts."""
        if self._world.find_api(self._host) is None:
            self._network.clock.sleep(1)
        if (store := self._world.find_api(self._host)) is None:
            raise self._fail("the apiserver does not respond")
        if writes and store.has_alarm:
            raise self._fail("etcdserver: mvcc: database space exceeded")
        return store

    @property
    def presence(self) -> Presence:
        is_given_up = self._presence is Presence.ACTIVE and self._name in self._network.given_up
        return Presence.UNREACHABLE if is_given_up else self._presence

    def forward_port(self, port: int) -> AbstractContextManager[int | None]:
        return nullcontext()

    # The machine

    @reading
    def require_response(self) -> None:
        """The network raises the error."""

    @reading
    def require_writable(self) -> None:
        if not self._host.free_bytes:
            raise self._fail("No space left on device")

    def is_root(self) -> bool:
        with suppress(StepFailed), self._call("is_root", changes=False):
            return True
        return False

    @reading
    def lock(self, holder: str) -> tuple[str, str] | None:
        return self._lock(holder)

    def _lock(self, holder: str) -> tuple[str, str] | None:
        if self._host.lock is None and holder:
            self._host.lock = ("", holder)
        return self._host.lock if self._host.lock and self._host.lock[0] else None

    @reading
    def survey(self, holder: str, modules: Sequence[str], *, asks_server: bool) -> Survey:
        if any(f"{self._name} {part}" in self._network.failing for part in SURVEYED):
            raise self._fail("a part of the survey has failed")
        return Survey(
            self._lock(holder), self._describe_facts(), self._describe_storage(), self._describe_installation(True)
        )

    def _describe_storage(self) -> SharedState:
        source = self._host.shared_source
        return SharedState(source, self._host.storage_problem) if source else SharedState()

    @reading
    def read_facts(self, modules: Sequence[str]) -> MachineFacts:
        return self._describe_facts()

    def _describe_facts(self) -> MachineFacts:
        host, now_s = self._host, self._network.clock.now().timestamp()
        addresses = tuple((address, "eth0") for address in host.addresses)
        usual = MachineFacts(
            "debian 12",
            "x86_64",
            0,
            "systemd",
            memory_mb=2048,
            disk_mb={"/opt": host.free_bytes // 2**20},
            deployed=bool(host.code),
            clock_s=now_s + host.clock_offset_s,
            own_units=frozenset(host.units),
            addresses=addresses,
        )
        return replace(usual, **host.facts)

    @reading
    def read_installation(self, *, with_release: bool = True) -> Installation:
        return self._describe_installation(with_release)

    @reading
    def read_master_installation(self, *, with_nodes: bool = True, with_release: bool = True) -> MasterInstallation:
        host = self._host
        return MasterInstallation(
            **vars(self._describe_installation(with_release)),
            etcd_data=host.data if host.data and host.code else EtcdData(0, 0),
            etcd=self._describe_members(),
            api=self._describe_api() if with_nodes else None,
        )

    def _describe_installation(self, with_release: bool) -> Installation:
        host = self._host
        installed = read_files(host.files)
        return replace(
            installed,
            addresses=host.addresses,
            has_joined=host.has_joined and "kubelet" in installed.units and host.network != "missing",
            has_etcd_data=host.data is not None,
            is_etcd_started=ETCD in host.running,
            release=host.describe_release() if with_release else Installed(),
            has_python=host.code is not None,
            has_pods=host.has_joined,
            is_remembered=host.is_remembered,
            is_serving=APISERVER in host.running or APISERVER in host.enabled,
            is_restore_unfinished=host.is_restore_unfinished,
            has_external_etcd=any(path.startswith(layout.EXTERNAL_ETCD) for path in host.files),
        )

    def _describe_members(self) -> Etcd | None:
        if (store := self._world.find_local_store(self._host)) is None:
            return None
        members = []
        for number, each in store.members.items():
            is_healthy = self._world.find_member_host(store, number) is not None
            members.append(Member(number, each.name, each.address, each.is_learner, is_healthy, number == store.leader))
        return Etcd(store.id, tuple(members), store.used_bytes, store.has_alarm)

    def _describe_api(self) -> ApiState | None:
        if (store := self._world.find_api(self._host)) is None:
            return None
        nodes = tuple(
            Node(name, frozenset(each.addresses), each.is_master, each.cordoned_by == "deployment")
            for name, each in store.nodes.items()
        )
        volumes = {name: each.volumes for name, each in store.nodes.items() if each.volumes}
        for name, node in store.volumes.items():
            volumes[node] = (*volumes.get(node, ()), f"{name} of the claim default/{name}")
        has_manifests = f"{CONFIG_MAPS}/{MANIFESTS_RECORD}" in store.objects
        return ApiState(nodes, volumes, {**store.revoked}, {**store.moves}, bool(store.record), has_manifests)

    def _probe(self, address: str, port: int) -> str:
        host = self._world.find_host(address)
        if host is None or not host.is_on or port in host.blocked_ports:
            return "blocked"
        return "open" if PORTS.get(port) in host.running else "refused"

    @reading
    def probe_ports(
        self, addresses: Collection[str], ports: Sequence[int], timeout_s: float
    ) -> list[tuple[str, int, str]]:
        found = ((address, port, self._probe(address, port)) for address in addresses for port in ports)
        return sorted(each for each in found if each[2] != "refused")

    @changing
    def remember_state(self) -> None:
        self._host.is_remembered = True

    @changing
    def reset(self, *, keeps_volumes: bool = False) -> list[str]:
        host = self._host
        fresh = Host(host.name, host.addresses)
        if keeps_volumes:
            fresh.volumes = host.volumes
            fresh.volumes_aside = host.volumes_aside
        vars(host).update({name: value for name, value in vars(fresh).items() if name not in DAMAGE})
        return [f"{layout.VOLUMES}, because it has files of volumes"] if host.volumes or host.volumes_aside else []

    @reading
    def read_diagnostics(self) -> dict[str, str]:
        """The files in /var/log are the logs, and the file `secrets` has the machine's own secret values."""
        files = self._host.files
        logs = {path.removeprefix("/var/log/"): text for path, text in files.items() if path.startswith("/var/log/")}
        return logs | {"units.txt": "\n".join(self._host.running), "secrets": files.get("secrets", "")}

    # Containers

    @reading
    def try_container(self, trial: Trial) -> str:
        assert f"{trial.programs.removesuffix('/bin')}/{layout.LAYER_STAMP}" in self._host.files
        return self._host.container_problem

    @changing
    def withdraw(self, *, with_layers: bool, with_record: bool) -> None:
        self._host.delete_files([layout.LAYERS] if with_layers else [])
        self._host.is_remembered &= not with_record

    # Files

    @reading
    def read_text(self, path: str) -> str:
        return self._host.files.get(path, "").removesuffix("\n")

    @reading
    def read_apt_sources(self) -> str:
        return ""

    @reading
    def read_keys(self) -> KeySet | None:
        with suppress(ValueError):
            return parse_key_set(self._host.files.get(layout.KEYS, ""))
        return None

    @changing
    def write_keys(self, keys: KeySet) -> None:
        self._host.write(File(layout.KEYS, format_key_set(keys)))

    @reading
    def list_files(self, directory: str) -> dict[str, int]:
        parts = ((*path.rpartition("/"), text) for path, text in self._host.files.items())
        return {name: len(text.encode()) for folder, _, name, text in parts if folder == directory}

    @reading
    def download(self, path: str, output: IO[bytes]) -> None:
        if path not in self._host.files:
            raise self._fail(f"{path}: No such file or directory")
        output.write(self._host.files[path].encode())

    # Services

    @changing
    def stop_services(self, names: Sequence[str]) -> None:
        for name in names:
            self._host.stop(f"{name}.service")

    def _require_unit(self, name: str) -> str:
        if f"{SYSTEMD}{name}.service" not in self._host.files:
            raise self._fail(f"Unit {name}.service not found.")
        return f"{name}.service"

    @changing
    def disable_service(self, name: str) -> None:
        self._host.disable(self._require_unit(name))

    @changing
    def restart_service(self, name: str) -> None:
        self._host.start(self._require_unit(name))
        self._host.has_stale_tokens &= name != "kubelet"

    @changing
    def remove_services(self, names: Sequence[str], *, stopped: Sequence[str] = ()) -> None:
        for name in stopped:
            self._host.stop(f"{name}.service")
        for name in names:
            self._host.remove(f"{name}.service")

    @changing
    def remove_control_plane(self, names: Sequence[str]) -> None:
        for name in names:
            self._host.remove(f"{name}.service")
        self._host.delete_files(MASTERS_FILES)
        self._host.data, self._host.data_aside = None, ()

    @changing
    def forget_kubelet_certificates(self) -> None:
        self._host.delete_files(["/var/lib/kubelet/pki/"])

    def has_failed(self, name: str) -> bool:
        with suppress(StepFailed), self._call("has_failed", (name,), changes=False):
            return f"{name}.service" in self._host.crashes
        return False

    def _passes(self, check: Check) -> bool:
        """`machine_tool.probe` has the kinds of checks. Only the client port of etcd belongs to another machine."""
        world, (kind, subject, *more) = self._world, check.words.split()
        if (kind == "dns" and self._host.network != "works") or (
            kind == "node" and self._host.network == "missing" and not more
        ):
            return False
        if kind == "node":
            store = world.find_nodes_api(self._host)
            return store is not None and world.is_ready(store, subject)
        if member := re.fullmatch(rf"https://(.+):{layout.ETCD_CLIENT_PORT}/health", subject):
            return (other := world.find_host(member[1])) is not None and world.is_healthy(other, ETCD)
        return world.is_healthy(self._host, check.unit)

    @reading
    def wait_until_healthy(self, checks: Sequence[Check], *, crashes_max: int = 0) -> None:
        self._network.clock.sleep(1)
        for check in checks:
            if crashes_max and self._host.is_crashing(check.unit):
                raise self._fail(f"{check.unit} has ended {crashes_max} times; end of its log:\nTraceback")
            if not self._passes(check):
                self._network.clock.sleep(within_s := max(each.timeout_s for each in checks))
                raise self._fail(f"{check.unit} is not healthy after {within_s} s (refused); end of its log:\nStarted")

    @reading
    def test_health(self, checks: Sequence[Check], within_s: float = 0) -> list[bool]:
        if within_s and not all(map(self._passes, checks)):
            self._network.clock.sleep(within_s)
        return list(map(self._passes, checks))

    # Releases

    @reading
    def read_release(self) -> Installed:
        return self._host.describe_release()

    @changing
    def checkpoint(self) -> None:
        self._host.checkpoint()

    @changing
    def switch(
        self,
        units: Mapping[str, str],
        drop_ins: Sequence[str],
        checks: Sequence[Check],
        *,
        has_code: bool,
        is_drained: bool,
    ) -> None:
        if is_drained and units:
            self._stop_containers()
        self._host.switch(units, drop_ins, checks, has_code=has_code, is_drained=is_drained)

    def _stop_containers(self) -> None:
        name = self._host.running[KUBELET].node_name if KUBELET in self._host.running else ""
        for store in filter(self._world.has_quorum, self._world.stores.values()):
            if name in store.nodes and store.nodes[name].pods and self._world.is_ready(store, name):
                self._network.violations.append(f"{name}: pods were killed without a drain")

    @changing
    def undo(self) -> list[Check]:
        return self._host.undo()

    @changing
    def reopen(self) -> None:
        self._host.reopen()

    @changing
    def commit(self) -> None:
        self._host.commit()

    @changing
    def forget_releases(self) -> None:
        self._host.forget_releases()
