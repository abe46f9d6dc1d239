"""Handlers of the ports of an embedded cluster.

The ports are open before the apiserver exists, because the apiserver needs their numbers.
"""

from collections.abc import Container

from k8sfromscratch.api.errors import ServiceUnavailable
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade
from k8sfromscratch.core.identity.access import LOOPBACK


class ApiPort:
    """The port of the apiserver. It responds with 503 until the apiserver exists."""

    def __init__(self) -> None:
        self.handler: Handler | None = None

    async def handle(self, request: Request) -> Response | Upgrade:
        if self.handler is None:
            raise ServiceUnavailable("the apiserver is starting", retry_after_s=1)
        return await self.handler(request)


class KubeletPort:
    """The port of all simulated kubelets. Their code is imported with the first request."""

    def __init__(self, env: Env, apiserver_certificate: bytes, disconnected: Container[str] = ()) -> None:
        self._env, self._apiserver_certificate, self._disconnected = env, apiserver_certificate, disconnected
        self.handler: Handler | None = None

    async def handle(self, request: Request) -> Response | Upgrade:
        from k8sfromscratch.components.kubelet.simulated.http_api import SimulatedKubelet

        kubelet = SimulatedKubelet(self._client, self._env, self._apiserver_certificate, self._disconnected)
        return await kubelet.handle(request)

    async def answer_metrics(self, request: Request) -> Response:
        """Answers a request to the API metrics.k8s.io with the simulated usage of nodes and pods."""
        from k8sfromscratch.components.apiserver.nodes.metrics_api import MetricsApi
        from k8sfromscratch.components.kubelet.simulated.usage import SimulatedUsage

        client = self._client
        return await MetricsApi(client, SimulatedUsage(client, self._env).read).handle(request)

    @property
    def _client(self) -> Client:
        if self.handler is None:
            raise ServiceUnavailable("the apiserver is starting", retry_after_s=1)
        return Client(DirectTransport(self.handler, LOOPBACK), user_agent="kubelet")
