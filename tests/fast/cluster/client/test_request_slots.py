"""The limit for the concurrent requests of a client, and the connections that it needs."""

import asyncio

import pytest

from k8sfromscratch.api.registry import PODS
from k8sfromscratch.client import Client
from k8sfromscratch.client.lease_fence import FencedTransport, LeaseFence, NotLeading
from k8sfromscratch.client.request_slots import HELD_MAX_S, SLOW_MAX, RequestSlots
from k8sfromscratch.client.transport import Reply
from k8sfromscratch.component_base.clock import Env
from tests.support.faults.virtual import run_virtual


class SlowServer:
    """A transport that answers after `delay_s`, and records when each request started."""

    def __init__(self, delay_s: float) -> None:
        self.delay_s = delay_s
        self.started_s: dict[str, float] = {}
        self._zero_s = asyncio.get_running_loop().time()

    async def request(self, method: str, path: str, **more: object) -> Reply:
        self.started_s[path.rpartition("/")[2]] = asyncio.get_running_loop().time() - self._zero_s
        await asyncio.sleep(self.delay_s)
        return Reply(200, {}, b"{}")


def start_deletions(client: Client, names: str) -> list[asyncio.Task]:
    return [asyncio.create_task(client.delete(PODS, name, "default")) for name in names]


def test_requests_start_in_the_order_of_their_arrival() -> None:
    async def main(env: Env) -> None:
        server = SlowServer(0.01)
        await asyncio.gather(*start_deletions(Client(server, slots=RequestSlots(2)), "abcde"))
        assert server.started_s == pytest.approx({"a": 0, "b": 0, "c": 0.01, "d": 0.01, "e": 0.02}, abs=1e-4)

    run_virtual(main)


def test_slow_requests_delay_others_only_briefly() -> None:
    async def main(env: Env) -> None:
        server = SlowServer(30)
        client = Client(server, slots=RequestSlots(1))
        await asyncio.gather(*start_deletions(client, "abc"))
        assert server.started_s == pytest.approx({"a": 0, "b": HELD_MAX_S, "c": 2 * HELD_MAX_S}, abs=1e-4)
        server.delay_s = 0.01
        await asyncio.gather(*start_deletions(client, "de"))
        assert server.started_s["e"] - server.started_s["d"] == pytest.approx(0.01, abs=1e-4), "the limit applies again"

    run_virtual(main)


@pytest.mark.parametrize(("delay_s", "running_max"), [(0.1, 4), (50, 4 + SLOW_MAX)])
def test_a_long_queue_starts_a_limited_number_of_requests(delay_s: float, running_max: int) -> None:
    async def main(env: Env) -> None:
        server = SlowServer(delay_s)
        client = Client(server, slots=RequestSlots(4))
        await asyncio.gather(*(client.delete(PODS, str(index), "default") for index in range(300)))
        starts_s = server.started_s.values()
        assert max(sum(0 <= now_s - s < delay_s - 1e-4 for s in starts_s) for now_s in starts_s) == running_max

    run_virtual(main)


@pytest.mark.parametrize("has_slot", [False, True])
def test_a_canceled_request_keeps_no_slot(has_slot: bool) -> None:
    async def main(env: Env) -> None:
        slots, server = RequestSlots(1), SlowServer(0.01)
        async with slots:
            canceled, last = start_deletions(Client(server, slots=slots), "ab")
            await asyncio.sleep(0.01)
            if not has_slot:
                canceled.cancel()
        canceled.cancel()
        await last
        assert server.started_s == pytest.approx({"b": 0.01}, abs=1e-4)

    run_virtual(main)


def test_a_write_that_waited_for_a_slot_needs_the_lease_afterwards() -> None:
    async def main(env: Env) -> None:
        server, fence = SlowServer(0.01), LeaseFence(env.clock)
        fence.open_until(env.clock.boottime() + 10)
        client = Client(server, slots=RequestSlots(1)).through(lambda inner: FencedTransport(inner, fence))
        first, second = start_deletions(client, "ab")
        await asyncio.sleep(0.005)
        fence.close()
        await first
        with pytest.raises(NotLeading):
            await second
        assert list(server.started_s) == ["a"]

    run_virtual(main)
