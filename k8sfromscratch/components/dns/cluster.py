"""Reads Services, EndpointSlices and namespaces for the DNS zones, and reports each change."""

from collections.abc import Callable, Iterator
from typing import Any

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.registry import ENDPOINT_SLICES, NAMESPACES, PODS, SERVICES
from k8sfromscratch.client import Informer, Informers
from k8sfromscratch.client.suspects import Suspects
from k8sfromscratch.components.dns.decisions.zone import ClusterObjects, list_cluster_ips
from k8sfromscratch.core.network.service_endpoints import find_service_keys


class ClusterCaches:
    """Keeps the objects that DNS answers need."""

    def __init__(self, informers: Informers, on_change: Callable[[], None], node_ip: str = "") -> None:
        """Calls `on_change` after each change that can change an answer."""
        self._informers, self._on_change = informers, on_change
        services = informers.get(SERVICES, indexers={"ip": list_cluster_ips})
        slices = informers.get(ENDPOINT_SLICES, indexers={"service": find_service_keys, "address": _addresses})
        namespaces = informers.get(NAMESPACES)
        self._required = [services, slices, namespaces]
        for informer in self._required:
            informer.add_handler(self._notify)
        self._pods: Informer | None = None
        self.suspects = Suspects(node_ip, on_change)
        self.objects = ClusterObjects(
            service=lambda namespace, name: services.store.get(f"{namespace}/{name}"),
            slices=lambda namespace, name: slices.store.by_index("service", f"{namespace}/{name}"),
            namespace=namespaces.store.get,
            services_of_address=lambda address: services.store.by_index("ip", address),
            slices_of_address=lambda address: slices.store.by_index("address", address),
            pods_of_address=lambda address: self._pods.store.by_index("address", address) if self._pods else (),
            suspects=lambda: self.suspects.found,
        )

    async def wait_synced(self, *, has_pods: bool) -> None:
        """Returns when the caches are filled. `pods verified` also needs the pods, which cost memory in large clusters."""
        if has_pods and self._pods is None:
            self._pods = self._informers.get(PODS, indexers={"address": _pod_addresses}, transform=_without_details)
            self._pods.add_handler(self._notify)
            self._required.append(self._pods)
        for informer in self._required:
            await informer.wait_synced()

    def _notify(self, old: Object | None, new: Object | None) -> None:
        self._on_change()


def _addresses(item: dict[str, Any]) -> Iterator[str]:
    return (address for endpoint in item.get("endpoints") or () for address in endpoint.get("addresses") or ())


def _pod_addresses(pod: dict[str, Any]) -> Iterator[str]:
    return (address["ip"] for address in pod["status"].get("podIPs") or () if address.get("ip"))


def _without_details(pod: Object) -> Object:
    metadata = {key: pod["metadata"].get(key) for key in ("namespace", "name", "uid", "resourceVersion")}
    return {"metadata": metadata, "status": {"podIPs": status_of(pod).get("podIPs")}}
