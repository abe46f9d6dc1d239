"""The gRPC client channel with servers that are silent, missing or stopping, and with several endpoints."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from k8sfromscratch.core.protocols.rpc import grpc
from k8sfromscratch.core.protocols.rpc.frames import STREAM_NUMBER_MAX
from k8sfromscratch.storage import channel as channel_module
from k8sfromscratch.storage.channel import Channel
from k8sfromscratch.storage.interface import Unavailable

METHOD = "/s/M"


class EchoServer(asyncio.Protocol):
    """Sends each message back. With `silent`, it only reads."""

    silent = False
    pings = True
    made: list["EchoServer"]

    def __init__(self) -> None:
        self.rpc = grpc.GrpcServer()
        self.transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        self.made.append(self)
        self.flush()

    def data_received(self, data: bytes) -> None:
        for event in self.rpc.receive(data):
            if isinstance(event, grpc.Message) and not self.silent:
                self.rpc.reply(event.stream, event.data)
        self.flush()

    def flush(self) -> None:
        output = self.rpc.http.take_output()
        if self.transport is not None and self.pings:
            self.transport.write(output)


def run(scenario: Callable[[Channel, type[EchoServer]], Awaitable[None]]) -> None:
    class Server(EchoServer):
        made: list[EchoServer] = []

    async def main() -> None:
        server = await asyncio.get_running_loop().create_server(Server, "127.0.0.1", 0)
        channel = Channel([f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"])
        try:
            async with asyncio.timeout(60):
                await scenario(channel, Server)
        finally:
            await channel.close()
            for connection in Server.made:
                if connection.transport is not None:
                    connection.transport.abort()
            server.close()

    asyncio.run(main())


def test_calls_share_one_connection() -> None:
    async def scenario(channel: Channel, server: type[EchoServer]) -> None:
        answers = await asyncio.gather(*(channel.call(METHOD, b"%d" % number) for number in range(100)))
        assert answers == [b"%d" % number for number in range(100)]
        assert len(server.made) == 1

    run(scenario)


def test_silent_connection_is_closed_and_the_next_call_reconnects(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def scenario(channel: Channel, server: type[EchoServer]) -> None:
        assert await channel.call(METHOD, b"1") == b"1"
        server.silent, server.pings = True, False
        watching = await channel.open(METHOD)
        with monkeypatch.context() as impatient, pytest.raises(Unavailable, match="sent nothing"):
            impatient.setattr(channel_module, "PING_EVERY_S", 0.02)
            watched_over(channel)
            await anext(aiter(watching))
        server.silent, server.pings = False, True
        assert await channel.call(METHOD, b"2") == b"2"
        assert len(server.made) == 2

    run(scenario)


def watched_over(channel: Channel) -> bool:
    """Runs the regular check and returns whether it sent a ping."""
    assert channel._connection is not None
    channel._connection._watch_over()
    return channel._connection._asked


def test_idle_watch_on_a_live_connection_remains_open() -> None:
    async def scenario(channel: Channel, server: type[EchoServer]) -> None:
        server.silent = True
        watching = asyncio.ensure_future(anext(aiter(await channel.open(METHOD))))
        assert channel._connection is not None
        asked = 0
        while asked < 3:
            if watched_over(channel):
                asked += 1
                while not channel._connection._heard:
                    await asyncio.sleep(0)
        assert not watching.done() and len(server.made) == 1
        watching.cancel()

    run(scenario)


def test_unanswered_calls_time_out_and_the_connection_remains_open(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(channel: Channel, server: type[EchoServer]) -> None:
        await channel.open(METHOD)  # connect first, which may take longer
        server.silent = True
        with monkeypatch.context() as impatient:
            impatient.setattr(channel_module, "CALL_S", 0.05)
            overdue = await asyncio.gather(
                *(channel.call(METHOD, b"%d" % number) for number in range(3)), return_exceptions=True
            )
        assert all(isinstance(error, Unavailable) and "no response of the store" in str(error) for error in overdue)
        server.silent = False
        assert await channel.call(METHOD, b"later") == b"later"
        assert len(server.made) == 1

    run(scenario)


def test_stopping_server_finishes_its_calls_and_gets_no_new_ones() -> None:
    async def scenario(channel: Channel, server: type[EchoServer]) -> None:
        await channel.call(METHOD, b"1")
        server.silent = True
        watching = await channel.open(METHOD)
        watching.send(b"kept")
        first = server.made[0]
        while not first.rpc._calls:
            await asyncio.sleep(0)
        first.rpc.http.go_away()
        first.flush()
        server.silent = False
        while len(server.made) == 1:
            assert await channel.call(METHOD, b"2") == b"2"
        (stream,) = first.rpc._calls
        first.rpc.send(stream, b"late")
        first.flush()
        assert await anext(aiter(watching)) == b"late"

    run(scenario)


def test_connection_without_free_stream_numbers_is_replaced() -> None:
    async def scenario(channel: Channel, server: type[EchoServer]) -> None:
        await channel.call(METHOD, b"1")
        assert channel._connection is not None
        channel._connection.rpc.http._next_stream = STREAM_NUMBER_MAX
        for number in range(3):
            assert await channel.call(METHOD, b"%d" % number) == b"%d" % number
        assert len(server.made) == 2

    run(scenario)


def test_channel_reconnects_after_a_long_outage(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(channel_module, "PAUSE_MAX_S", 0.001)

    async def scenario(channel: Channel, server: type[EchoServer]) -> None:
        channel._attempts = 100_000
        assert await channel.call(METHOD, b"1") == b"1"

    run(scenario)


def test_closing_while_connecting_fails_waiting_calls() -> None:
    async def scenario(channel: Channel, server: type[EchoServer]) -> None:
        channel._attempts = 5  # so that it pauses before the next attempt
        waiting = [asyncio.create_task(channel.call(METHOD, b"1")) for _ in range(2)]
        await asyncio.sleep(0)
        waiting[1].cancel()
        await asyncio.sleep(0)
        await channel.close()
        with pytest.raises(Unavailable, match="closed"):
            await waiting[0]
        with pytest.raises(asyncio.CancelledError):
            await waiting[1]

    run(scenario)


def test_error_for_an_unreachable_server_contains_its_address() -> None:
    async def main() -> None:
        channel = Channel(["http://127.0.0.1:1"])
        with pytest.raises(Unavailable, match=r"127\.0\.0\.1:1"):
            await channel.call(METHOD, b"")
        await channel.close()

    asyncio.run(main())


class Refusing(EchoServer):
    """A member without a leader: it accepts connections and keeps streams open, but rejects all calls."""

    def data_received(self, data: bytes) -> None:
        for event in self.rpc.receive(data):
            if isinstance(event, grpc.Message) and event.data != b"stream":
                self.rpc.finish(event.stream, grpc.UNAVAILABLE, "etcdserver: no leader")
        self.flush()


def several(
    scenario: Callable[[Channel, list[list[EchoServer]]], Awaitable[None]], *kinds: type[EchoServer] | None
) -> None:
    """Runs a scenario with a channel to several servers (None: unreachable) and their lists of connections."""

    async def main() -> None:
        servers, ports, made = [], [], []
        for kind in kinds:
            connections: list[EchoServer] = []
            each = type("Server", (kind or EchoServer,), {"made": connections})
            server = await asyncio.get_running_loop().create_server(each, "127.0.0.1", 0)
            ports.append(server.sockets[0].getsockname()[1])
            made.append(connections)
            servers.append(server)
        for kind, server in zip(kinds, servers, strict=True):
            if kind is None:
                server.close()
        channel = Channel([f"http://127.0.0.1:{port}" for port in ports])
        try:
            async with asyncio.timeout(60):
                await scenario(channel, made)
        finally:
            await channel.close()
            for connections in made:
                for connection in connections:
                    if connection.transport is not None:
                        connection.transport.abort()
            for server in servers:
                server.close()

    asyncio.run(main())


def test_unreachable_endpoint_is_skipped_within_the_call() -> None:
    async def scenario(channel: Channel, made: list[list[EchoServer]]) -> None:
        assert await channel.call(METHOD, b"1") == b"1"
        assert [len(connections) for connections in made] == [0, 1, 0]

    several(scenario, None, EchoServer, EchoServer)


def test_error_names_all_endpoints_if_none_is_reachable() -> None:
    async def scenario(channel: Channel, made: list[list[EchoServer]]) -> None:
        with pytest.raises(Unavailable) as failed:
            await channel.call(METHOD, b"1")
        assert str(failed.value).count("cannot connect to the store") == 2

    several(scenario, None, None)


def test_first_endpoint_is_tried_first_after_a_connection_is_lost() -> None:
    async def scenario(channel: Channel, made: list[list[EchoServer]]) -> None:
        await channel.call(METHOD, b"1")
        (first,) = made[0]
        assert first.transport is not None
        first.transport.abort()
        while channel._connection is not None and channel._connection.usable:
            await asyncio.sleep(0)
        assert await channel.call(METHOD, b"2") == b"2"
        assert [len(connections) for connections in made] == [2, 0]

    several(scenario, EchoServer, EchoServer)


def test_channel_changes_the_endpoint_if_a_member_is_unavailable() -> None:
    async def scenario(channel: Channel, made: list[list[EchoServer]]) -> None:
        watch = await channel.open(METHOD)
        watch.send(b"stream")
        with pytest.raises(Exception, match="no leader"):
            await channel.call(METHOD, b"1")
        with pytest.raises(Unavailable, match=r"left the store at .*: etcdserver: no leader"):
            await anext(aiter(watch))
        assert await channel.call(METHOD, b"2") == b"2"
        assert [len(connections) for connections in made] == [1, 1]

    several(scenario, Refusing, EchoServer)


class ElectingServer(EchoServer):
    """Fails a read, as a member does after an election. The response to a write waits for `commit`."""

    write = 0

    def data_received(self, data: bytes) -> None:
        for event in self.rpc.receive(data):
            if isinstance(event, grpc.Message) and event.data == b"write":
                self.write = event.stream
            elif isinstance(event, grpc.Message):
                self.rpc.finish(event.stream, grpc.UNAVAILABLE, "etcdserver: leader changed")
        self.flush()

    def commit(self) -> None:
        self.rpc.reply(self.write, b"written")
        self.flush()


def test_failed_read_does_not_abort_a_write_on_the_same_connection() -> None:
    async def scenario(channel: Channel, made: list[list[EchoServer]]) -> None:
        write = asyncio.create_task(channel.call(METHOD, b"write"))
        read = asyncio.create_task(channel.call(METHOD, b"read"))
        with pytest.raises(Exception, match="leader changed"):
            await read
        old = channel._connection
        assert await channel.call(METHOD, b"read") == b"read"
        (member,) = made[0]
        assert isinstance(member, ElectingServer)
        member.commit()
        assert await write == b"written"
        assert old is not None
        await old.lost.wait()

    several(scenario, ElectingServer, EchoServer)


class RecoveringServer(ElectingServer):
    """Fails one read when it loses its leader, and one when it learns of the new one."""

    changes = 2

    def data_received(self, data: bytes) -> None:
        for event in self.rpc.receive(data):
            if isinstance(event, grpc.Message) and event.data == b"write":
                self.write = event.stream
            elif isinstance(event, grpc.Message) and self.changes:
                self.changes -= 1
                self.rpc.finish(event.stream, grpc.UNAVAILABLE, "etcdserver: leader changed")
            elif isinstance(event, grpc.Message):
                self.rpc.reply(event.stream, event.data)
        self.flush()


def test_channel_stays_with_a_member_that_works_after_an_election() -> None:
    """The old leader has died with the write."""

    async def scenario(channel: Channel, made: list[list[EchoServer]]) -> None:
        write = asyncio.create_task(channel.call(METHOD, b"write"))
        assert await asyncio.create_task(channel.call(METHOD, b"read")) == b"read"
        (member,) = made[0]
        assert isinstance(member, RecoveringServer)
        member.rpc.finish(member.write, grpc.UNAVAILABLE, "etcdserver: request timed out")
        member.flush()
        with pytest.raises(Exception, match="timed out"):
            await write
        assert await channel.call(METHOD, b"read") == b"read"
        assert [len(connections) for connections in made] == [1, 0]

    several(scenario, RecoveringServer, EchoServer)


def test_connection_to_the_only_endpoint_remains_open_after_an_error() -> None:
    async def scenario(channel: Channel, made: list[list[EchoServer]]) -> None:
        for _ in range(3):
            with pytest.raises(Exception, match="no leader"):
                await channel.call(METHOD, b"1")
        assert [len(connections) for connections in made] == [1]

    several(scenario, Refusing)
