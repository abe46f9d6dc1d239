"""Helpers that several tests share. Subject: component base, http2 connection."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.shared import Shared
from tests.support.cluster.component_base.http2_peer import Http2Peer
from tests.support.faults.virtual import run_virtual
from tests.support.growth.cycles import find_cycles

BODY_MAX_BYTES = 200_000
LARGE = bytes(range(250)) * 4000


class Site:
    """A handler with one path for each behavior. It needs one second to decide about a POST."""

    def __init__(self) -> None:
        self.shared = Shared(self.handle, BODY_MAX_BYTES)
        self.peers: list[Http2Peer] = []
        self.produced = self.open = 0

    def connect(self, **options: int) -> Http2Peer:
        self.peers.append(Http2Peer(self.shared, **options))
        return self.peers[-1]

    async def handle(self, request: Request) -> Response:
        if user := request.arg("user"):
            request.account.identify(user)
        await asyncio.sleep(request.method == "POST")
        if request.path == "/echo":
            return Response(200, await request.read_body(), "text/plain", {"X-Host": request.headers.get("host", "")})
        if request.path in ("/watch", "/breaks"):
            return Response(200, self._stream(int(request.arg("size", "1000")), request.path == "/breaks"))
        return Response(200, LARGE) if request.path == "/large" else Response(401)

    async def _stream(self, size_bytes: int, is_broken: bool) -> AsyncIterator[bytes]:
        self.open += 1
        try:
            while True:
                self.produced += 1
                yield b"x" * size_bytes
                if is_broken:
                    raise ConnectionResetError("planted")
                await asyncio.sleep(1)
        finally:
            self.open -= 1


def play(story: Callable[[Site], Awaitable[None]]) -> None:
    """Runs the story. Afterwards, all clients leave, and nothing may remain of them."""

    async def main(env) -> None:
        site, tasks = Site(), asyncio.all_tasks()
        with find_cycles() as cycles:
            await story(site)
            while site.peers:
                site.peers.pop().leave()
            await asyncio.sleep(0.01)
        assert not cycles.keys() & {"Request", "Response", "Responder", "Http2ServerConnection", "Account"}
        assert not any(each.reserved.sums or each.charged.sums or each.waiting for each in site.shared.budgets.values())
        assert not site.shared.starting and not site.shared.idle
        assert not site.open and not site.shared.open and asyncio.all_tasks() == tasks

    run_virtual(main)
