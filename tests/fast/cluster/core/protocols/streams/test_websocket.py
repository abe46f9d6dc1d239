"""The server side of WebSocket connections with a client of wsproto."""

import pytest
from wsproto.frame_protocol import CloseReason, FrameProtocol, Opcode

from k8sfromscratch.core.protocols.streams.websocket import PIECE_BYTES, Closed, Message, WebSocketServer
from k8sfromscratch.core.protocols.streams.websocket_handshake import build_handshake_response, select_protocol


def client() -> FrameProtocol:
    return FrameProtocol(client=True, extensions=[])


def heard(peer: FrameProtocol, data: bytes) -> list[tuple[Opcode, object]]:
    peer.receive_bytes(data)
    return [
        (frame.opcode, bytes(frame.payload) if isinstance(frame.payload, bytearray) else frame.payload)
        for frame in peer.received_frames()
    ]


def test_the_example_key_of_the_specification() -> None:
    """RFC 6455 §1.3."""
    head = build_handshake_response("dGhlIHNhbXBsZSBub25jZQ==", "v5.channel.k8s.io").decode()
    assert (
        "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n" in head
        and head.startswith("HTTP/1.1 101 ")
        and head.endswith("\r\n\r\n")
    )


@pytest.mark.parametrize(("offered", "chosen"), [("b, a", "b"), ("x,a", "a"), ("x", None), ("", None)])
def test_the_first_supported_subprotocol_is_selected(offered: str, chosen: str | None) -> None:
    assert select_protocol(offered, ("a", "b")) == chosen


def test_a_client_that_offers_no_protocol() -> None:
    assert select_protocol("", ("a", "")) == ""
    assert "Sec-WebSocket-Protocol" not in build_handshake_response("dGhlIHNhbXBsZSBub25jZQ==", "").decode()


def test_fragmented_messages_are_joined() -> None:
    peer, server = client(), WebSocketServer()
    wire = (
        bytes(peer.send_data(b"one", fin=False))
        + bytes(peer.ping(b"are you there"))
        + bytes(peer.send_data(b" two", fin=True))
        + bytes(peer.send_data("text"))
    )
    events = [event for i in range(len(wire)) for event in server.receive(wire[i : i + 1])]
    assert events == [Message(b"one two"), Message(b"text")]
    assert heard(peer, server.take()) == [(Opcode.PONG, b"are you there")]


def test_messages_to_the_client() -> None:
    peer, server = client(), WebSocketServer()
    server.send(bytes(70_000))
    assert b"".join(payload for _, payload in heard(peer, server.take())) == bytes(70_000)


def test_a_close_frame_is_answered_and_ends_the_connection() -> None:
    peer, server = client(), WebSocketServer()
    assert server.receive(bytes(peer.close(CloseReason.GOING_AWAY, "bye"))) == [Closed(1001, "bye")]
    server.send(b"more")
    assert heard(peer, server.take()) == [(Opcode.CLOSE, (CloseReason.GOING_AWAY, "bye"))]
    assert server.receive(b"anything") == []


@pytest.mark.parametrize(
    ("wire", "code"),
    [
        (bytes.fromhex("8201ff"), CloseReason.PROTOCOL_ERROR),  # not masked
        (bytes.fromhex("f28000000000"), CloseReason.PROTOCOL_ERROR),  # reserved bits
    ],
)
def test_a_protocol_error_closes_the_connection(wire: bytes, code: CloseReason) -> None:
    peer, server = client(), WebSocketServer()
    (event,) = server.receive(wire)
    assert isinstance(event, Closed) and event.code == code
    assert [payload[0] for opcode, payload in heard(peer, server.take()) if opcode is Opcode.CLOSE] == [code]


@pytest.mark.parametrize(
    ("size_bytes", "pieces"), [(PIECE_BYTES, [PIECE_BYTES]), (2 * PIECE_BYTES + 1, [PIECE_BYTES, PIECE_BYTES, 1])]
)
def test_each_piece_of_a_long_message_starts_with_its_channel(size_bytes: int, pieces: list[int]) -> None:
    events = WebSocketServer(has_channels=True).receive(bytes(client().send_data(b"c" + bytes(size_bytes))))
    assert events == [Message(b"c" + bytes(size)) for size in pieces]
