"""An HTTP/2 client without a socket. It sends single frames, and opens its flow-control windows only on request."""

import struct
from collections import defaultdict
from dataclasses import dataclass, field

import hpack

from k8sfromscratch.component_base.http.http2_connection import Http2ServerConnection
from k8sfromscratch.component_base.http.shared import Shared
from k8sfromscratch.core.protocols.rpc import frames
from tests.support.cluster.component_base.http_connection import Wire
from tests.support.cluster.core.http2 import read_frames


@dataclass
class Answer:
    """What the server has sent on one stream."""

    statuses: list[int] = field(default_factory=list)
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    has_ended: bool = False
    reset: int | None = None
    granted_bytes: int = 0


class Http2Peer(Wire):
    """While `is_reading` is false, each write fills the server's buffer."""

    def __init__(self, shared: Shared, *, window_bytes: int = 2**24, streams_max: int = 100) -> None:
        super().__init__()
        self.answers = defaultdict[int, Answer](Answer)
        self.settings: dict[int, int] = {}
        self.pings: list[bytes] = []
        self.goaways: list[tuple[int, int]] = []
        """The last stream and the error code of each."""
        self.is_reading, self._last_stream = True, -1
        self._encoder, self._decoder = hpack.Encoder(), hpack.Decoder()
        self.connection = Http2ServerConnection(shared, streams_max)
        self.connection.connection_made(self)
        self.connection.data_received(frames.PREFACE)
        self.send(frames.SETTINGS, 0, 0, struct.pack("!HL", frames.INITIAL_WINDOW_SIZE, window_bytes))
        self.grant(0, 2**30)

    def send(self, kind: int, flags: int, stream: int, payload: bytes = b"") -> None:
        self.connection.data_received(frames.frame(kind, flags, stream, payload))

    def request(self, method: str, path: str, headers: dict[str, str] | None = None, *, end: bool = True) -> int:
        self._last_stream += 2
        fields = {":method": method, ":scheme": "https", ":path": path, **(headers or {})}
        kind, flags, block = (
            frames.HEADERS,
            frames.END_STREAM if end else 0,
            self._encoder.encode(fields, huffman=False),
        )
        while block:
            part, block = block[: frames.DEFAULT_FRAME_BYTES], block[frames.DEFAULT_FRAME_BYTES :]
            self.send(kind, flags if block else flags | frames.END_HEADERS, self._last_stream, part)
            kind, flags = frames.CONTINUATION, 0
        return self._last_stream

    def upload(self, stream: int, data: bytes, *, end: bool = True) -> None:
        for start in range(0, len(data), frames.DEFAULT_FRAME_BYTES):
            self.send(frames.DATA, 0, stream, data[start : start + frames.DEFAULT_FRAME_BYTES])
        if end:
            self.send(frames.DATA, frames.END_STREAM, stream)

    def grant(self, stream: int, size_bytes: int) -> None:
        self.send(frames.WINDOW_UPDATE, 0, stream, struct.pack("!L", size_bytes))

    def cancel(self, stream: int) -> None:
        self.send(frames.RST_STREAM, 0, stream, struct.pack("!L", frames.CANCEL))

    def leave(self) -> None:
        vars(self).pop("connection").connection_lost(None)

    def write(self, data: bytes | bytearray | memoryview) -> None:
        for kind, flags, stream, payload in read_frames(bytes(data)):
            answer = self.answers[stream]
            answer.has_ended |= kind in (frames.DATA, frames.HEADERS) and bool(flags & frames.END_STREAM)
            if kind == frames.DATA:
                answer.body += payload
            elif kind == frames.HEADERS:
                answer.headers = {str(name): str(value) for name, value in self._decoder.decode(payload)}
                answer.statuses.append(int(answer.headers.pop(":status")))
            elif kind == frames.RST_STREAM:
                answer.reset = int.from_bytes(payload)
            elif kind == frames.WINDOW_UPDATE:
                answer.granted_bytes += int.from_bytes(payload)
            elif kind == frames.SETTINGS:
                self.settings.update(struct.iter_unpack("!HL", payload))
            elif kind == frames.PING:
                self.pings.append(payload)
            elif kind == frames.GOAWAY:
                self.goaways.append(struct.unpack_from("!LL", payload))
        if not self.is_reading:
            self.connection.pause_writing()
