"""Sends requests to a server, and notes what each has returned and changed.

The player reads the changes from etcd, and undoes them there. Each request thus meets the same objects on each server.
A watch stays open for a second, and also receives the events of the following requests. Every second request uses
HTTP/2 if the server has it.
"""

import asyncio
import re
from collections.abc import Awaitable, Iterable
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlencode

import aiohttp
import httpcore

from k8sfromscratch.core.protocols.etcd.types import DeleteOp, PutOp, RangeOp, prefix_end
from k8sfromscratch.storage.interface import Storage
from k8sfromscratch.storage.remote import RemoteStorage
from tests.support.rights.connections import WITHIN_S, Connections
from tests.support.rights.requests import LISTS, Attempt
from tests.support.rights.servers import Server
from tests.support.rights.world import Place, find_marks, list_objects

_ROOT = b"/registry/"
_BY_SERVER = re.compile(
    rb"/registry/(masterleases|ranges|ipaddresses|servicecidrs|flowschemas|api[a-z]+\.k8s\.io|peerserverleases)/"
    rb"|.*/(kube-system/(extension-|kube-)?apiserver-|default/kubernetes)"
)
"""The keys that an apiserver changes without a request."""
_ROUND = 2000
"""The number of requests after which versions and tokens are renewed, before they expire."""
_ADMIN = {"Authorization": "Bearer admin-token"}


@dataclass(slots=True)
class Outcome:
    attempt: Attempt
    status: int
    protocol: bytes
    error: str = ""
    seen: set[Place] = field(default_factory=set)
    changed: set[Place] = field(default_factory=set)


async def play(
    server: Server, attempts: Iterable[Attempt], *, settle_s: float = 0.0, has_http2: bool = True
) -> list[Outcome]:
    """`settle_s` is the time in which upstream's authorizers and plugins learn of a restored object."""
    storage = RemoteStorage([server.etcd_url])
    try:
        connector = aiohttp.TCPConnector(ssl=False, limit=0)
        async with (
            aiohttp.ClientSession(
                connector=connector, timeout=aiohttp.ClientTimeout(total=None, sock_read=WITHIN_S)
            ) as session,
            aclosing(Connections(server.url, is_http2=False)) as http1,
            aclosing(Connections(server.url, is_http2=has_http2)) as http2,
            asyncio.TaskGroup() as watches,
        ):
            player, outcomes = _Player(server, session, storage, settle_s), []
            await player.create_world()
            for index, attempt in enumerate(attempts):
                if index % _ROUND == 0:
                    await player.renew_values()
                outcomes.append(await player.send(attempt, http2 if attempt.number % 2 else http1, watches))
        return outcomes
    finally:
        await storage.close()


class _Player:
    def __init__(self, server: Server, session: aiohttp.ClientSession, storage: Storage, settle_s: float) -> None:
        self._server, self._session, self._storage, self._settle_s = server, session, storage, settle_s
        self._stored: dict[bytes, bytes] = {}
        self._revision = 0
        """Up to this revision, all changes are undone."""
        self._values: dict[str, str] = {}

    async def create_world(self) -> None:
        await self._administer("GET", "/readyz")
        for resource, obj in list_objects():
            await self._administer("POST", resource.path(obj["metadata"].get("namespace")), obj)
        found = await self._storage.range(RangeOp(key=_ROOT, range_end=prefix_end(_ROOT)))
        self._stored = {kv.key: kv.value for kv in found.kvs if not _BY_SERVER.match(kv.key)}
        self._revision = found.revision

    async def renew_values(self) -> None:
        """Also writes the objects again, so that all of them have events after `$VERSION`."""
        self._values["$VERSION"] = str(self._revision)
        await self._restore([key for key in self._stored if key.endswith((b"/one", b"/two", b"--x"))])
        for path in LISTS:
            self._values[f"$TOKEN:{path}"] = (await self._administer("GET", f"{path}?limit=1"))["metadata"]["continue"]
        await asyncio.sleep(20 * self._settle_s)

    async def send(self, attempt: Attempt, connections: Connections, watches: asyncio.TaskGroup) -> Outcome:
        query = urlencode([(name, self._values.get(value, value)) for name, value in attempt.query])
        headers = {**attempt.headers, "Audit-Id": str(attempt.number)}
        response, body = await connections.send(attempt.method, f"{attempt.path}?{query}", headers, attempt.body)
        outcome = Outcome(attempt, response.status, response.extensions["http_version"])
        if any(name.lower() == b"content-length" for name, _ in response.headers):
            await _read_answer(response, body, outcome)
        else:
            watches.create_task(_read_answer(response, body, outcome))
        if keys := await self._find_changes():
            outcome.changed = set(map(_locate, keys))
            await self._restore(keys)
        return outcome

    async def _find_changes(self) -> list[bytes]:
        revision = (await self._storage.range(RangeOp(key=_ROOT, count_only=True))).revision
        if revision == self._revision:
            return []
        found = await self._storage.range(RangeOp(key=_ROOT, range_end=prefix_end(_ROOT), keys_only=True))
        written = [kv.key for kv in found.kvs if kv.mod_revision > self._revision and not _BY_SERVER.match(kv.key)]
        self._revision = found.revision
        return [*written, *self._stored.keys() - {kv.key for kv in found.kvs}]

    async def _restore(self, keys: list[bytes]) -> None:
        for key in keys:
            write = PutOp(key, self._stored[key]) if key in self._stored else DeleteOp(key)
            self._revision = (await self._storage.txn([], [write])).revision
        await self._administer("GET", "/api/v1/namespaces/default")  # ours answers when all its caches are current
        await asyncio.sleep(self._settle_s)

    async def _administer(self, method: str, path: str, body: object = None) -> Any:
        """Repeats a request until the server has started, and serves the resource. Returns the answer if it is JSON."""
        end_s, answer = asyncio.get_running_loop().time() + WITHIN_S, ""
        while self._server.process.poll() is None and asyncio.get_running_loop().time() < end_s:
            with suppress(aiohttp.ClientConnectionError):
                async with self._session.request(
                    method, self._server.url + path, json=body, headers=_ADMIN
                ) as response:
                    answer = await response.text()
                    if response.ok:
                        return await response.json() if answer.startswith("{") else None
                    if response.status in (400, 409, 422):
                        break
            await asyncio.sleep(0.1)
        raise AssertionError(f"{method} {path} failed: {answer}\n{(self._server.logs / 'output').read_text()[-2000:]}")


async def _read_answer(response: httpcore.Response, reading: Awaitable[bytes], outcome: Outcome) -> None:
    body = await reading
    outcome.seen = find_marks(body + b"".join(value for _, value in response.headers))
    outcome.error = "" if response.status < 400 else body[:400].decode(errors="replace")


def _locate(key: bytes) -> Place:
    path = key.removeprefix(_ROOT).decode().removeprefix("example.com/")
    resource, _, rest = path.replace("services/specs/", "services/").replace("minions/", "nodes/").partition("/")
    return Place(resource, *rest.rpartition("/")[::2])
