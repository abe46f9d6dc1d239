"""Translates exec and attach between a client with WebSocket and the kubelet with SPDY. Contains no I/O.

    client (WebSocket)                    channel   SPDY stream      kubelet
    binary message: channel byte, data       0      stdin            ◄── data
                                             1      stdout           ──► data
                                             2      stderr           ──► data
                                             3      error            ──► a metav1.Status as JSON, at the end
                                             4      resize           ◄── {"Width":80,"Height":24}
    v5 only: message [255, channel]                 FIN              half-closes the channel

With v5, `cat file | kubectl exec -i` ends, since its CLOSE message becomes SPDY's FIN. Clients with older protocols
cannot half-close a channel.

The base64 protocols use text messages instead: the digit of the channel, then the data in base64. The protocols before
v4 (`channel.k8s.io`, and no protocol) do not support a Status. Their error channel contains only its message, and
nothing after a success. Sources: KEP-4006, kubelet/pkg/cri/streaming/remotecommand.
"""

import base64
import binascii
from dataclasses import dataclass, field

import orjson

from k8sfromscratch.core.protocols.streams.spdy import (
    REFUSED_STREAM,
    Data,
    GoAway,
    Opened,
    Replied,
    Reset,
    SpdyConnection,
)
from k8sfromscratch.core.protocols.streams.websocket import Closed, WebSocketServer

PROTOCOLS = (
    "v5.channel.k8s.io",
    "v4.channel.k8s.io",
    "v4.base64.channel.k8s.io",
    "channel.k8s.io",
    "base64.channel.k8s.io",
    "",
)
SPDY_PROTOCOL = "v4.channel.k8s.io"
"""The protocol between the apiserver and the kubelet. It supports errors as Status, resize and half-close."""

STDIN, STDOUT, STDERR, ERROR, RESIZE, CLOSE = 0, 1, 2, 3, 4, 255
CHANNEL_NAMES = {ERROR: "error", STDIN: "stdin", STDOUT: "stdout", STDERR: "stderr", RESIZE: "resize"}
_FROM_CLIENT = frozenset({STDIN, RESIZE})


@dataclass(frozen=True, slots=True)
class RequestedStreams:
    """The streams that the client requests. A terminal has no separate stderr."""

    stdin: bool
    stdout: bool
    stderr: bool
    tty: bool

    def channels(self) -> list[int]:
        """Returns the channels in the order in which the kubelet expects them."""
        requested = {
            ERROR: True,
            STDIN: self.stdin,
            STDOUT: self.stdout,
            STDERR: self.stderr and not self.tty,
            RESIZE: self.tty,
        }
        return [channel for channel, wanted in requested.items() if wanted]


@dataclass(slots=True)
class Translator:
    """Translates one connection.

    The caller must send `to_kubelet()` and `to_client()` after each call. `ready` is true after the kubelet has
    accepted all streams. The caller must not read from the client before that. After `done` is true, both connections
    can be closed.
    """

    wanted: RequestedStreams
    protocol: str
    kubelet: SpdyConnection = field(default_factory=lambda: SpdyConnection(client=True))
    client: WebSocketServer = field(default_factory=lambda: WebSocketServer(has_channels=True))
    done: bool = False
    _channel_of: dict[int, int] = field(default_factory=dict)
    _stream_of: dict[int, int] = field(default_factory=dict)
    _unreplied: set[int] = field(default_factory=set)
    _open: set[int] = field(default_factory=set)
    _has_sent_error: bool = False
    _status: bytes = b""
    """What the error channel of a protocol before v4 has received."""

    def __post_init__(self) -> None:
        for channel in self.wanted.channels():
            stream = self.kubelet.open({"streamtype": CHANNEL_NAMES[channel]})
            self._channel_of[stream], self._stream_of[channel] = channel, stream
            self._unreplied.add(stream)
        self._open = {channel for channel in self._stream_of if channel not in _FROM_CLIENT}

    @property
    def ready(self) -> bool:
        return not self._unreplied

    def to_kubelet(self) -> bytes:
        return self.kubelet.take()

    def to_client(self) -> bytes:
        return self.client.take()

    def from_client(self, data: bytes) -> None:
        """Processes data from the client. Closes the connection after a protocol error."""
        for event in self.client.receive(data):
            if isinstance(event, Closed):
                self.done = True
                return
            self._handle_message(event.data)

    def from_kubelet(self, data: bytes) -> None:
        """Processes data from the kubelet. Raises SpdyError."""
        for event in self.kubelet.receive(data):
            match event:
                case Replied(stream):
                    self._unreplied.discard(stream)
                    if self.ready:
                        # The client waits for this empty message, which shows that the command runs.
                        self._send(min(self._open - {ERROR}, default=ERROR), b"")
                case Data(stream, piece, fin):
                    self._forward_output(stream, piece, fin)
                case Reset(stream):
                    self._unreplied.discard(stream)
                    self._forward_output(stream, b"", True)
                case Opened(stream):
                    self.kubelet.reset(stream, REFUSED_STREAM)
                case GoAway():
                    pass

    def handle_kubelet_disconnect(self, status: bytes) -> None:
        """Ends the client's connection after the kubelet's connection has ended.

        If the kubelet did not report the command's result, the client gets `status`, which describes the failure.
        """
        if not self._has_sent_error:
            self._send_error(status)
        self._finish()

    def _forward_output(self, stream: int, piece: bytes, fin: bool) -> None:
        channel = self._channel_of.get(stream)
        if channel is None or channel in _FROM_CLIENT:
            return
        if piece:
            if channel == ERROR:
                self._has_sent_error = True
                self._send_error(piece)
            else:
                self._send(channel, piece)
        if fin:
            self._open.discard(channel)
            if not self._open and self._has_sent_error:
                self._finish()

    def _send(self, channel: int, data: bytes) -> None:
        if "base64" in self.protocol:
            self.client.send(f"{channel}{base64.b64encode(data).decode()}")
        else:
            self.client.send(bytes([channel]) + data)

    def _send_error(self, piece: bytes) -> None:
        if self.protocol.startswith("v"):
            self._send(ERROR, piece)
        else:
            self._status += piece

    def _finish(self) -> None:
        if message := _failure_message(self._status):
            self._send(ERROR, message)
        self.client.close()
        self.done = True

    def _handle_message(self, data: bytes) -> None:
        if not data:
            return
        channel, payload = data[0], data[1:]
        if "base64" in self.protocol:
            try:
                channel, payload = channel - ord("0"), base64.b64decode(payload, validate=True)
            except binascii.Error:
                return
        if channel == CLOSE and self.protocol == PROTOCOLS[0]:
            closed = self._stream_of.get(payload[0]) if payload else None
            if closed is not None:
                self.kubelet.send(closed, b"", fin=True)
        elif channel in _FROM_CLIENT and channel in self._stream_of and payload:
            self.kubelet.send(self._stream_of[channel], payload)


def _failure_message(status: bytes) -> bytes:
    """Returns the message of a Status that is encoded as JSON, or b"" if the command succeeded."""
    try:
        decoded = orjson.loads(status or b"{}")
        return b"" if decoded.get("status") in (None, "Success") else str(decoded.get("message") or "").encode()
    except (ValueError, AttributeError):
        return status
