"""The devices of a node, and which container has which of them.

Device plugins report their devices by resource, for example `example.com/gpu`. A container gets as many as its limit
requests. Devices of an ended init container are available to the next containers of its pod. The plugin's answer to an
allocation contains what the runtime must add to the container. It is kept as bytes, so that a restarted kubelet can
start the container again without the plugin.
"""

from collections.abc import Collection, Mapping, Set

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import amounts_of
from k8sfromscratch.api.quantity import parse_bytes
from k8sfromscratch.common.records import record


class DevicesUnavailable(Exception):
    """The node cannot allocate the devices. The text is that of upstream's kubelet."""


@record
class Device:
    """`numa_nodes` are the numbers of the memory nodes that are close to the device."""

    id: str
    is_healthy: bool
    numa_nodes: tuple[int, ...] = ()


@record
class DeviceCount:
    """The number of devices in the node's capacity, and of the healthy ones in its allocatable resources."""

    capacity: int
    allocatable: int


@record
class Owner:
    """A container and one of its resources."""

    pod_uid: str
    container: str
    resource: str


@record
class Allocation:
    """The devices of an owner with their NUMA nodes, and the plugin's encoded answer (ContainerAllocateResponse)."""

    devices: Mapping[str, tuple[int, ...]]
    answer: bytes


@record
class Choice:
    """The devices from which `size` must be selected.

    `reused` are selected in any case: earlier containers of the pod had them, or they are in the right NUMA nodes.
    """

    reused: tuple[str, ...]
    free: frozenset[str]
    size: int

    def select(self, preferred: Collection[str] = ()) -> tuple[str, ...]:
        """Returns the devices: first the reused ones, then those that the plugin prefers, then any others."""
        order = [*self.reused, *(name for name in preferred if name in self.free), *sorted(self.free)]
        return tuple(dict.fromkeys(order))[: self.size]


class DeviceTable:
    """Devices by resource, and allocations by owner."""

    def __init__(self) -> None:
        self._devices: dict[str, dict[str, Device]] = {}
        self.allocations: dict[Owner, Allocation] = {}

    # Devices

    def set_devices(self, resource: str, devices: Collection[Device]) -> None:
        self._devices[resource] = {device.id: device for device in devices}

    def set_unhealthy(self, resource: str) -> None:
        """Marks all devices of a resource, because their plugin does not respond."""
        self.set_devices(resource, [Device(d.id, False, d.numa_nodes) for d in self.devices(resource)])

    def devices(self, resource: str) -> Collection[Device]:
        return self._devices.get(resource, {}).values()

    def healthy(self) -> dict[str, list[Device]]:
        """Returns the healthy devices of each resource."""
        return {resource: [d for d in known.values() if d.is_healthy] for resource, known in self._devices.items()}

    def counts(self) -> dict[str, DeviceCount]:
        return {name: DeviceCount(len(self._devices[name]), len(healthy)) for name, healthy in self.healthy().items()}

    # Allocations

    def choose(self, owner: Owner, size: int, reusable: Set[str], nodes: Set[int] | None = None) -> Choice | None:
        """Returns the devices for a container, or None if it has them already.

        Devices near `nodes` come first. Raises DevicesUnavailable.
        """
        known = self.allocations.get(owner)
        if known is not None:
            if len(known.devices) != size:
                raise DevicesUnavailable(
                    f'pod "{owner.pod_uid}" container "{owner.container}" changed request for resource'
                    f' "{owner.resource}" from {len(known.devices)} to {size}'
                )
            return None
        healthy = {device.id for device in self.devices(owner.resource) if device.is_healthy}
        if not healthy:
            raise DevicesUnavailable(f"no healthy devices present; cannot allocate unhealthy devices {owner.resource}")
        reused = tuple(sorted(reusable & healthy))[:size]
        free, missing = frozenset(healthy - self._used(owner.resource)), size - len(reused)
        if len(free) < missing:
            raise DevicesUnavailable(
                f"requested number of devices unavailable for {owner.resource}. Requested: {missing}, Available:"
                f" {len(free)}"
            )
        near = {d.id for d in self.devices(owner.resource) if (nodes or set()) & {*d.numa_nodes}} & free
        if missing < len(near):
            return Choice(reused, frozenset(near), size)
        return Choice((*reused, *sorted(near)), free - near, size)

    def find_reusable(self, pod: Object, container: Object, resource: str) -> set[str]:
        """Returns the devices of the pod's init containers that end before this container starts."""
        reusable: set[str] = set()
        for other in [*spec.init_containers(pod), *spec.regular_containers(pod)]:
            if other["name"] == container["name"]:
                break
            allocation = self.allocations.get(Owner(pod["metadata"]["uid"], other["name"], resource))
            used = set(allocation.devices) if allocation is not None else set()
            reusable = reusable | used if spec.is_run_once(pod, other) else reusable - used
        return reusable

    def find_free(self, resource: str) -> set[str]:
        """Returns the healthy devices that no container has."""
        return {device.id for device in self.devices(resource) if device.is_healthy} - self._used(resource)

    def allocate(self, owner: Owner, names: Collection[str], answer: bytes) -> None:
        nodes = {device.id: device.numa_nodes for device in self.devices(owner.resource)}
        self.allocations[owner] = Allocation({name: nodes.get(name, ()) for name in names}, answer)

    def of_container(self, pod_uid: str, container: str) -> dict[str, Allocation]:
        """Returns the allocations of a container by resource."""
        return {
            owner.resource: allocation
            for owner, allocation in self.allocations.items()
            if (owner.pod_uid, owner.container) == (pod_uid, container)
        }

    def release(self, pod_uids: Set[str]) -> None:
        """Makes the devices of these pods available to others."""
        self.allocations = {owner: a for owner, a in self.allocations.items() if owner.pod_uid not in pod_uids}

    def _used(self, resource: str) -> set[str]:
        return {name for owner, a in self.allocations.items() if owner.resource == resource for name in a.devices}


def list_claimed_resources(pod: Object) -> set[str]:
    """Returns the extended resources that the pod gets from a DRA driver. A node may still list them for a former plugin."""
    status = status_of(pod).get("extendedResourceClaimStatus") or {}
    return {mapping["resourceName"] for mapping in status.get("requestMappings") or ()}


def requested_devices(pod: Object, container: Object, resources: Collection[str]) -> dict[str, int]:
    """Returns how many devices of these resources the container needs of plugins. Requests and limits are always equal."""
    limits, claimed = amounts_of(container, "limits"), list_claimed_resources(pod)
    amounts = {name: parse_bytes(str(limits[name])) for name in resources if name in limits and name not in claimed}
    return {name: amount for name, amount in amounts.items() if amount}
