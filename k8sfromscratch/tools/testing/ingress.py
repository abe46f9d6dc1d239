"""Sends an HTTP request to an Ingress, whose host name needs no DNS record.

    URL ─► the Ingress with its host ─┬─► the address in its status
                                      └─► a port forward to a pod of our controller, if this host reaches no such address

Each attempt has a new connection and reads the address again, because it can move to another machine.
"""

import asyncio
import json
import random
import ssl
from collections.abc import AsyncIterator, Collection, Iterable, Mapping
from contextlib import asynccontextmanager, nullcontext, suppress
from dataclasses import dataclass
from typing import Any

import aiohttp
from multidict import CIMultiDict
from yarl import URL

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.client import TransportError
from k8sfromscratch.embedded.python_api.errors import NotInTime
from k8sfromscratch.tools.develop.port_forward import PortForward
from k8sfromscratch.tools.testing.remote import RETRY_S, UNAVAILABLE, RemoteCluster

CONTROLLER_NAMESPACE = "kube-system"
CONTROLLER_PODS = "app.kubernetes.io/name=ingress-nginx"
CONNECT_S = 3
"""After this time, the address may belong to another machine."""
CHUNK_BYTES = 1 << 16
REPEATABLE = ("GET", "HEAD", "OPTIONS")
EXCERPT_CHARS = 300


@dataclass(frozen=True)
class Response:
    """The answer of an Ingress, with `status`, `headers`, `body` and `text`. Names of headers can have any case."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode(errors="replace")

    def json(self) -> Any:
        """Returns the parsed body."""
        return json.loads(self.body)


@dataclass(frozen=True)
class Request:
    url: URL
    method: str
    headers: Mapping[str, str]
    body: bytes | str | None
    tls: ssl.SSLContext


@dataclass(frozen=True)
class Route:
    """How this host reaches the Ingresses of a cluster."""

    reaches_addresses: bool
    assigns_addresses: bool
    """Whether each Ingress gets an address from the cluster's own load balancer."""
    avoided_nodes: Collection[str]


class _NotSent(Exception):
    """The request has not left this host."""


async def call(
    cluster: RemoteCluster, route: Route, request: Request, status: int | None, timeout_s: float
) -> Response:
    """Returns the first response with this status. Raises NotInTime, and AssertionError if the request cannot be repeated."""
    problem = "no response"
    with suppress(TimeoutError):
        async with asyncio.timeout(timeout_s):
            while True:
                is_sent = True
                try:
                    response = await _attempt(cluster, route, request)
                except (_NotSent, aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError, *UNAVAILABLE) as error:
                    problem = str(error) or "the connection has timed out"
                    is_sent = False
                except aiohttp.ClientError as error:
                    problem = str(error)
                else:
                    if status in (None, response.status):
                        return response
                    problem = f"the status is {response.status}, not {status}: {response.text[:EXCERPT_CHARS]}"
                if is_sent and request.method not in REPEATABLE:
                    raise AssertionError(f"{request.method} {request.url.with_user(None)}: {problem}")
                await asyncio.sleep(RETRY_S * cluster.timeout_factor)
    raise NotInTime(f"{request.method} {request.url.with_user(None)} fails after {timeout_s:g} s: {problem}")


async def _attempt(cluster: RemoteCluster, route: Route, request: Request) -> Response:
    url = request.url
    host = str(url.raw_host)
    port = url.port or 0
    ingresses = select_ingresses(await cluster.list("ingresses.networking.k8s.io", namespace=None), host)
    if not ingresses:
        raise _NotSent(f"no Ingress has the host {host}")
    address = next(filter(None, map(_read_address, ingresses)), "")
    if route.reaches_addresses and route.assigns_addresses and not address:
        raise _NotSent(f"the Ingress {ingresses[0]['metadata']['name']} has no address: see its events")
    way = nullcontext((address, port)) if route.reaches_addresses and address else _forwarding(cluster, route, port)
    headers = CIMultiDict(request.headers)
    headers.setdefault("Host", str(url.host_port_subcomponent))
    limits = aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_S * cluster.timeout_factor)
    async with (
        way as (target, target_port),
        aiohttp.ClientSession(timeout=limits) as session,
        session.request(
            request.method,
            url.with_host(target).with_port(target_port),
            headers=headers,
            data=request.body,
            allow_redirects=False,
            ssl=request.tls,
            server_hostname=host if url.scheme == "https" else None,
        ) as response,
    ):
        return Response(response.status, response.headers, await response.read())


def select_ingresses(ingresses: Iterable[Object], host: str) -> list[Object]:
    """Returns those with this host, or else with its wildcard, or else those for all hosts."""
    hosts = [(ingress, _list_hosts(ingress)) for ingress in ingresses]
    for wanted in (host, f"*.{host.partition('.')[2]}", ""):
        if found := [ingress for ingress, names in hosts if wanted in names]:
            return found
    return []


def _list_hosts(ingress: Object) -> list[str]:
    spec = spec_of(ingress)
    return [rule.get("host") or "" for rule in spec.get("rules") or ()] + ([""] if spec.get("defaultBackend") else [])


def _read_address(ingress: Object) -> str:
    entries = (status_of(ingress).get("loadBalancer") or {}).get("ingress") or [{}]
    return str(entries[0].get("ip") or entries[0].get("hostname") or "")


@asynccontextmanager
async def _forwarding(cluster: RemoteCluster, route: Route, port: int) -> AsyncIterator[tuple[str, int]]:
    """Yields a loopback address with a port, whose first connection leads to a pod of the controller."""
    pods = [
        pod["metadata"]["name"]
        for pod in await cluster.list("pods", namespace=CONTROLLER_NAMESPACE, selector=CONTROLLER_PODS)
        if is_condition_true(pod, "Ready")
        and not is_deleting(pod)
        and pod["spec"]["nodeName"] not in route.avoided_nodes
    ]
    if not pods:
        raise _NotSent("this host reaches no address of the Ingress, and the add-on `ingress` has no ready pod")
    try:
        async with asyncio.timeout(CONNECT_S * cluster.timeout_factor):
            forward = await PortForward.open(cluster.transport, CONTROLLER_NAMESPACE, random.choice(pods), port)
    except (OSError, TransportError) as error:
        raise _NotSent(f"the port forward to the Ingress controller has failed: {error!r}") from error
    accepted: asyncio.Queue[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = asyncio.Queue()
    relay = asyncio.create_task(_relay(accepted, forward))
    try:
        server = await asyncio.start_server(lambda *ends: accepted.put_nowait(ends), "127.0.0.1", 0)
        try:
            yield server.sockets[0].getsockname()
        finally:
            server.close()
    finally:
        relay.cancel()
        await asyncio.wait([relay])
        await forward.close()


async def _relay(
    accepted: asyncio.Queue[tuple[asyncio.StreamReader, asyncio.StreamWriter]], forward: PortForward
) -> None:
    """Copies both directions until the pod ends its own. The client sees any error as a closed connection."""
    reader, writer = await accepted.get()

    async def send() -> None:
        with suppress(OSError):
            while chunk := await reader.read(CHUNK_BYTES):
                await forward.write(chunk)

    sending = asyncio.create_task(send())
    try:
        with suppress(OSError):
            while chunk := await forward.read():
                writer.write(chunk)
                await writer.drain()
    finally:
        writer.close()
        sending.cancel()
        await asyncio.wait([sending])
