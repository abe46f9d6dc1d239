"""Server side of a WebSocket connection without I/O (RFC 6455).

wsproto parses the frames. This module assembles them to messages, and answers pings and the closing handshake. The opening
handshake is in `websocket_handshake`.

A client's message can have any size. The caller receives a long one as several messages, so that no connection holds more
than one piece. If the first byte of a message is its channel, each piece starts with this byte:

    [0]abcdefghij    ─►    [0]abcd  [0]efgh  [0]ij        with pieces of 4 bytes
"""

from dataclasses import dataclass, field

from wsproto.frame_protocol import CloseReason, FrameProtocol, Opcode, ParseFailed

PIECE_BYTES = 2**16
"""The size at which a message is split. It is a multiple of 4, so that each piece of a base64 text is valid base64."""


@dataclass(frozen=True, slots=True)
class Message:
    data: bytes


@dataclass(frozen=True, slots=True)
class Closed:
    """The peer has closed the connection or violated the protocol. `take()` contains the last bytes to send."""

    code: int
    reason: str


Event = Message | Closed


@dataclass(slots=True)
class WebSocketServer:
    """The server's side of one connection. `has_channels` is true if the first byte of each message is its channel."""

    has_channels: bool = False
    _frames: FrameProtocol = field(default_factory=lambda: FrameProtocol(client=False, extensions=[]))
    _message: bytearray = field(default_factory=bytearray)
    _out: list[bytes] = field(default_factory=list)
    closed: bool = False

    @property
    def unfinished_bytes(self) -> int:
        """The size of the message that has arrived only in part."""
        return len(self._message)

    def send(self, data: bytes | str) -> None:
        """Sends one binary or text message. Does nothing after the connection was closed."""
        if not self.closed:
            self._out.append(bytes(self._frames.send_data(data)))

    def close(self, code: int = CloseReason.NORMAL_CLOSURE, reason: str = "") -> None:
        if not self.closed:
            self._out.append(bytes(self._frames.close(code, reason)))
            self.closed = True

    def take(self) -> bytes:
        out = b"".join(self._out)
        self._out.clear()
        return out

    def receive(self, data: bytes) -> list[Event]:
        events: list[Event] = []
        if self.closed:
            return events
        self._frames.receive_bytes(data)
        try:
            for frame in self._frames.received_frames():
                if frame.opcode is Opcode.PING:
                    assert isinstance(frame.payload, bytes | bytearray)
                    self._out.append(bytes(self._frames.pong(bytes(frame.payload))))
                elif frame.opcode is Opcode.CLOSE:
                    assert isinstance(frame.payload, tuple)
                    return [*events, self._closed(*frame.payload)]
                elif not frame.opcode.iscontrol():
                    self._message += frame.payload.encode() if isinstance(frame.payload, str) else frame.payload  # type: ignore[arg-type]
                    events += self._split_message()
                    if frame.message_finished:
                        events.append(Message(bytes(self._message)))
                        self._message.clear()
        except ParseFailed as error:
            events.append(self._closed(error.code, str(error)))
        return events

    def take_unfinished(self) -> bytes:
        """Removes and returns the received part of a message, for a caller that reads the messages as one stream."""
        data = bytes(self._message)
        self._message.clear()
        return data

    def _split_message(self) -> list[Message]:
        """Removes and returns the full pieces of the current message. At least one byte of its data remains."""
        start = 1 if self.has_channels else 0
        end = start + PIECE_BYTES
        pieces = []
        while len(self._message) > end:
            pieces.append(Message(bytes(self._message[:end])))
            del self._message[start:end]
        return pieces

    def _closed(self, code: int, reason: str | None) -> Closed:
        self.close(CloseReason.NORMAL_CLOSURE if code == CloseReason.NO_STATUS_RCVD else code, reason or "")
        return Closed(int(code), reason or "")
