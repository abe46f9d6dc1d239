"""Hints for the devices of device plugins: the NUMA nodes with enough free devices."""

from collections.abc import Sequence

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.containers.device_allocations import DeviceTable, requested_devices
from k8sfromscratch.core.node_resources.hints import Hint, Hints, Nodes, build_hints, sum_requests


def list_device_hints(table: DeviceTable, pod: Object, containers: Sequence[Object], nodes: Nodes) -> Hints:
    """Returns the hints for the devices that these containers need at the same time.

    `nodes` are those of the machine. The nodes do not matter for devices whose plugin reports none.
    """
    requests = sum_requests(pod, containers, lambda container: requested_devices(pod, container, table.counts()))
    return {name: _list_hints(table, pod, containers[0], name, size, nodes) for name, size in requests.items()}


def _list_hints(
    table: DeviceTable, pod: Object, first: Object, resource: str, size: int, nodes: Nodes
) -> list[Hint] | None:
    close = {device.id: frozenset(device.numa_nodes) for device in table.devices(resource)}
    if not any(close.values()):
        return None
    free, reusable = table.find_free(resource), table.find_reusable(pod, first, resource)
    reusable_nodes = [
        close[device.id] for device in table.devices(resource) if device.id in reusable and device.is_healthy
    ]
    return build_hints(nodes, close.values(), [close[device] for device in free], reusable_nodes, size)
