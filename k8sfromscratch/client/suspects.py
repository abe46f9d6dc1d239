"""Follows the nodes that the kube-proxy of this machine suspects, for pods that select endpoints themselves.

The proxy holds each request until its answer changes. This works without the API.
"""

import asyncio
import logging
from collections.abc import Callable

import orjson

from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.core.network.families import format_host

log = logging.getLogger(__name__)

PORT = 10256
PATH = "/suspects"
KNOWN = "known"
WAIT_S = 300.0
RETRY_S = 2.0
"""The pause after a failure, such as a restart of the proxy."""


class Suspects:
    def __init__(self, node_address: str, on_change: Callable[[], None], port: int = PORT) -> None:
        self._url = f"http://{format_host(node_address, port)}"
        self._on_change = on_change
        self.found: frozenset[str] = frozenset()
        """The names and addresses of the nodes. It is empty while the proxy does not answer."""

    async def run(self) -> None:
        """Never returns."""
        transport = HttpsTransport(self._url)
        reported = False
        try:
            while True:
                try:
                    await self._ask(transport)
                    reported = False
                except TransportError as error:
                    if not reported:
                        log.warning("endpoints on silent nodes are not avoided until kube-proxy answers: %s", error)
                    reported = True
                    self._set(frozenset())
                    await asyncio.sleep(RETRY_S)
        finally:
            await transport.close()

    async def _ask(self, transport: HttpsTransport) -> None:
        query = [(KNOWN, name) for name in self.found]
        reply = await transport.request("GET", PATH, query=query, timeout_s=2 * WAIT_S)
        if reply.status == 200:
            self._set(frozenset(orjson.loads(reply.body)))
        else:  # this proxy pings no nodes
            self._set(frozenset())
            await asyncio.sleep(WAIT_S / 10)

    def _set(self, found: frozenset[str]) -> None:
        if found != self.found:
            self.found = found
            self._on_change()
