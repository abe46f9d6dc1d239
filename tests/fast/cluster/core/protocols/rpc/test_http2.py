"""Tests HTTP/2 connections and gRPC calls without sockets: valid frames, protocol errors, flow control."""

import struct

import hpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.core.protocols.rpc import frames, grpc, http2
from k8sfromscratch.core.protocols.rpc.frames import PREFACE, frame
from k8sfromscratch.core.protocols.rpc.headers import encode_headers, header
from k8sfromscratch.core.protocols.rpc.http2 import Http2Connection, Limits
from tests.support.cluster.core.http2 import read_frames

REQUEST = encode_headers(
    [(":method", "POST"), (":path", "/s/M"), (":scheme", "http"), ("content-type", "application/grpc")]
)


def server(limits: Limits = Limits()) -> Http2Connection:
    connection = Http2Connection(client=False, limits=limits)
    connection.receive(PREFACE + frame(frames.SETTINGS, 0, 0))
    connection.take_output()
    return connection


def test_received_bytes_may_be_split_anywhere() -> None:
    data = (
        PREFACE
        + frame(frames.SETTINGS, 0, 0)
        + frame(frames.HEADERS, frames.END_HEADERS, 1, REQUEST)
        + frame(frames.DATA, frames.END_STREAM, 1, b"xyz")
    )
    whole = Http2Connection(client=False).receive(data)
    one = Http2Connection(client=False)
    pieces = [event for byte in data for event in one.receive(bytes([byte]))]
    assert pieces == whole
    assert [type(event).__name__ for event in whole] == ["HeadersReceived", "DataReceived"]


def test_hpack_library_decodes_our_headers() -> None:
    headers = [("a", "b" * 300), ("grpc-status", "0"), ("c", "")]
    assert [(str(n), str(v)) for n, v in hpack.Decoder().decode(encode_headers(headers))] == headers


def test_header_block_that_changes_the_table_is_not_cached() -> None:
    connection, encoder = server(), hpack.Encoder()
    stream = 1
    for _ in range(3):
        for value in ("one", "two"):
            headers = [(":method", "POST"), (":path", "/m"), ("x", value)]
            events = connection.receive(
                frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, stream, encoder.encode(headers))
            )
            assert header(events[0].headers, "x") == value
            stream += 2


def test_headers_with_continuation_padding_and_priority() -> None:
    connection = server()
    padded = bytes([3]) + b"\0" * 5 + REQUEST[:10] + b"\0\0\0"
    events = connection.receive(
        frame(frames.HEADERS, frames.PADDED | frames.PRIORITY_FLAG, 1, padded)
        + frame(frames.CONTINUATION, frames.END_HEADERS, 1, REQUEST[10:])
    )
    assert header(events[0].headers, ":path") == "/s/M"


def test_data_and_trailers_wait_for_the_peers_flow_control_window() -> None:
    connection = server()
    connection.receive(frame(frames.SETTINGS, 0, 0, struct.pack("!HL", 4, 10)))
    connection.receive(frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, 1, REQUEST))
    connection.take_output()
    connection.send_data(1, b"0123456789abcdef")
    connection.send_headers(1, b"", end=True)
    sent = read_frames(connection.take_output())
    assert [(kind, body) for kind, _, _, body in sent] == [(frames.DATA, b"0123456789")]
    assert connection.pending_bytes(1) == 6
    connection.receive(frame(frames.WINDOW_UPDATE, 0, 1, struct.pack("!L", 100)))
    rest = read_frames(connection.take_output())
    assert [(kind, body) for kind, _, _, body in rest] == [(frames.DATA, b"abcdef"), (frames.HEADERS, b"")]


def test_long_header_block_is_split_into_continuation_frames() -> None:
    connection = server()
    connection.receive(frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, 1, REQUEST))
    connection.take_output()
    block = encode_headers([("grpc-message", "x" * 40_000)])
    connection.send_headers(1, block, end=True)
    sent = read_frames(connection.take_output())
    assert [(kind, flags) for kind, flags, _, _ in sent] == [
        (frames.HEADERS, frames.END_STREAM),
        (frames.CONTINUATION, 0),
        (frames.CONTINUATION, frames.END_HEADERS),
    ]
    assert b"".join(body for *_, body in sent) == block and max(len(body) for *_, body in sent) == 16384


def test_too_many_streams_are_refused_and_the_connection_remains_open() -> None:
    connection = server(Limits(streams=2))
    for stream in (1, 3, 5):
        connection.receive(frame(frames.HEADERS, frames.END_HEADERS, stream, REQUEST))
    assert read_frames(connection.take_output()) == [
        (frames.RST_STREAM, 0, 5, struct.pack("!L", frames.REFUSED_STREAM))
    ]
    connection.reset(1)
    assert connection.receive(frame(frames.HEADERS, frames.END_HEADERS, 7, REQUEST))


def test_client_detects_that_all_stream_numbers_are_used() -> None:
    client = Http2Connection(client=True)
    client._next_stream = frames.STREAM_NUMBER_MAX
    assert not client.is_exhausted
    client.open_stream(REQUEST)
    assert client.is_exhausted


def test_received_data_leads_to_window_updates() -> None:
    connection = server()
    connection.receive(frame(frames.HEADERS, frames.END_HEADERS, 1, REQUEST))
    chunk = b"x" * 2**20
    for _ in range(9):
        connection.receive(frame(frames.DATA, 0, 1, chunk))
    updates = {stream for kind, _, stream, _ in read_frames(connection.take_output()) if kind == frames.WINDOW_UPDATE}
    assert updates == {0, 1}


def test_ping_is_acknowledged() -> None:
    connection = server()
    connection.receive(frame(frames.PING, 0, 0, b"12345678"))
    assert read_frames(connection.take_output()) == [(frames.PING, frames.ACK, 0, b"12345678")]


@pytest.mark.parametrize(
    ("data", "code"),
    [
        (frame(frames.DATA, 0, 5, b"x"), frames.PROTOCOL_ERROR),
        (frame(frames.HEADERS, frames.END_HEADERS, 2, REQUEST), frames.PROTOCOL_ERROR),
        (frame(frames.CONTINUATION, 0, 1, b""), frames.PROTOCOL_ERROR),
        (frame(frames.HEADERS, 0, 1, REQUEST) + frame(frames.PING, 0, 0, b"12345678"), frames.PROTOCOL_ERROR),
        (frame(frames.SETTINGS, 0, 0, b"12345"), frames.FRAME_SIZE_ERROR),
        (frame(frames.PING, 0, 0, b"123"), frames.FRAME_SIZE_ERROR),
        (frame(frames.WINDOW_UPDATE, 0, 0, struct.pack("!L", 0)), frames.FLOW_CONTROL_ERROR),
        (frame(frames.PUSH_PROMISE, 0, 1, b""), frames.PROTOCOL_ERROR),
        (frame(frames.SETTINGS, 0, 1), frames.PROTOCOL_ERROR),
        (frame(frames.HEADERS, frames.END_HEADERS | frames.PRIORITY_FLAG, 1, b"\0"), frames.FRAME_SIZE_ERROR),
        (frame(frames.HEADERS, frames.END_HEADERS, 1, b"\xff\xff\xff\xff\xff"), frames.COMPRESSION_ERROR),
        (struct.pack("!HBBBL", 0xFFFF, 0xFF, 0, 0, 1), frames.FRAME_SIZE_ERROR),
    ],
)
def test_protocol_error_sends_goaway_and_closes_the_connection(data: bytes, code: int) -> None:
    connection = server()
    closed = connection.receive(data)[-1]
    assert isinstance(closed, http2.ConnectionClosed) and closed.code == code
    kind, _, _, body = read_frames(connection.take_output())[-1]
    assert kind == frames.GOAWAY and struct.unpack_from("!LL", body)[1] == code
    assert connection.receive(frame(frames.PING, 0, 0, b"12345678")) == []


@given(st.binary(max_size=400))
def test_arbitrary_bytes_never_raise_an_exception(data: bytes) -> None:
    connection = server()
    connection.receive(data)
    grpc_server = grpc.GrpcServer()
    grpc_server.receive(PREFACE + data)


def exchange(
    client: grpc.GrpcClient, serving: grpc.GrpcServer
) -> tuple[list[grpc.ServerEvent], list[grpc.ClientEvent]]:
    """Transfers output in both directions until neither side has any.

    Returns the events of the server and of the client.
    """
    at_server: list[grpc.ServerEvent] = []
    at_client: list[grpc.ClientEvent] = []
    while True:
        up, down = client.http.take_output(), serving.http.take_output()
        if not up and not down:
            return at_server, at_client
        at_server += serving.receive(up)
        at_client += client.receive(down)


def test_unary_call_returns_a_response() -> None:
    client, serving = grpc.GrpcClient("a", secure=False), grpc.GrpcServer()
    stream = client.call("/s/M", [("grpc-timeout", "250m")])
    client.send(stream, b"question", end=True)
    events, _ = exchange(client, serving)
    called, message, half = events
    assert isinstance(called, grpc.CallStarted) and called.method == "/s/M" and called.timeout_s == 0.25
    assert message == grpc.Message(stream, b"question") and half == grpc.HalfClosed(stream)
    serving.reply(stream, b"answer")
    _, answers = exchange(client, serving)
    assert answers == [grpc.Message(stream, b"answer"), grpc.Finished(stream, grpc.OK, "")]
    assert client.http.open_streams == serving.http.open_streams == 0


def test_error_message_may_contain_any_text() -> None:
    client, serving = grpc.GrpcClient("a", secure=False), grpc.GrpcServer()
    stream = client.call("/s/M")
    exchange(client, serving)
    serving.finish(stream, grpc.NOT_FOUND, "nothing at 100% — “there”\n")
    _, events = exchange(client, serving)
    assert events == [grpc.Finished(stream, grpc.NOT_FOUND, "nothing at 100% — “there”\n")]


def test_message_larger_than_window_and_frame_arrives_complete() -> None:
    client, serving = grpc.GrpcClient("a", secure=False), grpc.GrpcServer()
    big = bytes(range(256)) * (http2.WINDOW_BYTES // 256 + 1000)
    stream = client.call("/s/M")
    client.send(stream, big, end=True)
    events, _ = exchange(client, serving)
    assert [e.data for e in events if isinstance(e, grpc.Message)] == [big]
    serving.send(stream, big)
    serving.finish(stream)
    _, answers = exchange(client, serving)
    assert [e.data for e in answers if isinstance(e, grpc.Message)] == [big]
    assert answers[-1] == grpc.Finished(stream, grpc.OK, "")


@given(st.lists(st.binary(max_size=40), min_size=1, max_size=5), st.lists(st.integers(1, 60), max_size=30))
def test_messages_may_be_split_into_any_frames(messages: list[bytes], cuts: list[int]) -> None:
    client, serving = grpc.GrpcClient("a", secure=False), grpc.GrpcServer()
    stream = client.call("/s/M")
    data, at = b"".join(grpc.frame_message(message) for message in messages), 0
    for cut in [*cuts, len(data)]:
        client.http.send_data(stream, data[at : at + cut], end=at < len(data) <= at + cut)
        at += cut
    events, _ = exchange(client, serving)
    assert [event.data for event in events if isinstance(event, grpc.Message)] == messages
    assert events[-1] == grpc.HalfClosed(stream)


def test_server_rejects_messages_above_its_size_limit() -> None:
    for size, refused in ((100, False), (101, True)):
        for pieces in (1, 2):
            client, serving = grpc.GrpcClient("a", secure=False), grpc.GrpcServer(message_max_bytes=100)
            stream = client.call("/s/M")
            data = grpc.frame_message(b"x" * size)
            for piece in range(pieces):
                client.http.send_data(stream, data[piece * 50 : None if piece == pieces - 1 else 50])
            events, answers = exchange(client, serving)
            assert (grpc.Cancelled(stream) in events) is refused
            assert [(e.code, e.text) for e in answers if isinstance(e, grpc.Finished)] == (
                [(grpc.RESOURCE_EXHAUSTED, "grpc: received message larger than max (101 vs. 100)")] if refused else []
            )


def test_server_reports_a_canceled_call_and_sends_nothing_more() -> None:
    client, serving = grpc.GrpcClient("a", secure=False), grpc.GrpcServer()
    stream = client.call("/s/M")
    exchange(client, serving)
    client.cancel(stream)
    events, _ = exchange(client, serving)
    assert events == [grpc.Cancelled(stream)]
    serving.send(stream, b"late")
    serving.finish(stream)
    assert exchange(client, serving) == ([], [])


def test_compressed_truncated_and_too_large_messages_are_rejected() -> None:
    for body, code in (
        (b"\1\0\0\0\1x", grpc.UNIMPLEMENTED),
        (b"\0\0\0\0\5x", grpc.INTERNAL),
        (b"\0\xff\xff\xff\xff", grpc.RESOURCE_EXHAUSTED),
    ):
        client, serving = grpc.GrpcClient("a", secure=False), grpc.GrpcServer()
        stream = client.call("/s/M")
        client.http.send_data(stream, body, end=True)
        exchange(client, serving)
        assert serving.http.open_streams == 0, code


@given(st.binary(max_size=60), st.lists(st.integers(1, 70), max_size=10), st.booleans())
def test_unary_request_may_be_split_into_any_frames(message: bytes, cuts: list[int], ended_apart: bool) -> None:
    client, serving = grpc.GrpcClient("a", secure=False), grpc.GrpcServer(unary={"/s/M"})
    stream = client.call("/s/M", [("x", "y")])
    data, at = grpc.frame_message(message), 0
    for cut in [*cuts, len(data)]:
        client.http.send_data(stream, data[at : at + cut], end=at < len(data) <= at + cut and not ended_apart)
        at += cut
    if ended_apart:
        client.half_close(stream)
    (request,), _ = exchange(client, serving)
    assert isinstance(request, grpc.Request)
    assert (request.stream, request.head.method, request.message) == (stream, "/s/M", message)
    assert header(request.head.metadata, "x") == "y"
    serving.reply(stream, b"answer")
    _, answers = exchange(client, serving)
    assert answers == [grpc.Message(stream, b"answer"), grpc.Finished(stream, grpc.OK, "")]
    assert client.http.open_streams == serving.http.open_streams == 0


def test_unary_call_without_a_complete_request_is_rejected() -> None:
    for body, text in (
        (b"", "the call ended without a request"),
        (b"\0\0\0", "the request ends in the middle of a message"),
    ):
        client, serving = grpc.GrpcClient("a", secure=False), grpc.GrpcServer(unary={"/s/M"})
        stream = client.call("/s/M")
        client.http.send_data(stream, body, end=True)
        _, answers = exchange(client, serving)
        assert answers == [grpc.Finished(stream, grpc.INTERNAL, f"grpc: {text}")]
        assert serving.http.open_streams == 0


def test_further_messages_of_a_unary_call_are_ignored() -> None:
    client, serving = grpc.GrpcClient("a", secure=False), grpc.GrpcServer(unary={"/s/M"})
    stream = client.call("/s/M")
    client.send(stream, b"one")
    client.send(stream, b"two", end=True)
    events, answers = exchange(client, serving)
    assert [event.message for event in events if isinstance(event, grpc.Request)] == [b"one"] and len(events) == 1
    assert answers == []


def test_cached_headers_are_not_mixed_up_between_calls() -> None:
    """The server caches headers by object identity, which Python may reuse for other headers."""
    client, serving = grpc.GrpcClient("a", secure=False), grpc.GrpcServer(unary={"/s/A", "/s/B"})
    for turn in range(grpc.HEADS_MAX + 20):
        for method in ("/s/A", "/s/B"):
            stream = client.call(method, [("turn", str(turn))])
            client.send(stream, b"", end=True)
            (request,), _ = exchange(client, serving)
            assert isinstance(request, grpc.Request)
            assert request.head.method == method and header(request.head.metadata, "turn") == str(turn)
            serving.reply(stream, b"")
