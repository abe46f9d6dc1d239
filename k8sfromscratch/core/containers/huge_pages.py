"""Huge pages as a resource: `hugepages-2Mi` and `hugepages-1Gi` in nodes and containers, and in emptyDir volumes.

An administrator reserves them (`vm.nr_hugepages`). The kernel cannot use them for anything else, so they do not count as
the node's memory.
"""

from collections.abc import Collection, Mapping

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import amounts_of
from k8sfromscratch.api.quantity import format_quantity, parse_bytes
from k8sfromscratch.core.containers.environment import ConfigError

PREFIX, MEDIUM = "hugepages-", "HugePages"
_UNITS = ("B", "KB", "MB", "GB")


def name_resource(page_bytes: int) -> str:
    """Returns `hugepages-2Mi` for pages of 2 MiB."""
    return f"{PREFIX}{format_quantity(page_bytes, 'BinarySI')}"


def find_limits(container: Object, page_sizes: Collection[int]) -> dict[str, int]:
    """Returns the limit in bytes for each size, named as in cgroups: `2MB`.

    `page_sizes` are those of the node, in bytes. A container that requests none cannot use any.
    """
    limits: Mapping[str, object] = amounts_of(container, "limits")
    return {_name_size(size): parse_bytes(str(limits.get(name_resource(size), "0"))) for size in page_sizes}


def find_page_bytes(pod: Object, volume: Object) -> int:
    """Returns the size of the pages of an emptyDir volume with the medium `HugePages` or `HugePages-2Mi`.

    Raises ConfigError if the pod does not request such pages, or if it requests several sizes and the medium has none.
    """
    requested = {
        parse_bytes(name.removeprefix(PREFIX))
        for container in spec.all_containers(pod)
        for name in amounts_of(container, "limits")
        if name.startswith(PREFIX)
    }
    medium = volume["emptyDir"]["medium"]
    if medium != MEDIUM:
        size = parse_bytes(medium.removeprefix(f"{MEDIUM}-"))
        if size in requested:
            return size
    elif len(requested) == 1:
        return requested.pop()
    reason = "requests several sizes of huge pages" if medium == MEDIUM and requested else "does not request huge pages"
    raise ConfigError(f"volume {volume['name']!r}: medium {medium!r}, but the pod {reason}")


def _name_size(page_bytes: int) -> str:
    unit = 0
    while page_bytes >= 1024:
        page_bytes, unit = page_bytes // 1024, unit + 1
    return f"{page_bytes}{_UNITS[unit]}"
