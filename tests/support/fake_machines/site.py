"""A control host with its cluster file and its fake machines. Tests change the file or a machine, and run a command.

site.list_machines("master-1", "worker-1")      # creates the machines that do not exist
site.apply()                                    # raises StepFailed with the message for the user
site.release = NEXT_RELEASE
site.apply(failing=("worker-1 switch",))
site.run(tasks.rollback)
site.require_health()
"""

import pickle
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache
from pathlib import Path
from typing import Any

from k8sfromscratch import deploy
from k8sfromscratch.core.lifecycle.keys import list_encryption_keys, parse_key_set
from k8sfromscratch.core.lifecycle.renewal import hash_without_dates
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.artifacts.build import Artifacts
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.provisioning.cluster.known_machines import KnownMachine
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD, KUBELET, Release
from k8sfromscratch.provisioning.model.host_data import HostData
from k8sfromscratch.provisioning.model.load import load_settings
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from tests.support.fake_machines import invariants
from tests.support.fake_machines.artifacts import build_release, select_artifacts
from tests.support.fake_machines.caches import freeze
from tests.support.fake_machines.executor import Executor
from tests.support.fake_machines.fast_keys import read_tree, reading_keys_once, write_tree
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.machine_calls import MASTERS_FILES
from tests.support.fake_machines.network import Network
from tests.support.fake_machines.remote import FakeRemote
from tests.support.fake_machines.store import Store
from tests.support.fake_machines.world import ParallelClock, VirtualClock, World

PAUSE_S = 60
"""The time between two commands."""
FLAG_SETTINGS = {ETCD: "etcd_flags", APISERVER: "apiserver_flags", KUBELET: "kubelet_flags"}
RELEASE, NEXT_RELEASE = build_release(), build_release(1)


@dataclass(frozen=True)
class Listed:
    """A machine in the cluster file."""

    address: str
    is_master: bool


@dataclass(frozen=True)
class Saved:
    """All state of a site. Equal states behave equally."""

    frozen: Hashable = field(repr=False)
    fields: bytes = field(compare=False, repr=False)
    files: tuple[tuple[str, bytes], ...]
    elapsed_s: float = field(compare=False)


class _Machine(Machine):
    release: Release

    @property
    def artifacts(self) -> Artifacts:
        return select_artifacts(self.release)

    @property
    def wanted_release(self) -> Release:
        """Tests also need other formats of the data than that of this code."""
        return self.release


class _Master(_Machine, Master):
    pass


class Site:
    def __init__(self, directory: Path) -> None:
        self.directory, self.pki_directory, self.elapsed_s = directory, directory / "pki", 0.0
        self.world, self.release, self.name = World(), RELEASE, "shop"
        self.listed: dict[str, Listed] = {}
        self.settings: dict[str, Any] = {}
        self.flags: dict[str, tuple[str, ...]] = {}
        """The user's flags of each unit."""
        self.delay_s = 0.0
        """The time of each call. With a delay, the machines work at the same time."""
        self.is_checked = True
        self.network = Network(self.world, VirtualClock(self.world), self.pki_directory)
        """Of the last run, as are `deployment` and `executor`."""

    # The cluster file

    def list_machines(self, *names: str) -> None:
        """Lists exactly these machines. `master-N` has the address 192.0.2.1N, and `worker-N` has 192.0.2.10N.

        Workers beyond that network are in 198.18.0.0/15.
        """
        for name in (name for name in names if name not in self.listed):
            role, _, number = name.partition("-")
            place = int(number) + (10 if role == "master" else 100)
            address = f"192.0.2.{place}" if place < 255 else f"198.18.{place // 250}.{place % 250 + 1}"
            self.listed[name] = Listed(address, role == "master")
            self.world.hosts.setdefault(name, Host(name, (self.listed[name].address,)))
        self.listed = {name: self.listed[name] for name in names}

    def change(self, name: str, **fields: Any) -> None:
        self.listed[name] = replace(self.listed[name], **fields)

    def reinstall(self, name: str) -> None:
        self.world.hosts[name] = Host(name, self[name].addresses)

    # Commands

    def apply(self, **options: Any) -> None:
        self.run(deploy.cluster, **options)

    def run(
        self,
        task: Callable[[], None],
        *,
        without: Collection[str] = (),
        is_dry: bool = False,
        fails_at: int = 0,
        failing: tuple[str, ...] = (),
        after: Mapping[str, Callable[[], object]] | None = None,
        **data: Any,
    ) -> None:
        """Runs a function of `deploy.py` or `tasks.py`. Raises ProvisioningError, or AssertionError if an invariant is violated.

        `without` are the machines that `--limit` excludes, `data` are host data such as `prune`, and `Network` describes
        the faults.
        """
        clock = (ParallelClock if self.delay_s else VirtualClock)(self.world, self.elapsed_s)
        clock.sleep(PAUSE_S)
        self.world.settle()
        self.network = network = Network(
            self.world, clock, self.pki_directory, fails_at, failing, after or {}, self.delay_s, self.is_checked
        )
        self.deployment = Deployment(
            lambda known: FakeRemote(network, known.name, known.address),
            lambda: None,
            clock,
            is_dry=is_dry,
            is_limited=bool(without),
        )
        first_master = next(listed.address for listed in self.listed.values() if listed.is_master)
        settings, usual = _load(pickle.dumps(self._list_settings()), self.name, first_master, self.directory)
        self.deployment.machines = [
            self._build_machine(name, name in without, settings, usual | data) for name in self.listed
        ]
        self.executor = Executor(self.deployment, network)
        addons = self._list_running_addons()
        keys = read_tree(self.directory)
        serving = self._count_serving()
        down = self.world.list_down()
        try:
            with reading_keys_once():
                self.executor.run(task)
            died = self.world.list_down() - down  # perhaps after the command's last look
            lost = Counter(replica.application for replica in self.world.applications.replicas if replica.node in died)
            missing = serving - self._count_serving() - lost
            if missing and "new claim" not in self.notes:
                network.violations.append(f"the command has succeeded, but replicas are missing: {dict(missing)}")
        finally:
            self.elapsed_s = clock.elapsed_s
            self.release_locks()
            addresses = [listed.address for listed in self.listed.values()]
            network.violations += invariants.check_run(self.world, addresses, addons, keys, self.directory)
            if is_dry and (self.list_calls() or read_tree(self.directory) != keys):
                network.violations.append("a dry run has changed something")
            assert not network.violations, "\n".join((*network.violations, *map(str, network.calls)))

    def _count_serving(self) -> Counter[str]:
        return Counter(replica.application for replica in self.world.applications.list_serving(self.world))

    def start_applications(self) -> None:
        """Starts a database whose two replicas have volumes, and a web server with two replicas."""
        self.world.applications.create("db", 2, has_volume=True)
        self.world.applications.create("web", 2, has_volume=False)
        self.world.applications.advance(self.world, PAUSE_S)

    def require_applications(self) -> None:
        """Checks that all replicas serve, and have each row that they have acknowledged."""
        applications = self.world.applications
        assert applications.list_serving(self.world) == applications.replicas
        applications.write_rows(self.world)
        assert not applications.lost_rows

    def _list_running_addons(self) -> dict[int, str]:
        """Returns their version in each store. They do not wait for all machines if a master is new or restored."""
        masters = [self.world.find_host(listed.address) for listed in self.listed.values() if listed.is_master]
        if any(host and (host.is_restored or KUBELET not in host.units) for host in masters):
            return {}
        return {store.id: store.addons for store in self.world.stores.values()}

    def _list_settings(self) -> dict[str, Any]:
        settings = dict(self.settings)
        for unit, flags in self.flags.items():
            settings[FLAG_SETTINGS[unit]] = " ".join((settings.get(FLAG_SETTINGS[unit], ""), *flags))
        return settings

    def _build_machine(self, name: str, is_excluded: bool, settings: ClusterSettings, data: dict[str, Any]) -> Machine:
        listed = self.listed[name]
        data = data | {"node_name": name, "node_address": listed.address}
        host = self.world.find_host(listed.address)
        presence = (
            Presence.EXCLUDED if is_excluded else Presence.ACTIVE if host and host.is_on else Presence.UNREACHABLE
        )
        remote = FakeRemote(self.network, name, listed.address, presence)
        login = KnownMachine(name, listed.address, listed.is_master)
        kind = _Master if listed.is_master else _Machine
        machine = kind(self.deployment, HostData.model_validate(data), settings, remote, login)
        machine.release = self.release
        return machine

    def release_locks(self) -> None:
        """Does what the end of the run's connections does."""
        for host in self.world.hosts.values():
            host.lock = host.lock if host.lock and host.lock[0] else None

    def connect(self, name: str) -> FakeRemote:
        return FakeRemote(self.network, name, self.listed[name].address)

    # Results

    def __getitem__(self, name: str) -> Host:
        return self.world.hosts[name]

    @property
    def store(self) -> Store:
        """The objects that an apiserver of the listed masters serves."""
        self.world.finish_starts()
        stores = (self.world.find_api(self.world.find_host(each.address)) for each in self.listed.values())
        store = next(filter(None, stores), None)
        assert store is not None, "no apiserver responds"
        return store

    @property
    def notes(self) -> str:
        return "\n".join(self.deployment.report.notes)

    def list_calls(self, *methods: str) -> list[str]:
        """Returns the last run's calls of these methods, by default all that change something: `master-1 switch`."""
        return [str(call) for call in self.network.calls if (call.method in methods if methods else call.changes)]

    def require_health(self, release: Release | None = None) -> None:
        """Checks that exactly the listed machines form a working cluster, with this host's keys and `release`."""
        store, world, keys = self.store, self.world, read_key_set(self.pki_directory)
        masters = {each.address for each in self.listed.values() if each.is_master}
        assert keys is not None and store.secret_key in dict(list_encryption_keys(keys.files)).values()
        assert store.addons == (release or self.release).version
        assert store.nodes.keys() == self.listed.keys()
        if "external_etcd" not in self.settings:
            assert sorted((each.address, each.is_learner) for each in store.members.values()) == [
                (address, False) for address in sorted(masters)
            ]
        for name, listed in self.listed.items():
            host, node = world.find_host(listed.address), store.nodes[name]
            assert host is not None and world.is_ready(store, name), name
            assert (node.addresses, node.is_master) == ((listed.address,), listed.is_master), name
            assert node.cordoned_by != "deployment" and host.journal is None and not host.is_restore_unfinished, name
            assert (APISERVER in host.units, layout.KEYS in host.files) == (listed.is_master,) * 2, name
            assert listed.is_master or not [path for path in host.files if path.startswith(MASTERS_FILES)], name
            assert {KUBELET, *([APISERVER] * listed.is_master), *([ETCD] * bool(host.data))} <= host.running.keys(), (
                name
            )
            self._require_current_services(host, release or self.release)
            if listed.is_master:  # in a rotation, only the next run copies the keys of new certificates
                copy = parse_key_set(host.files[layout.KEYS])
                assert copy.step == keys.step if keys.rotation else copy == keys, name

    def _require_current_services(self, host: Host, release: Release) -> None:
        """Checks that the services work, start again after a reboot, and have missed no restart."""
        assert host.enabled == {*host.running, *host.timers}, host.name
        for unit, process in host.running.items():
            assert self.world.is_healthy(host, unit), (host.name, unit)
            assert process.text == host.units[unit] and process.code in (None, release), (host.name, unit)
            for path, text in process.files.items():
                present = host.files[path]
                assert text == present or hash_without_dates(text) == hash_without_dates(present), (unit, path)

    # Copies

    def save(self) -> Saved:
        fields = {name: getattr(self, name) for name in ("world", "release", "name", "listed", "settings", "flags")}
        return Saved(
            freeze(fields), pickle.dumps(fields), tuple(sorted(read_tree(self.directory).items())), self.elapsed_s
        )

    def load(self, saved: Saved) -> None:
        vars(self).update(pickle.loads(saved.fields), elapsed_s=saved.elapsed_s)
        self.network = Network(self.world, VirtualClock(self.world, self.elapsed_s), self.pki_directory)
        self.release_locks()
        write_tree(self.directory, dict(saved.files), read_tree(self.directory))


@lru_cache(maxsize=16)
def _load(values: bytes, name: str, first_master: str, directory: Path) -> tuple[ClusterSettings, dict[str, Any]]:
    """Returns the settings, and the data of each host."""
    settings = load_settings(pickle.loads(values))
    return settings, settings.build_host_data(name, first_master, directory)
