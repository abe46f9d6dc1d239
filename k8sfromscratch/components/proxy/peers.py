"""Pings other nodes, and publishes those that do not answer. `decisions.suspicion` has the rules.

    suspects ──► this proxy's packet rules
             ├─► GET /suspects, for the DNS and Ingress pods of this node (`client.suspects`)
             └─► an annotation of this Node, for the agreement (`core.node_failures`)

Only the annotation needs the API, so traffic also avoids a dead node while the control plane is down.
"""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable, Sequence

import orjson
from prometheus_client import CollectorRegistry, Gauge

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.nodes import node_addresses
from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.api.registry import NODES
from k8sfromscratch.client import Client, Informer, TransportError
from k8sfromscratch.client.suspects import KNOWN, WAIT_S
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.listening import has_ipv6
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.supervision import run_supervised
from k8sfromscratch.components.proxy.decisions import echo
from k8sfromscratch.components.proxy.decisions.suspicion import Detector
from k8sfromscratch.core.network.families import get_version, read_addresses
from k8sfromscratch.core.network.service_endpoints import is_proxyable
from k8sfromscratch.core.node_failures import SUSPECTS
from k8sfromscratch.linux.broadcasts import PACKET_MAX_BYTES, PACKETS_PER_STEP_MAX

log = logging.getLogger(__name__)

REPORT_S = 3.0
"""The time limit of a report. Its connection may lead to the node that has failed."""
RETRY_S = 1.0
_PROTOCOLS = {4: (socket.AF_INET, socket.IPPROTO_ICMP), 6: (socket.AF_INET6, socket.IPPROTO_ICMPV6)}


def shrink_node(node: Object) -> Object:
    """Keeps the internal addresses. A node can report any text, and no ping may go to the link or to this machine."""
    addresses = read_addresses(node_addresses(node).get("InternalIP", ()))
    metadata = {key: node["metadata"].get(key) for key in ("name", "uid", "resourceVersion")}
    return {"metadata": metadata, "addresses": [*filter(is_proxyable, addresses)]}


class Peers:
    """`nodes` caches the results of `shrink_node`. `writer` has the kubelet's identity, so each node has one vote."""

    def __init__(
        self,
        name: str,
        nodes: Informer,
        writer: Client,
        env: Env,
        registry: CollectorRegistry,
        on_change: Callable[[frozenset[str]], None],
    ) -> None:
        self._name = name
        self._nodes = nodes
        self._writer = writer
        self._env = env
        self._on_change = on_change
        self._detector = Detector(name)
        self._names: dict[str, str] | None = None
        """The peers by their addresses, or None after a change."""
        self._receivers: dict[int, socket.socket] = {}
        self._silent: frozenset[str] = frozenset()
        self._suspects: frozenset[str] = frozenset()
        """The names and addresses of the silent nodes."""
        self._changed = asyncio.Event()
        """Set and replaced after each change of the suspects."""
        self._timer: asyncio.Timeout | None = None
        nodes.add_handler(self._on_node)
        gauge = Gauge("kubeproxy_suspected_nodes", "Nodes that do not answer this node's pings", registry=registry)
        gauge.set_function(lambda: len(self._silent))

    async def run(self) -> None:
        try:
            await run_supervised(self._env, "peers", self._ping, self._report)
        finally:
            self._changed.set()

    async def handle(self, request: Request) -> Response:
        """Answers when the suspects differ from those that the client knows, or after `WAIT_S`."""
        if self._suspects == frozenset(request.query.get(KNOWN, ())):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(WAIT_S):
                    await self._changed.wait()
        return Response(200, orjson.dumps(sorted(self._suspects)))

    def _on_node(self, old: Object | None, new: Object | None) -> None:
        if old is None or new is None or old["addresses"] != new["addresses"]:
            self._names = None

    async def _ping(self) -> None:
        await self._nodes.wait_synced()
        loop = asyncio.get_running_loop()
        with contextlib.ExitStack() as stack:
            versions = (4, 6) if has_ipv6() else (4,)
            self._receivers = {version: stack.enter_context(_open(version)) for version in versions}
            for receiver in self._receivers.values():
                loop.add_reader(receiver, self._receive)
                stack.callback(loop.remove_reader, receiver)
            while True:
                self._receive()
                self._send(self._detector.step(loop.time()))
                self._publish()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout_at(self._detector.next_s) as self._timer:
                        await loop.create_future()
                self._timer = None

    def _find_names(self) -> dict[str, str]:
        if self._names is None:
            nodes = (node for node in self._nodes.store.list() if node["addresses"] and key_of(node) != self._name)
            self._names = {node["addresses"][0]: key_of(node) for node in nodes}
            self._detector.set_peers({name: address for address, name in self._names.items()})
        return self._names

    def _receive(self) -> None:
        names = self._find_names()
        detector = self._detector
        due_s = detector.next_s
        for version, receiver in self._receivers.items():
            with contextlib.suppress(BlockingIOError):
                for _ in range(PACKETS_PER_STEP_MAX):
                    packet, (sender, *_) = receiver.recvfrom(PACKET_MAX_BYTES)
                    if sender not in names or (message := echo.parse(version, packet)) is None:
                        continue
                    if message.is_reply:
                        detector.record_answer(names[sender])
                    else:
                        hinted = (names[address] for address in message.hints if address in names)
                        detector.record_hints(hinted, asyncio.get_running_loop().time())
        if detector.next_s < due_s and self._timer is not None and not self._timer.expired():
            self._timer.reschedule(detector.next_s)

    def _send(self, names: Sequence[str]) -> None:
        """Each step has new sockets. Packets to a dead neighbor wait in a socket's buffer, and would block all others."""
        addresses = self._detector.addresses
        hints = [addresses[name] for name in self._detector.witnessed]
        for version in self._receivers:
            if targets := [addresses[name] for name in names if get_version(addresses[name]) == version]:
                request = echo.build_request(version, hints)
                with _open(version) as sender:
                    for address in targets:
                        with contextlib.suppress(OSError):  # without a route, the ping has no answer either
                            sender.sendto(request, (address, 0))

    def _publish(self) -> None:
        if (silent := self._detector.suspects) == self._silent:
            return
        for name in sorted(silent - self._silent):
            log.warning("%s does not answer pings: Services use its endpoints only if they have no others", name)
        for name in sorted(self._silent - silent):
            log.info("%s is no longer suspected", name)
        addresses = (address for name in silent for address in (self._nodes.store.get(name) or {}).get("addresses", ()))
        self._silent = silent
        self._suspects = silent.union(addresses)
        self._on_change(self._suspects)
        self._changed.set()
        self._changed = asyncio.Event()

    async def _report(self) -> None:
        """The first report removes that of the previous process."""
        reported = None
        while True:
            if (witnessed := ",".join(sorted(self._detector.witnessed))) == reported:
                await self._changed.wait()
                continue
            try:
                async with asyncio.timeout(REPORT_S):
                    patch = {"metadata": {"annotations": {SUSPECTS: witnessed or None}}}
                    await self._writer.patch(NODES, self._name, patch)
                reported = witnessed
            except (ApiError, TransportError, TimeoutError) as error:
                log.warning("cannot report the suspected nodes: %s", str(error) or "no response")
                reported = None
                await asyncio.sleep(RETRY_S)


def _open(version: int) -> socket.socket:
    family, protocol = _PROTOCOLS[version]
    opened = socket.socket(family, socket.SOCK_RAW, protocol)
    opened.setblocking(False)
    return opened
