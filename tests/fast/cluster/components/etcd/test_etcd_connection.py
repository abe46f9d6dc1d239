"""Client connections without a network: clients that do not read, and requests that are too large."""

import asyncio

import pytest

from k8sfromscratch.components.etcd import budget
from k8sfromscratch.components.etcd import connection as connection_module
from k8sfromscratch.components.etcd.budget import PortBudget
from k8sfromscratch.components.etcd.connection import Call, ClientConnection
from k8sfromscratch.core.protocols.rpc import grpc, http2


class Wire(asyncio.Transport):
    """A transport that stores written data."""

    def __init__(self, address: str) -> None:
        super().__init__({"peername": (address, 1)})
        self.written = b""
        self.open = True

    def abort(self) -> None:
        self.open = False

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self.written += bytes(data)

    def get_write_buffer_size(self) -> int:
        return 0

    def close(self) -> None:
        self.open = False

    def take(self) -> bytes:
        data, self.written = self.written, b""
        return data


class Flood:
    """A streaming method that sends a hundred messages for each received one."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self.ended = False

    def message(self, data: bytes) -> None:
        for _ in range(100):
            self._call.send(b"x" * 1000)

    def half_closed(self) -> None:
        self._call.finish()

    def closed(self) -> None:
        self.ended = True


class Pair:
    """A gRPC client and a server connection that exchange their data in memory."""

    def __init__(self, shared: PortBudget | None = None, address: str = "192.0.2.1") -> None:
        self.wire = Wire(address)
        self.floods: list[Flood] = []
        self.connection = ClientConnection(
            {
                "/s/Echo": lambda data, call: call.reply(data),
                "/s/Large": lambda data, call: call.reply(bytes(int(data))),
            },
            {"/s/Flood": self._flood},
            lambda path: (404, "", b""),
            set(),
            shared or PortBudget(),
        )
        self.connection.connection_made(self.wire)
        self.client = grpc.GrpcClient("test", secure=False)

    def _flood(self, call: Call) -> Flood:
        self.floods.append(Flood(call))
        return self.floods[-1]

    async def exchange(self) -> list[grpc.ClientEvent]:
        events: list[grpc.ClientEvent] = []
        while True:
            await asyncio.sleep(0)
            up, down = self.client.http.take_output(), self.wire.take()
            if not up and not down:
                return events
            if up:
                self.connection.data_received(up)
            events += self.client.receive(down)


def test_stream_of_a_client_that_does_not_read_is_reset(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(http2, "WINDOW_BYTES", 70_000)
    monkeypatch.setattr(connection_module, "STREAM_PENDING_MAX_BYTES", 200_000)

    async def main() -> None:
        pair = Pair()
        monkeypatch.setattr(
            pair.client.http, "_on_data", lambda *args: None
        )  # the client reads nothing and sends no window updates
        stream = pair.client.call("/s/Flood")
        await pair.exchange()
        for _ in range(2):
            pair.client.send(stream, b"more")
            assert await pair.exchange() == [] and not pair.floods[0].ended
        pair.client.send(stream, b"more")
        (finished,) = await pair.exchange()
        assert isinstance(finished, grpc.Finished) and pair.floods[0].ended
        assert pair.wire.open
        assert "its client does not read it" in caplog.text
        again = pair.client.call("/s/Nothing")
        assert [e.code for e in await pair.exchange() if isinstance(e, grpc.Finished)] == [grpc.UNIMPLEMENTED], again

    asyncio.run(main())


def test_too_large_request_is_rejected_before_it_is_complete() -> None:
    async def main() -> None:
        pair = Pair()
        stream = pair.client.call("/s/Echo")
        pair.client.http.send_data(stream, b"\0" + (3 * 1024 * 1024).to_bytes(4, "big"))
        (finished,) = await pair.exchange()
        assert finished == grpc.Finished(
            stream, grpc.RESOURCE_EXHAUSTED, "grpc: received message larger than max (3145728 vs. 2097152)"
        )

    asyncio.run(main())


def start_upload(pair: Pair) -> int:
    stream = pair.client.call("/s/Echo")
    pair.client.http.send_data(stream, grpc.frame_message(bytes(1_000_000))[:-1])
    return stream


def request_without_reading(pair: Pair) -> int:
    pair.client.http._on_data = lambda *args: None  # type: ignore[method-assign]
    stream = pair.client.call("/s/Large")
    pair.client.send(stream, b"1070000", end=True)
    return stream


def open_calls(pair: Pair) -> int:
    return max(pair.client.call("/s/Echo") for _ in range(1000))


@pytest.mark.parametrize("hold_a_megabyte", [start_upload, request_without_reading, open_calls])
def test_the_client_with_the_most_bytes_loses_connections_and_others_keep_theirs(monkeypatch, hold_a_megabyte) -> None:
    monkeypatch.setattr(budget, "HELD_MAX_BYTES", 6_000_000)
    monkeypatch.setattr(http2, "WINDOW_BYTES", 70_000)

    async def main() -> None:
        shared = PortBudget()
        other, greedy = Pair(shared, "192.0.2.2"), [Pair(shared) for _ in range(10)]
        for pair in (other, other, *greedy):
            hold_a_megabyte(pair)
            await pair.exchange()
            assert shared.total_bytes <= budget.HELD_MAX_BYTES
        assert other.wire.open and sum(pair.wire.open for pair in greedy) == 3
        for pair in (other, *greedy):
            pair.connection.connection_lost(None)
        assert shared.total_bytes == 0

    asyncio.run(main())


def test_calls_that_end_leave_no_charge(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http2, "WINDOW_BYTES", 70_000)

    async def main() -> None:
        pair = Pair(shared := PortBudget())
        pair.client.send(pair.client.call("/s/Echo"), bytes(1_000_000), end=True)
        pair.client.http.send_data(pair.client.call("/s/Echo"), b"\0\xff\xff\xff\xff")
        assert [event.code for event in await pair.exchange() if isinstance(event, grpc.Finished)].count(grpc.OK) == 1
        for start in (start_upload, request_without_reading):
            stream = start(pair)
            await pair.exchange()
            assert shared.total_bytes > 900_000
            pair.client.cancel(stream)
            await pair.exchange()
            assert shared.total_bytes == connection_module.CONNECTION_BYTES

    asyncio.run(main())


def test_the_responses_of_one_turn_keep_the_budget(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(budget, "HELD_MAX_BYTES", 6_000_000)

    async def main() -> None:
        pair = Pair()
        for _ in range(100):
            request_without_reading(pair)
        pair.connection.data_received(pair.client.http.take_output())
        assert not pair.wire.open and pair.connection.measure_bytes() < 30_000_000

    asyncio.run(main())
