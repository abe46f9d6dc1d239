"""Server side of a WebSocket connection without I/O (RFC 6455).

wsproto parses the frames. This module assembles them to messages, and answers pings and the closing handshake. The opening
handshake is in `websocket_handshake`.
"""

from dataclasses import dataclass, field

from wsproto.frame_protocol import CloseReason, FrameProtocol, Opcode, ParseFailed

MESSAGE_BYTES_MAX = 2**20
"""Maximum size of a message. kubectl sends 32 KiB, but a browser may send more when a user pastes text."""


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
    """The server's side of one connection."""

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
                    if len(self._message) > MESSAGE_BYTES_MAX:
                        return [
                            *events,
                            self._closed(
                                CloseReason.MESSAGE_TOO_BIG, f"more than {MESSAGE_BYTES_MAX} bytes in a message"
                            ),
                        ]
                    if frame.message_finished:
                        events.append(Message(bytes(self._message)))
                        self._message.clear()
        except ParseFailed as error:
            events.append(self._closed(error.code, str(error)))
        return events

    def _closed(self, code: int, reason: str | None) -> Closed:
        self.close(CloseReason.NORMAL_CLOSURE if code == CloseReason.NO_STATUS_RCVD else code, reason or "")
        return Closed(int(code), reason or "")
