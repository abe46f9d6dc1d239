"""Clients that do not send or read get only their share of the budget of bytes, which these tests reduce to 1 MB.

`tests.runners.slow_clients` measures the memory of a real process.
"""

import asyncio
import gzip
import json
from collections.abc import Awaitable, Callable

import pytest
from wsproto.frame_protocol import FrameProtocol

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.component_base.http import budget
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.http.shared import Shared
from k8sfromscratch.components.apiserver.nodes.kubelet import Endpoint
from k8sfromscratch.components.apiserver.nodes.proxy import forward
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.cluster.apiserver.bytes_in_flight import Peer
from tests.support.cluster.apiserver.fixtures import ServeApi
from tests.support.faults.virtual import run_virtual
from tests.support.growth.cycles import find_cycles

MAPS = "/api/v1/namespaces/default/configmaps"
USERS = {name: UserInfo(name, ("system:masters",)) for name in (*"abcdefghijkl", "system:node:a")}
ACCOUNTS = [f"system:serviceaccount:default:{number}" for number in range(8)]
USERS |= {name: UserInfo(name, ("tenants",)) for name in (*ACCOUNTS, "neighbor", "system:kube-proxy")}
BINDING = {
    "metadata": {"name": "tenants"},
    "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
    "subjects": [{"kind": "Group", "name": "tenants"}],
}
UPLOAD = "Content-Length: 50000\r\nExpect: 100-continue\r\n\r\n"
LARGE = {
    "object": (f"GET {MAPS}/large", "\r\n"),
    "list": (f"GET {MAPS}", "\r\n"),
    "old list": (f"GET {MAPS}?resourceVersionMatch=Exact&resourceVersion=NOW", "\r\n"),
    "initial events": (f"GET {MAPS}?watch=1", "\r\n"),
    "later events": (f"GET {MAPS}?watch=1&resourceVersion=BEFORE", "\r\n"),
    "patch": (f"PATCH {MAPS}/large", "Content-Type: application/merge-patch+json\r\nContent-Length: 2\r\n\r\n{}"),
}


@pytest.fixture
def play(api_server: ServeApi, monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Runs `story(connect)`. Afterwards, all clients leave, and nothing may remain of them."""
    monkeypatch.setattr(budget, "RESERVED_MAX_BYTES", 1_000_000)

    async def main(env, story: Callable[..., Awaitable[None]]) -> None:
        def connect(user: str, line: str, rest: str, *, reads: bool = True) -> Peer:
            line = line.replace("NOW", str(revision)).replace("BEFORE", str(revision - 1))
            peers.append(Peer(shared, f"{line} HTTP/1.1\r\nAuthorization: Bearer {user}\r\n{rest}", reads=reads))
            return peers[-1]

        async with api_server(env, tokens=USERS) as api:
            shared, peers = Shared(api.server.handle, 1_000_000), list[Peer]()
            revision = int(
                (await api.json("POST", MAPS, api.config_map("large", a="x" * 100_000)))["metadata"]["resourceVersion"]
            )
            await api.json("POST", MAPS, api.config_map("small"))
            await api.json("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", BINDING)
            with find_cycles() as cycles:
                await story(connect)
                while peers:
                    vars(peers.pop()).pop("connection").connection_lost(None)
                await asyncio.sleep(1)
            assert not cycles.keys() & {"Request", "Response", "HttpConnection"}
            assert not any(each.held.sums for each in shared.budgets.values())
            assert not any(each.reserved.sums or each.charged.sums or each.waiting for each in shared.budgets.values())

    return lambda story: run_virtual(lambda env: main(env, story))


@pytest.mark.parametrize("kind", LARGE)
def test_a_user_that_does_not_read_waits_alone_and_loses_nothing(play, kind):
    async def story(connect):
        slow = [connect("a", *LARGE[kind], reads=False) for _ in range(10)]
        await asyncio.sleep(1)
        other, small = connect("b", *LARGE[kind]), connect("a", f"GET {MAPS}/small", "\r\n")
        await asyncio.sleep(1)
        assert 1 <= sum(len(peer.sent) > 2000 for peer in slow) <= 4
        assert len(other.sent) > 100_000 and small.sent.startswith(b"HTTP/1.1 200")
        for peer in slow:
            peer.reads = True
            peer.connection.resume_writing()
        await asyncio.sleep(1)
        assert all(peer.sent.count(b"x" * 100_000) == 1 and not peer.aborted for peer in slow)

    play(story)


def test_stalled_uploads_make_room_or_get_429_and_a_node_keeps_its_share(play):
    async def story(connect):
        uploads = [connect(user, f"POST {MAPS}", UPLOAD) for user in "abcdefghijkl" * 5]
        node = connect("system:node:a", f"POST {MAPS}", UPLOAD)
        await asyncio.sleep(1)
        first = [peer for peer in uploads if not peer.paused]
        assert len(first) == 5  # each reserves its body and two buffers of TLS
        assert b"100 Continue" in node.sent
        await asyncio.sleep(budget.WAIT_S)
        assert any(peer.aborted for peer in first) and not node.aborted
        assert all(peer.sent for peer in uploads)
        assert any(peer.sent.startswith(b"HTTP/1.1 429") and b"Retry-After: 1" in peer.sent for peer in uploads)

    play(story)


def test_hundreds_of_uploads_at_once_wait_or_get_429(play):
    async def story(connect):
        uploads = [connect("a", f"POST {MAPS}", UPLOAD) for _ in range(300)]
        await asyncio.sleep(0.5)
        assert all(peer.sent.startswith(b"HTTP/1.1 429") for peer in uploads if peer.aborted)
        assert 50 < sum(not peer.sent for peer in uploads) < 100

    play(story)


def test_strangers_with_unfinished_heads_displace_only_each_other(play, monkeypatch):
    monkeypatch.setattr(budget, "CHARGED_MAX_BYTES", 1_000_000)

    async def story(connect):
        user = connect("a", *LARGE["initial events"], reads=False)
        await asyncio.sleep(1)
        strangers = [connect("", "GET /", "Long: " + "x" * 50_000) for _ in range(10)]
        assert [peer.aborted for peer in strangers] == [True] * 6 + [False] * 4 and not user.aborted

    play(story)


@pytest.mark.parametrize(("size_bytes", "before", "after"), [(50_000, 0, 50), (0, 50, 10)])
def test_a_new_client_survives_large_and_older_connections_of_its_address(play, monkeypatch, size_bytes, before, after):
    monkeypatch.setattr(budget, "CHARGED_MAX_BYTES", 1_000_000)

    async def story(connect):
        head = "", "GET /", "Long: " + "x" * size_bytes
        strangers = [connect(*head) for _ in range(before)]
        user = connect("a", f"GET {MAPS}/small", "")
        strangers += [connect(*head) for _ in range(after)]
        user.connection.data_received(b"\r\n")
        await asyncio.sleep(1)
        assert user.sent.startswith(b"HTTP/1.1 200") and strangers[0].aborted

    play(story)


WEBSOCKET = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: a2V5\r\n\r\n"


def test_a_user_gets_half_of_the_upgraded_connections_and_again_after_closing_one(play, monkeypatch):
    monkeypatch.setattr(budget, "HELD_MAX_BYTES", 12 * budget.RELAYED_BYTES)

    async def story(connect):
        async def open_watches(user: str, count: int) -> list[Peer]:
            peers = [connect(user, "GET /api/v1/nodes?watch=1", WEBSOCKET) for _ in range(count)]
            await asyncio.sleep(1)
            return peers

        opened = [await open_watches(user, 8) for user in ("a", "b", "system:node:a")]
        assert [sum(peer.sent.startswith(b"HTTP/1.1 101") for peer in peers) for peers in opened] == [5, 3, 5]
        assert opened[0][-1].sent.startswith(b"HTTP/1.1 429")
        for peer in opened[1][:3]:
            peer.protocol.eof_received()
        await asyncio.sleep(1)
        assert (await open_watches("a", 1))[0].sent.startswith(b"HTTP/1.1 429")
        assert (await open_watches("b", 1))[0].sent.startswith(b"HTTP/1.1 101")

    play(story)


@pytest.mark.default_objects
def test_the_accounts_of_a_tenant_share_half_of_the_watches_until_these_end(play, monkeypatch):
    monkeypatch.setattr(budget, "HELD_MAX_BYTES", 12 * budget.OPEN_BYTES)

    async def story(connect):
        async def count_accepted(users: list[str], headers: str = "") -> int:
            peers = [connect(user, "GET /api/v1/nodes?watch=1&timeoutSeconds=10", f"{headers}\r\n") for user in users]
            await asyncio.sleep(1)
            assert {bytes(peer.sent[9:12]) for peer in peers} <= {b"200", b"429"}
            return sum(peer.sent.startswith(b"HTTP/1.1 200") for peer in peers)

        clients = (ACCOUNTS, ["neighbor"] * 8, ["system:kube-proxy"] * 20)
        assert [await count_accepted(users) for users in clients] == [5, 3, 20]
        await asyncio.sleep(10)
        assert await count_accepted(ACCOUNTS, f"Long: {'x' * 7000}\r\n") == 2

    play(story)


@pytest.mark.default_objects
def test_the_requests_that_wait_for_room_are_limited(play, monkeypatch):
    monkeypatch.setattr(budget, "HELD_MAX_BYTES", 12 * budget.OPEN_BYTES)

    async def story(connect):
        peers = [connect("neighbor", *LARGE["object"], reads=False) for _ in range(20)]
        await asyncio.sleep(1)
        assert sum(not peer.sent for peer in peers) == 5 and peers[-1].sent.startswith(b"HTTP/1.1 429")

    play(story)


@pytest.mark.parametrize(
    "query", ["&".join("a" * 100), "labelSelector=" + "%2C".join("a" * 100)], ids=["keys", "terms"]
)
@pytest.mark.default_objects
def test_a_watch_counts_with_the_parts_of_its_query(play, monkeypatch, query):
    monkeypatch.setattr(budget, "HELD_MAX_BYTES", 12 * budget.OPEN_BYTES)

    async def story(connect):
        peers = [connect("neighbor", f"GET /api/v1/nodes?watch=1&{query}", "\r\n") for _ in range(5)]
        await asyncio.sleep(1)
        assert [bytes(peer.sent[9:12]) for peer in peers] == [b"200"] * 2 + [b"429"] * 3

    play(story)


@pytest.mark.parametrize(("is_finished", "closed"), [(True, 0), (False, 4)])
def test_unfinished_websocket_messages_count(play, monkeypatch, is_finished, closed):
    monkeypatch.setattr(budget, "CHARGED_MAX_BYTES", 1_000_000)

    async def story(connect):
        peers = []
        for _ in range(10):
            peers.append(connect("a", "GET /api/v1/nodes?watch=1", WEBSOCKET))
            await asyncio.sleep(1)
        for peer in peers:
            peer.protocol.data_received(FrameProtocol(True, []).send_data(bytes(50_000), fin=is_finished))
        await asyncio.sleep(1)
        assert sum(peer.aborted for peer in peers) == closed

    play(story)


def test_an_event_with_a_line_separator_is_one_websocket_message(play):
    async def story(connect):
        body = json.dumps({"metadata": {"name": "text"}, "data": {"a": (text := "x\u2028y\x85z")}})
        watch = connect("a", f"GET {MAPS}?watch=1&resourceVersion=NOW", WEBSOCKET)
        connect("b", f"POST {MAPS}", f"Content-Length: {len(body)}\r\n\r\n{body}")
        await asyncio.sleep(1)
        assert text.encode() in watch.sent

    play(story)


def test_initial_events_are_not_compressed_in_websocket_messages(play):
    async def story(connect):
        query = "watch=1&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan"
        watch = connect("a", f"GET {MAPS}?{query}", f"Accept-Encoding: gzip\r\n{WEBSOCKET}")
        await asyncio.sleep(1)
        assert b"x" * 100_000 in watch.sent and b"initial-events-end" in watch.sent

    play(story)


@pytest.mark.parametrize("encoding", ["", "gzip"])
def test_the_pages_of_a_proxy_count(monkeypatch, encoding):
    monkeypatch.setattr(budget, "HELD_MAX_BYTES", 1_000_000)

    async def send_page(request: Request) -> Response:
        page = b"x" * 50_000
        return Response(200, gzip.compress(page) if encoding else page, "text/html", {"Content-Encoding": encoding})

    async def main() -> None:
        pod, budgets = await serve(send_page, host="127.0.0.1", port=0), Shared(send_page, 0).budgets

        async def get(owner: str) -> int:
            request = Request("GET", "/", account=budget.Account(budgets, owner, pytest.fail))
            try:
                return (await forward(request, Endpoint("127.0.0.1", pod.port, None), "/proxy", "/")).status
            except ApiError as error:
                return error.http_code

        try:
            assert [await get(owner) for owner in "aaaab"] == [200, 200, 200, 429, 200]
        finally:
            await pod.close(0)

    asyncio.run(main())
