"""If the process is paused until all deadlines around a request have passed, each deadline still ends what it
limits.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

import pytest

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.client import (
    Client,
    DirectTransport,
    EventRecorder,
    Informer,
    LeaderElector,
    TransportError,
    WorkQueue,
)
from k8sfromscratch.client.delegated_access import REVIEW_TIMEOUT_S, DelegatedAccess, path_guard
from k8sfromscratch.client.informer import BACKOFF_MAX_S
from k8sfromscratch.client.leader_election import RELEASE_S
from k8sfromscratch.client.lease_fence import FencedTransport, LeaseFence
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.faults.virtual import run_virtual
from tests.support.faults.virtual_process import ProcessLoop, VirtualProcess

REQUEST_S = 60.0
"""Timeout of a single request."""
PAUSE_S = 3600.0
NAME = {"metadata": {"name": "a", "namespace": "default"}}


class SilentServer:
    """Accepts requests and does not answer while `silent`. Otherwise it returns the object that was written last."""

    def __init__(self) -> None:
        self.silent = True
        self._written = b'{"metadata": {"name": "lease", "resourceVersion": "1"}, "items": []}'

    async def handle(self, request: Request) -> Response:
        if self.silent:
            await asyncio.sleep(1e9)
        self._written = request.body or self._written
        return Response(200, self._written)


async def get(client: Client, env: Env) -> None:
    await client.get(CONFIG_MAPS, "a", "default")


async def watch(client: Client, env: Env) -> None:
    async for _ in client.watch(CONFIG_MAPS, resource_version="1"):
        pass


async def write_as_leader(client: Client, env: Env) -> None:
    fence = LeaseFence(env.clock)
    fence.open_until(env.clock.boottime() + REQUEST_S)
    await client.through(lambda transport: FencedTransport(transport, fence)).create(CONFIG_MAPS, NAME)


async def review_access(client: Client, env: Env) -> None:
    await path_guard(DelegatedAccess(client, env))(Request("GET", "/metrics"))


@pytest.mark.parametrize(
    ("work", "own_s"),
    [(get, REQUEST_S), (watch, REQUEST_S), (write_as_leader, REQUEST_S), (review_access, REVIEW_TIMEOUT_S)],
)
def test_the_callers_deadline_is_kept_if_it_expires_with_the_requests_own(
    work: Callable[[Client, Env], Awaitable[None]], own_s: float
) -> None:
    """The caller retries after each failure, so only its own deadline can end it."""

    async def main(env: Env) -> None:
        client, process, tries = Client(DirectTransport(SilentServer().handle, LOOPBACK)), VirtualProcess(), 0

        async def call() -> None:
            nonlocal tries
            async with asyncio.timeout(own_s):
                while tries < 3:
                    tries += 1
                    with suppress(ApiError, TransportError):
                        await work(client, env)

        calling = process.start(call())
        await asyncio.sleep(1)
        process.pause()
        await asyncio.sleep(PAUSE_S)
        process.resume()
        await asyncio.wait([calling], timeout=1)
        assert calling.done() and isinstance(calling.exception(), TimeoutError) and tries == 1

    run_virtual(main, new_event_loop=ProcessLoop)


async def become_synced(client: Client, env: Env) -> None:
    informer = Informer(client, CONFIG_MAPS, env)
    running = asyncio.ensure_future(informer.run())
    await informer.wait_synced()
    running.cancel()


async def take_the_lease(client: Client, env: Env) -> None:
    leading = asyncio.Event()

    async def lead(fenced: Client) -> None:
        leading.set()

    await LeaderElector(client, env, "lease", identity="a").run(lead)
    assert leading.is_set()


async def write_an_event(client: Client, env: Env) -> None:
    recorder = EventRecorder(client, "test", env)
    recorder.event(NAME, "Normal", "Tested", "")
    running = asyncio.ensure_future(recorder.run())
    while not recorder._known:
        await asyncio.sleep(1)
    running.cancel()


async def take_a_delayed_key(client: Client, env: Env) -> None:
    queue = WorkQueue(env)
    queue.add_after("a", REQUEST_S)
    await queue.get()


@pytest.mark.parametrize("work", [become_synced, take_the_lease, write_an_event, take_a_delayed_key])
def test_work_continues_soon_after_a_pause(work: Callable[[Client, Env], Awaitable[None]]) -> None:
    """The request that waits during the pause never gets a response, but the next one does."""

    async def main(env: Env) -> None:
        server, process = SilentServer(), VirtualProcess()
        client = Client(DirectTransport(server.handle, LOOPBACK))

        async def run() -> None:
            await work(client, env)

        working = process.start(run())
        await asyncio.sleep(1)
        process.pause()
        server.silent = False
        await asyncio.sleep(PAUSE_S)
        assert not working.done()
        process.resume()
        await asyncio.wait([working], timeout=BACKOFF_MAX_S)
        assert working.done() and working.exception() is None

    run_virtual(main, new_event_loop=ProcessLoop)


def test_releasing_the_lease_does_not_delay_the_end() -> None:
    async def main(env: Env) -> None:
        server, process = SilentServer(), VirtualProcess()
        server.silent = False
        elector = LeaderElector(Client(DirectTransport(server.handle, LOOPBACK)), env, "lease", identity="a")

        async def lead(fenced: Client) -> None:
            await asyncio.sleep(1e9)

        running = process.start(elector.run(lead))
        await asyncio.sleep(1)
        assert elector.leading
        server.silent = True
        running.cancel()
        await asyncio.sleep(RELEASE_S / 2)
        process.pause()
        await asyncio.sleep(PAUSE_S)
        process.resume()
        await asyncio.wait([running], timeout=1)
        assert running.cancelled()

    run_virtual(main, new_event_loop=ProcessLoop)
