"""All fake machines and etcd's clusters, and what their services do by themselves: start, elect, register nodes.

A service that has just started is not healthy. It is as soon as any time has passed on the virtual clock. A procedure
that does not wait therefore finds the previous machine still down.
"""

import heapq
import itertools
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import gevent
from gevent.event import Event

from k8sfromscratch.components.apiserver.decisions.authn.revocation import is_covered
from k8sfromscratch.machine_tool.waiting import Clock
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD, KUBELET
from tests.support.fake_machines.applications import Applications
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.store import FakeNode, Store

BALANCER = "apiserver-balancer.service"
LOOPBACK = "127.0.0.1"


@dataclass
class World:
    hosts: dict[str, Host] = field(default_factory=dict)
    stores: dict[int, Store] = field(default_factory=dict)
    external: dict[str, int] = field(default_factory=dict)
    """The URL of an external etcd → the ID of its store."""
    broken_addons: str = ""
    """The version of the add-ons whose pods never start."""
    rotation_obstacles: tuple[str, ...] = ()
    applications: Applications = field(default_factory=Applications)
    last_id: int = 0
    shared_files: dict[str, set[str]] = field(default_factory=dict)
    """The paths in each file system that machines can share."""

    def create_id(self) -> int:
        self.last_id += 1
        return self.last_id

    def find_host(self, address: str) -> Host | None:
        """Prefers a machine that runs, because a new one can have the address of a dead one."""
        found = None
        for host in self.hosts.values():
            if address in host.addresses:
                if host.is_on:
                    return host
                found = found or host
        return found

    def list_down(self) -> set[str]:
        return {name for name, host in self.hosts.items() if not host.responds}

    # etcd

    def find_member_host(self, store: Store, number: int, *, may_be_starting: bool = False) -> Host | None:
        """Returns the machine on which the member runs, if the other members reach it."""
        address = store.members[number].address
        for host in self.hosts.values():
            if host.data and host.data.member_id == number and host.data.cluster_id == store.id:
                is_starting = may_be_starting and ETCD in host.starting and host.responds
                process = host.running[ETCD] if is_starting else host.find_working(ETCD)
                if process and (process.peer_address == address in host.addresses or store.voters == [number]):
                    return host
        return None

    def has_quorum(self, store: Store, *, may_be_starting: bool = False) -> bool:
        voters = store.voters
        running = [each for each in voters if self.find_member_host(store, each, may_be_starting=may_be_starting)]
        return not store.members or len(running) > len(voters) // 2

    def find_local_store(self, host: Host | None) -> Store | None:
        """Returns the cluster of the machine's member, if that runs and has a leader."""
        if host is None or host.data is None:
            return None
        store, number = self.stores[host.data.cluster_id], host.data.member_id
        is_running = number in store.members and self.find_member_host(store, number) is host
        return store if is_running and self.has_quorum(store) else None

    def find_store(self, host: Host, url: str) -> Store | None:
        """Returns what an apiserver of this machine reaches at one of the URLs of etcd."""
        if url in self.external:
            return self.stores.get(self.external[url])
        address = url.removeprefix("https://").partition(":")[0]
        return self.find_local_store(host if address == LOOPBACK else self.find_host(address))

    # The API

    def find_api(self, host: Host | None) -> Store | None:
        """Returns the objects that the machine's apiserver serves, if it is ready."""
        if host is None or (process := host.find_working(APISERVER)) is None:
            return None
        urls = process.unit.flags["etcd-servers"].split(",")
        store = next(filter(None, (self.find_store(host, url) for url in urls)), None)
        return store if store and store.secret_key in ("", *process.secret_keys) else None

    def find_nodes_api(self, host: Host, service: str = KUBELET) -> Store | None:
        """Returns the objects that the machine's kubelet or balancer reaches."""
        if (process := host.find_working(service)) is None:
            return None
        if process.apiservers == (LOOPBACK,):
            return self.find_nodes_api(host, BALANCER)
        return next(filter(None, (self.find_api(self.find_host(address)) for address in process.apiservers)), None)

    def is_accepted(self, host: Host, store: Store) -> bool:
        kubelet = host.running[KUBELET]
        entry = store.revoked.get(kubelet.node_name)
        return not (entry and is_covered(entry, *kubelet.certificate))

    def is_ready(self, store: Store, name: str) -> bool:
        usual = [self.hosts[name]] if name in self.hosts else []  # a large fleet needs no search
        return name in store.nodes and any(
            host.running[KUBELET].node_name == name
            and self.find_nodes_api(host) is store
            and self.is_accepted(host, store)
            for host in itertools.chain(usual, self.hosts.values())
            if KUBELET in host.running
        )

    def is_healthy(self, host: Host, service: str) -> bool:
        if service == ETCD:
            return (store := self.find_local_store(host)) is not None and not store.has_alarm
        if service == APISERVER:
            return self.find_api(host) is not None
        return (self.find_nodes_api(host, BALANCER) if service == BALANCER else host.find_working(service)) is not None

    # What happens without a call

    def settle(self) -> None:
        for store in self.stores.values():
            running = [each for each in store.voters if self.find_member_host(store, each)]
            if running and store.leader not in running:
                store.leader = running[0]
            for member in filter(None, (self.find_member_host(store, each) for each in running)):
                store.has_alarm |= store.used_bytes > member.running[ETCD].quota_bytes
        is_new = not all(store.secret_key for store in self.stores.values())
        for host in self.hosts.values():
            if is_new and (served := self.find_api(host)) and not served.secret_key:
                served.secret_key = host.running[APISERVER].secret_keys[0]
                served.authority = host.running[APISERVER].authority
        for host in self.hosts.values():
            if (
                self._is_unregistered(host)
                and (reached := self.find_nodes_api(host))
                and self.is_accepted(host, reached)
            ):
                kubelet = host.running[KUBELET]
                reached.nodes.setdefault(kubelet.node_name, FakeNode()).addresses = (kubelet.node_address,)
                host.has_joined = True

    def _is_unregistered(self, host: Host) -> bool:
        if KUBELET not in host.running:
            return False
        kubelet = host.running[KUBELET]
        nodes = [store.nodes.get(kubelet.node_name) for store in self.stores.values()]
        return not (host.has_joined and all(node and node.addresses == (kubelet.node_address,) for node in nodes))

    def finish_starts(self) -> None:
        if any(host.starting for host in self.hosts.values()):
            for host in self.hosts.values():
                host.starting.clear()
            self.settle()


class VirtualClock(Clock):
    """It starts at the real time, because the certificates are issued with that."""

    def __init__(self, world: World, elapsed_s: float = 0) -> None:
        self._world, self._start, self.elapsed_s = world, datetime.now(UTC), elapsed_s

    def now(self) -> datetime:
        return self._start + timedelta(seconds=self.elapsed_s)

    def monotonic(self) -> float:
        return self.elapsed_s

    def sleep(self, duration_s: float) -> None:
        self.elapsed_s += duration_s
        self._world.finish_starts()
        self._world.applications.advance(self._world, duration_s)


class ParallelClock(VirtualClock):
    """Lets the waits of several machines overlap, as they do in a real run. The world changes at each full second."""

    def __init__(self, world: World, elapsed_s: float = 0) -> None:
        super().__init__(world, elapsed_s)
        self._sleepers: list[tuple[float, int, Event]] = []
        self._numbers = itertools.count()
        self._driver: gevent.Greenlet | None = None

    def sleep(self, duration_s: float) -> None:
        heapq.heappush(self._sleepers, (self.elapsed_s + duration_s, next(self._numbers), awake := Event()))
        if self._driver is None or self._driver.ready():
            self._driver = gevent.spawn(self._drive)
        awake.wait()

    def _drive(self) -> None:
        """Time passes only if all greenlets wait."""
        loop = gevent.get_hub().loop
        while self._sleepers:
            gevent.sleep(0)
            if len(loop._callbacks):
                continue
            before_s, self.elapsed_s = self.elapsed_s, self._sleepers[0][0]
            if seconds := int(self.elapsed_s) - int(before_s):
                self._world.finish_starts()
                self._world.applications.advance(self._world, seconds)
            while self._sleepers and self._sleepers[0][0] <= self.elapsed_s:
                heapq.heappop(self._sleepers)[2].set()
