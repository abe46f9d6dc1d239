"""Finds the address of a Service for connections of the apiserver to webhooks and extension apiservers.

    cluster IP (default)                         kube-proxy on this machine selects the endpoint
    endpoint (--enable-aggregator-routing)       a ready address of the Service's slices. Works without kube-proxy.
    ExternalName                                 the external name
    endpoint, with simulated nodes (`kfs up`)    there is no kube-proxy. Simulated pods are never used.

Source: kube-aggregator/pkg/apiserver/resolvers.go, apiserver/pkg/util/proxy.
"""

import random
from ipaddress import IPv4Network

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import SERVICES
from k8sfromscratch.core.network.service_endpoints import addresses, is_proxyable, is_simulated
from k8sfromscratch.core.view import View


class Unresolved(Exception):
    """The Service has no usable address. The message contains the reason."""


class ServiceResolver:
    def __init__(
        self,
        view: View,
        rng: random.Random,
        *,
        by_endpoint: bool = False,
        simulated_pods: IPv4Network | None = None,
    ) -> None:
        """`simulated_pods` is the address range of simulated nodes' pods."""
        self._view, self._rng, self._simulated_pods = view, rng, simulated_pods
        self._by_endpoint = by_endpoint or simulated_pods is not None

    def check(self, host: str) -> None:
        """Raises Unresolved if the host of a URL is the IP address of a simulated pod."""
        if is_simulated(host, self._simulated_pods):
            raise Unresolved(f"{host} is the address of a simulated pod, which accepts no connections")

    def resolve(self, namespace: str, name: str, port: int) -> tuple[str, int]:
        """Returns (host, port). Raises Unresolved."""
        service = self._view.get(SERVICES, name, namespace)
        if service is None:
            raise Unresolved(f'service "{name}" not found')
        spec = service["spec"]
        if spec.get("type") == "ExternalName":
            return spec.get("externalName", ""), port
        service_port = next((p for p in spec.get("ports") or () if p["port"] == port), None)
        if service_port is None:
            raise Unresolved(f'no service port {port} found for service "{name}"')
        if self._by_endpoint:
            ready = self._list_ready(namespace, name, service_port)
            if not ready:
                raise Unresolved(f'no endpoints available for service "{name}"')
            real = [address for address in ready if not is_simulated(address[0], self._simulated_pods)]
            if not real:
                raise Unresolved(f'the pods of service "{name}" are simulated and accept no connections')
            return self._rng.choice(real)
        address = spec.get("clusterIP") or ""
        if address in ("", "None"):
            raise Unresolved(f'cannot route to service with ClusterIP "{address}"')
        return address, port

    def has_only_simulated_pods(self, namespace: str, name: str, port: int) -> bool:
        """Returns whether the Service has ready pods at this port, and all of them are simulated."""
        service = None if self._simulated_pods is None else self._view.get(SERVICES, name, namespace)
        service_port = (
            next((p for p in service["spec"].get("ports") or () if p["port"] == port), None) if service else None
        )
        ready = self._list_ready(namespace, name, service_port) if service_port else []
        return bool(ready) and all(is_simulated(host, self._simulated_pods) for host, _ in ready)

    def _list_ready(self, namespace: str, name: str, service_port: Object) -> list[tuple[str, int]]:
        found = addresses(self._view, namespace, name, service_port.get("name") or "")
        return [address for address in found if is_proxyable(address[0])]
