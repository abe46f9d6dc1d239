"""A user's applications on the fake machines, with what the controllers, the scheduler and the kubelets do for them.

    no node ─► a node that is ready and not cordoned ─► its container starts ─► `START_S` later, it serves

A replica that serves and has a volume writes a numbered row after each change by a command. `check` notices a lost row,
and a call that stops the last of two replicas. `machine_tool.workloads` reads the objects as it reads those of an API.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from k8sfromscratch.api.objects import Object
from k8sfromscratch.machine_tool.workloads import CONTROLLERS
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from k8sfromscratch.provisioning.model.decisions.workloads import Budget
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.store import Store

if TYPE_CHECKING:
    from tests.support.fake_machines.world import World

START_S = 30
DRAIN_WAIT_S = 60
"""`machine_tool.nodes.Drain` waits this long for the replacement of a pod."""


class EvictionRefused(Exception):
    pass


@dataclass
class Replica:
    application: str
    name: str
    has_volume: bool
    """The volume and its claim have the replica's name."""
    node: str = ""
    container: tuple[str, int] | None = None
    """The machine on which it has started, and the number of that boot."""
    starting_s: float = 0
    acknowledged: bytes = b""
    """The rows that its clients rely on."""
    is_broken: bool = False
    """True if it does not become ready after its next start."""
    is_given_up: bool = False
    """True if its node was not ready when a command deleted it. Such a pod has been no endpoint before."""


@dataclass
class Applications:
    replicas: list[Replica] = field(default_factory=list)
    lost_rows: list[str] = field(default_factory=list)
    budgets: dict[str, int] = field(default_factory=dict)
    """The `maxUnavailable` of the applications that have a disruption budget."""

    def create(self, name: str, count: int, *, has_volume: bool) -> None:
        self.replicas += [Replica(name, f"{name}-{number}", has_volume) for number in range(count)]

    def find(self, name: str) -> Replica | None:
        return next((replica for replica in self.replicas if replica.name == name), None)

    def find_host(self, world: "World", replica: Replica) -> Host | None:
        """Returns the machine on which the replica's container runs."""
        if replica.container is None:
            return None
        host = world.hosts[replica.container[0]]
        return host if host.responds and host.has_joined and host.boots == replica.container[1] else None

    def list_serving(self, world: "World") -> list[Replica]:
        return [replica for replica in self.replicas if self.find_host(world, replica) and not replica.starting_s]

    # What happens without a call

    def advance(self, world: "World", duration_s: float) -> None:
        """Lets time pass. Without an API, only the running containers continue."""
        if not self.replicas:
            return
        store = next(filter(None, map(world.find_api, world.hosts.values())), None)
        for replica in self.replicas:
            if store is not None and not store.has_alarm:
                self._place(world, store, replica)
            if self.find_host(world, replica) and not replica.is_broken:
                replica.starting_s = max(replica.starting_s - duration_s, 0)

    def _place(self, world: "World", store: Store, replica: Replica) -> None:
        if replica.node not in store.nodes:
            replica.container = None
            replica.is_given_up = False
            replica.node = self._choose_node(world, store, replica)
        if self.find_host(world, replica) or not world.is_ready(store, replica.node):
            return
        running = (host for host in world.hosts.values() if host.responds and KUBELET in host.running)
        host = next(host for host in running if host.running[KUBELET].node_name == replica.node)
        if replica.has_volume and replica.name not in store.volumes and not replica.acknowledged:
            store.volumes[replica.name] = replica.node
            host.volumes[replica.name] = replica.acknowledged = b"0"
        if not replica.has_volume or replica.name in host.volumes:
            replica.container = (host.name, host.boots)
            replica.starting_s = START_S

    def _choose_node(self, world: "World", store: Store, replica: Replica) -> str:
        """Prefers a worker without another replica."""
        taken = {other.node for other in self.replicas if other.application == replica.application}
        names = [name for name, node in store.nodes.items() if not node.cordoned_by and world.is_ready(store, name)]
        counts = Counter(other.node for other in self.replicas)
        names = [name for name in names if counts[name] < store.nodes[name].pods_max]
        if replica.acknowledged:
            names = [name for name in names if store.volumes.get(replica.name) == name]
        return min(names, key=lambda name: (name in taken, store.nodes[name].is_master), default="")

    def write_rows(self, world: "World") -> None:
        for replica in self.list_serving(world):
            host = self.find_host(world, replica)
            if replica.has_volume and host is not None:
                if host.volumes.get(replica.name) != replica.acknowledged:
                    self.lost_rows.append(f"{replica.name} has lost acknowledged rows")
                replica.acknowledged += b" %d" % (replica.acknowledged.count(b" ") + 1)
                host.volumes[replica.name] = replica.acknowledged

    # What commands and the user do

    def evict(self, world: "World", nodes: Collection[str], only: Collection[str] | None) -> Iterator[float]:
        """Yields the time that passes after each eviction. Raises EvictionRefused."""
        for replica in self.replicas:
            if replica.node in nodes and (only is None or f"default/{replica.name}" in only):
                if replica in self.list_serving(world) and self._count_allowed(world).get(replica.application) == 0:
                    raise EvictionRefused(f"default/{replica.name}: its disruption budget allows no eviction")
                replica.node = ""
                replica.container = None
                self.advance(world, 0)
                siblings = [other for other in self.replicas if other.application == replica.application]
                if replica.node and any(other.node in nodes for other in siblings):
                    yield DRAIN_WAIT_S

    def replace_lost_claims(self, store: Store) -> None:
        """Gives an empty volume to each replica whose volume is on a node that has left."""
        for replica in self.replicas:
            if replica.acknowledged and store.volumes.get(replica.name) not in store.nodes:
                store.volumes.pop(replica.name, None)
                replica.acknowledged = b""

    # What tests and the procedures see

    def _count_allowed(self, world: "World") -> dict[str, int]:
        down = Counter(replica.application for replica in self.replicas)
        down.subtract(replica.application for replica in self.list_serving(world))
        return {name: max(unavailable - down[name], 0) for name, unavailable in self.budgets.items()}

    def list_budgets(self, world: "World") -> tuple[Budget, ...]:
        allowed = self._count_allowed(world)
        return tuple(Budget("default", {"matchLabels": {"app": name}}, count) for name, count in allowed.items())

    def check_batch(self, world: "World", nodes: Collection[str]) -> Iterator[str]:
        """Yields the violations if the pods of these nodes ended together. One node alone is always allowed."""
        places = defaultdict(list)
        for replica in self.list_serving(world):
            places[replica.application].append(replica.node)
        allowed = self._count_allowed(world)
        for name, serving in places.items():
            taken = [node for node in serving if node in nodes]
            if len({*taken}) > 1 and len(taken) > min(len(serving) - 1, allowed.get(name, len(serving))):
                yield f"{', '.join(sorted({*taken}))} have the last replica of {name}, or more than its budget allows"

    def observe(self, world: "World") -> set[str]:
        """Returns the applications that serve, and whose replicas are not all on one node."""
        spread = set()
        for replica in (replica for replica in self.list_serving(world) if not replica.is_given_up):
            if any(other.application == replica.application and other.node != replica.node for other in self.replicas):
                spread.add(replica.application)
        return spread

    def check(self, world: "World", spread_before: Collection[str]) -> Iterator[str]:
        """Yields the violations since `observe`."""
        serving = {replica.application for replica in self.list_serving(world)}
        yield from (f"the last ready replica of {name} has stopped" for name in spread_before if name not in serving)
        yield from self.lost_rows
        self.lost_rows.clear()

    def build_objects(self, world: "World", store: Store) -> dict[str, list[Object]]:
        objects: dict[str, list[Object]] = {plural: [] for plural in CONTROLLERS}
        for name, count in Counter(replica.application for replica in self.replicas).items():
            metadata = {"name": name, "namespace": "default"}
            objects["statefulsets"].append({"metadata": metadata, "spec": {"replicas": count}})
        objects["nodes"] = [
            node.build_object(name)
            | {"status": _build_status(world.is_ready(store, name)) | {"allocatable": {"pods": str(node.pods_max)}}}
            for name, node in store.nodes.items()
        ]
        serving = {replica.name for replica in self.list_serving(world)}
        objects["pods"] = [_build_pod(replica, replica.name in serving) for replica in self.replicas]
        return objects


def _build_status(is_ready: bool) -> Object:
    return {"conditions": [{"type": "Ready", "status": str(is_ready)}]}


def _build_pod(replica: Replica, is_ready: bool) -> Object:
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": replica.application, "controller": True}
    volumes = [{"persistentVolumeClaim": {"claimName": replica.name}}] * replica.has_volume
    status = _build_status(is_ready)
    if not replica.node:
        status["conditions"].append({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"})
    if replica.container:
        status["containerStatuses"] = [{"containerID": f"{replica.name} {replica.container}"}]
    return {
        "metadata": {
            "name": replica.name,
            "namespace": "default",
            "ownerReferences": [owner],
            "labels": {"app": replica.application},
        },
        "spec": {"nodeName": replica.node, "volumes": volumes, "containers": []},
        "status": status,
    }
