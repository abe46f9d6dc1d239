"""A large response is encoded while its client reads, keeps no old objects, and cannot wait for its client without end.

The parts of these tests have 20 KB. `tests.runners.response_memory` measures the memory of a real process.
"""

import asyncio
import gc
import gzip
import tracemalloc
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlencode

import orjson
import pytest

from k8sfromscratch.api.encoding import json_indent
from k8sfromscratch.api.encoding.protobuf_encode import encode
from k8sfromscratch.api.encoding.yaml_text import to_yaml
from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.api.schema.null_fields import drop_nulls
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http import budget, writer
from k8sfromscratch.component_base.http.shared import Shared
from k8sfromscratch.components.apiserver.requests import pieces
from k8sfromscratch.components.apiserver.requests.negotiation import JSON, PROTOBUF, YAML
from k8sfromscratch.components.apiserver.store import entries, snapshot
from k8sfromscratch.components.apiserver.verbs.deletes import Deletes
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.protocols.etcd.types import RangeOp, RangeResult
from tests.support.cluster.apiserver.bytes_in_flight import Peer
from tests.support.cluster.apiserver.fixtures import Api, ServeApi
from tests.support.faults.virtual import run_virtual

MAPS = "/api/v1/namespaces/default/configmaps"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
METADATA = ";as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"
TABLE = ";as=Table;v=v1;g=meta.k8s.io"
COUNT = 12
OBJECT_BYTES = 20_000
TENANTS = [f"tenant-{number}" for number in range(6)]
USERS = {name: UserInfo(name, ("tenants",)) for name in TENANTS}
USERS["root"] = UserInfo("root", ("system:masters",))
USERS["owner"] = UserInfo("owner", ("owners",))
RIGHTS = {"tenants": ["configmaps"], "owners": ["*"]}


@dataclass
class Scene:
    api: Api
    shared: Shared
    peers: list[Peer] = field(default_factory=list)

    async def write_all(self, letter: str) -> int:
        """Creates or replaces all objects. Returns the revision."""
        for number in range(COUNT):
            body = self.api.config_map(f"m{number:02}")
            body["metadata"] |= {"labels": {"odd": str(number % 2)}, "annotations": {"a": letter * OBJECT_BYTES}}
            is_new = letter == "x"
            await self.api.json("POST" if is_new else "PUT", MAPS if is_new else f"{MAPS}/m{number:02}", body)
        return await self.api.server.feed.caught_up()

    def drop_log(self) -> None:
        cache = self.api.server.catalog.get(CONFIG_MAPS).cache
        while cache.window_bytes:
            cache.halve_window()

    async def send(
        self, user: str, line: str = f"GET {MAPS}", headers: str = "", *, reads: bool = True, **query: object
    ) -> Peer:
        sent = f"{line}?{urlencode(query)} HTTP/1.1\r\nAuthorization: Bearer {user}\r\n{headers}\r\n"
        self.peers.append(Peer(self.shared, sent, reads=reads))
        await asyncio.sleep(0.1)
        return self.peers[-1]

    async def read_slowly(self, time_s: int) -> None:
        """Lets each client read one write of the server in each second."""
        for _ in range(time_s):
            await asyncio.sleep(1)
            for peer in self.peers:
                peer.connection.resume_writing()


Play = Callable[[Callable[[Scene], Awaitable[None]]], None]


@pytest.fixture
def play(api_server: ServeApi, monkeypatch: pytest.MonkeyPatch) -> Play:
    monkeypatch.setattr(snapshot, "PART_BYTES", OBJECT_BYTES)
    monkeypatch.setattr(pieces, "PIECE_BYTES_MIN", OBJECT_BYTES)
    monkeypatch.setattr(writer, "UNSENT_BYTES", OBJECT_BYTES)

    async def main(env: Env, story: Callable[[Scene], Awaitable[None]]) -> None:
        async with api_server(env, tokens=USERS) as api:
            for group, resources in RIGHTS.items():
                metadata = {"name": group}
                rule = {"apiGroups": ["*"], "resources": resources, "verbs": ["*"]}
                binding = {"roleRef": {"kind": "ClusterRole", **metadata}, "subjects": [{"kind": "Group", **metadata}]}
                await api.json("POST", f"{RBAC}/clusterroles", {"metadata": metadata, "rules": [rule]}, status=201)
                await api.json("POST", f"{RBAC}/clusterrolebindings", {"metadata": metadata, **binding}, status=201)
            scene = Scene(api, Shared(api.server.handle, 1_000_000))
            await scene.write_all("x")
            await story(scene)
            for peer in scene.peers:
                peer.connection.connection_lost(None)
            await asyncio.sleep(1)
            assert not any(party.reserved.sums for party in scene.shared.budgets.values())

    return lambda story: run_virtual(lambda env: main(env, story))


def read_chunks(peer: Peer) -> list[bytes]:
    """Returns the chunks of a response. An empty one is the last if the response is complete."""
    head, _, rest = peer.sent.partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 200") and b"chunked" in head, peer.sent[:500]
    chunks = []
    while rest:
        size, _, rest = rest.partition(b"\r\n")
        chunks.append(rest[: int(size, 16)])
        rest = rest[int(size, 16) + 2 :]
    return chunks


async def read_rest(peer: Peer) -> bytes:
    peer.reads = True
    peer.connection.resume_writing()
    await asyncio.sleep(1)
    return b"".join(read_chunks(peer))


def count_entries(letter: str) -> int:
    gc.collect()
    return sum(isinstance(obj, entries.Entry) and letter.encode() * 1000 in obj.raw for obj in gc.get_objects())


@contextmanager
def limit_memory(size_bytes: int) -> Iterator[None]:
    tracemalloc.start()
    try:
        yield
        assert tracemalloc.get_traced_memory()[1] < size_bytes
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("form", ["", METADATA, TABLE])
def test_the_pieces_of_a_list_have_the_bytes_of_a_whole_one(play: Play, form: str) -> None:
    async def story(scene: Scene) -> None:
        async def read(accept: str, headers: str = "", **query: object) -> bytes:
            chunks = read_chunks(await scene.send("root", headers=f"Accept: {accept}\r\n{headers}", **query))
            assert chunks[-1] == b"" and max(map(len, chunks)) < 3 * OBJECT_BYTES
            return b"".join(chunks)

        plain = await read(JSON + form)
        whole = orjson.loads(plain)
        assert len(whole.get("items") or whole["rows"]) == COUNT and plain == orjson.dumps(whole) + b"\n"
        assert await read(JSON + form, pretty="true") == orjson.dumps(whole, option=orjson.OPT_INDENT_2)
        assert await read(YAML + form) == to_yaml(whole)
        assert gzip.decompress(await read(JSON + form, "Accept-Encoding: gzip\r\n")) == plain
        if form != TABLE:
            items = [drop_nulls(item) for item in whole["items"]]
            assert await read(PROTOBUF + form) == encode({**whole, "items": items})

    play(story)


UNREAD: dict[str, dict[str, Any]] = {
    "list": {},
    "selected list": {"labelSelector": "odd"},
    "initial events": {"watch": "true"},
    "protobuf": {"headers": f"Accept: {PROTOBUF}\r\n"},
    "deleted collection": {"line": f"DELETE {MAPS}", "dryRun": "All"},
}


@pytest.fixture
def small_budget(monkeypatch: pytest.MonkeyPatch) -> None:
    """A response can reserve half of the objects."""
    monkeypatch.setattr(budget, "RESERVED_MAX_BYTES", 500_000)


@pytest.mark.parametrize("kind", UNREAD)
@pytest.mark.usefixtures("small_budget")
def test_an_unread_response_keeps_no_old_objects_and_still_sends_them(play: Play, kind: str) -> None:
    async def story(scene: Scene) -> None:
        await scene.write_all("o")
        peer = await scene.send(TENANTS[0], reads=False, **UNREAD[kind])
        await scene.write_all("n")
        scene.drop_log()
        assert count_entries("o") * OBJECT_BYTES <= scene.shared.budgets["users"].reserved.sums[TENANTS[0]]
        assert count_entries("o") < COUNT / 2
        body = await read_rest(peer)
        assert body.count(b"o" * OBJECT_BYTES) == COUNT and b"nnn" not in body

    play(story)


def test_a_list_pays_for_few_old_objects_and_survives_their_compaction(play: Play) -> None:
    async def story(scene: Scene) -> None:
        listing = await scene.send("root", reads=False)
        await scene.api.storage.compact(await scene.write_all("n"))
        scene.drop_log()
        assert scene.shared.budgets["administrators"].reserved.sums["root"] > COUNT * OBJECT_BYTES
        assert (await read_rest(listing)).count(b"x" * OBJECT_BYTES) == COUNT

    play(story)


@pytest.mark.usefixtures("small_budget")
@pytest.mark.parametrize(("is_compacted", "kind"), [(False, b"ConfigMapList"), (True, b"Status")])
def test_a_deleted_collection_is_a_success_also_without_its_objects(
    play: Play, monkeypatch: pytest.MonkeyPatch, is_compacted: bool, kind: bytes
) -> None:
    async def story(scene: Scene) -> None:
        async def delete_and_forget(*arguments: Any) -> None:
            await original(*arguments)
            revision = await scene.api.server.feed.caught_up()
            scene.drop_log()
            if is_compacted:
                await scene.api.storage.compact(revision)

        original = Deletes._delete_one_of_many
        monkeypatch.setattr(Deletes, "_delete_one_of_many", delete_and_forget)
        peer = await scene.send("root", f"DELETE {MAPS}")
        await asyncio.sleep(1)
        assert peer.sent.startswith(b"HTTP/1.1 200") and b'"kind":"%b"' % kind in peer.sent and not peer.aborted

    play(story)


@pytest.mark.usefixtures("small_budget")
def test_a_list_breaks_if_etcd_has_compacted_an_unread_object(play: Play) -> None:
    async def story(scene: Scene) -> None:
        listing = await scene.send(TENANTS[0], reads=False)
        watching = await scene.send(TENANTS[0], reads=False, watch="true")
        await scene.api.storage.compact(await scene.write_all("n"))
        scene.drop_log()
        await read_rest(listing)
        assert listing.aborted and read_chunks(listing)[-1] != b""
        last = orjson.loads((await read_rest(watching)).splitlines()[-1])
        assert (last["type"], last["object"]["code"]) == ("ERROR", 410)

    play(story)


@pytest.mark.parametrize(("query", "count"), [({}, COUNT), ({"labelSelector": "odd=1", "limit": 4}, 4)], ids=str)
@pytest.mark.parametrize("has_log", [False, True])
def test_an_old_list_uses_the_log_or_reads_one_value_at_a_time(
    play: Play, monkeypatch: pytest.MonkeyPatch, query: dict[str, Any], count: int, has_log: bool
) -> None:
    async def story(scene: Scene) -> None:
        async def read_range(op: RangeOp) -> RangeResult:
            found = await original(op)
            assert sum(bool(kv.value) for kv in found.kvs) <= (0 if has_log else 1)
            return found

        revision = await scene.write_all("o")
        await scene.write_all("n")
        if not has_log:
            scene.drop_log()
        original = scene.api.storage.range
        monkeypatch.setattr(scene.api.storage, "range", read_range)
        peer = await scene.send("root", resourceVersionMatch="Exact", resourceVersion=revision, **query)
        assert b"".join(read_chunks(peer)).count(b"o" * OBJECT_BYTES) == count

    play(story)


@pytest.mark.parametrize("query", [{}, {"watch": "true"}], ids=["list", "watch"])
def test_one_response_leaves_few_protobuf_messages(
    play: Play, monkeypatch: pytest.MonkeyPatch, query: dict[str, Any]
) -> None:
    monkeypatch.setattr(entries, "MESSAGES_BYTES_MAX", int(3.5 * OBJECT_BYTES))

    async def story(scene: Scene) -> None:
        cache = scene.api.server.catalog.get(CONFIG_MAPS).cache
        for kept in (3, 6):
            await scene.send("root", headers=f"Accept: {PROTOBUF}\r\n", **query)
            assert sum(bool(entry._protobuf) for entry in cache.entries("default")) == kept

    play(story)


@pytest.mark.parametrize(("accept", "query"), [(JSON, {"pretty": "true"}), (YAML, {})], ids=["indented", "yaml"])
@pytest.mark.parametrize("name", ["", "/deep"], ids=["list", "get"])
def test_the_indentation_of_a_deep_object_is_never_in_memory(
    play: Play, monkeypatch: pytest.MonkeyPatch, accept: str, query: dict[str, Any], name: str
) -> None:
    monkeypatch.setattr(pieces, "_BLOCK_BYTES", 100_000)
    monkeypatch.setattr(json_indent, "WHOLE_BYTES_MAX", 100_000)
    monkeypatch.setattr(json_indent, "PART_BYTES", 100_000)
    path = "/apis/apps/v1/namespaces/default/controllerrevisions"
    data: Any = [0] * 5000
    for _ in range(200):
        data = {"a": data}

    async def story(scene: Scene) -> None:
        await scene.api.json("POST", path, {"metadata": {"name": "deep"}, "revision": 1, "data": data}, status=201)
        whole = await scene.api.json("GET", path + name)
        expected = to_yaml(whole) if accept == YAML else orjson.dumps(whole, option=orjson.OPT_INDENT_2)
        with limit_memory(len(expected) // 2):
            peer = await scene.send("root", f"GET {path}{name}", f"Accept: {accept}\r\n", reads=False, **query)
        assert await read_rest(peer) == expected

    play(story)


@pytest.mark.parametrize(("query", "limit_s"), [({}, 60), ({"watch": "true"}, 300)], ids=["list", "watch"])
def test_a_response_has_a_deadline(play: Play, query: dict[str, Any], limit_s: int) -> None:
    async def story(scene: Scene) -> None:
        peer = await scene.send(TENANTS[0], reads=False, **query)
        await asyncio.sleep(limit_s - 1)
        assert not peer.aborted
        await asyncio.sleep(2)
        assert peer.aborted

    play(story)


def test_slow_reading_extends_only_the_deadline_of_a_watch(play: Play) -> None:
    async def story(scene: Scene) -> None:
        listing = await scene.send(TENANTS[0], reads=False)
        watching = await scene.send(TENANTS[0], reads=False, watch="true")
        for _ in range(COUNT):
            await asyncio.sleep(50)
            await scene.read_slowly(1)
        assert listing.aborted and not watching.aborted

    play(story)


async def fill_budget(scene: Scene) -> None:
    """Lets tenants open lists until none of them gets room for another one."""
    for tenant in TENANTS[1:]:
        while (await scene.send(tenant, reads=False)).sent:
            pass
        scene.peers.pop().connection.connection_lost(None)


@pytest.mark.parametrize("user", ["root", "owner"])
@pytest.mark.usefixtures("small_budget")
def test_an_administrator_never_waits_for_tenants(play: Play, user: str) -> None:
    async def story(scene: Scene) -> None:
        await fill_budget(scene)
        assert read_chunks(await scene.send(user))[-1] == b""

    play(story)


@pytest.mark.usefixtures("small_budget")
def test_tenants_that_read_slowly_make_room_for_another_one(play: Play) -> None:
    async def story(scene: Scene) -> None:
        await fill_budget(scene)
        waiting = await scene.send(TENANTS[0])
        assert not waiting.sent
        await scene.read_slowly(6)
        assert read_chunks(waiting)[-1] == b""
        assert 0 < sum(peer.aborted for peer in scene.peers) < len(scene.peers) / 2

    play(story)
