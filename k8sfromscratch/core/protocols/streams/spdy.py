"""SPDY/3.1 without I/O: `receive` converts bytes to events, and `take` returns the bytes to send.

Kubernetes uses SPDY to multiplex exec, attach and port-forward (draft-mbelshe-httpbis-spdy-00, in the dialect of
spdystream).

    SYN_STREAM  opens a stream, with headers      data frames contain the bytes of a stream, in both directions
    SYN_REPLY   accepts a stream                  FIN in a frame half-closes the stream, RST_STREAM ends it at once
    PING        answered automatically            GOAWAY: the peer opens no more streams

Headers are compressed with one zlib stream for each direction, with a predefined dictionary. There is no flow control
per stream: spdystream sends no WINDOW_UPDATE and ignores it, and so does this module. spdystream drops data for a
stream that it has not accepted yet, so callers must wait for `Replied` before they send.
"""

import struct
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field

_SYN_STREAM, _SYN_REPLY, _RST_STREAM, _SETTINGS, _PING, _GOAWAY, _HEADERS, _WINDOW_UPDATE = 1, 2, 3, 4, 6, 7, 8, 9
_VERSION = 3
_FIN = 0x01

PROTOCOL_ERROR, REFUSED_STREAM = 1, 3

HEADERS_BYTES_MAX = 64 * 1024
"""Maximum size of a control frame, compressed and uncompressed. The headers of Kubernetes are much smaller."""
DATA_BYTES_MAX = 2**24 - 1

_DICTIONARY_NAMES = (
    "options head post put delete trace accept accept-charset accept-encoding accept-language accept-ranges age allow"
    " authorization cache-control connection content-base content-encoding content-language content-length"
    " content-location content-md5 content-range content-type date etag expect expires from host if-match"
    " if-modified-since if-none-match if-range if-unmodified-since last-modified location max-forwards pragma"
    " proxy-authenticate proxy-authorization range referer retry-after server te trailer transfer-encoding upgrade"
    " user-agent vary via warning www-authenticate method get status"
)
_DICTIONARY_WORDS = [
    *_DICTIONARY_NAMES.split(),
    "200 OK",
    "version",
    "HTTP/1.1",
    "url",
    "public",
    "set-cookie",
    "keep-alive",
    "origin",
]
_DICTIONARY_TAIL = (
    "100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505203 Non-Authoritative"
    " Information204 No Content"
    "301 Moved Permanently400 Bad Request401 Unauthorized403 Forbidden404 Not Found500 Internal Server Error501 Not"
    " Implemented503 Service Unavailable"
    "Jan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec 00:00:00 Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMT"
    "chunked,text/html,image/png,image/jpg,image/gif,application/xml,application/xhtml+xml,text/plain,text/javascript,"
    "publicprivatemax-age=gzip,deflate,sdchcharset=utf-8charset=iso-8859-1,utf-,*,enq=0."
)
DICTIONARY = (
    b"".join(struct.pack(">I", len(word)) + word.encode() for word in _DICTIONARY_WORDS) + _DICTIONARY_TAIL.encode()
)
"""The dictionary of §2.6.10.1. Both sides compare its Adler-32 checksum, e3c6a7c2."""


class SpdyError(Exception):
    """The peer has violated the protocol. The connection must be closed."""


@dataclass(frozen=True, slots=True)
class Opened:
    """The peer has opened a stream. The caller must call `reply` or `reset`."""

    stream: int
    headers: Mapping[str, str]
    fin: bool


@dataclass(frozen=True, slots=True)
class Replied:
    """The peer has accepted a stream that this side opened."""

    stream: int
    headers: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Data:
    """Received data of a stream. `fin` is true for the last part, which may be empty."""

    stream: int
    data: bytes
    fin: bool


@dataclass(frozen=True, slots=True)
class Reset:
    stream: int
    status: int


@dataclass(frozen=True, slots=True)
class GoAway:
    status: int


Event = Opened | Replied | Data | Reset | GoAway


@dataclass(slots=True)
class SpdyConnection:
    """One side of a connection. Streams of the client have odd numbers, streams of the server even ones."""

    client: bool
    _next: int = field(init=False)
    _received: bytearray = field(default_factory=bytearray)
    _out: list[bytes] = field(default_factory=list)
    _left: int = 0
    """Remaining bytes of the current data frame."""
    _stream: int = 0
    _fin: bool = False
    _deflate: "zlib._Compress" = field(init=False)
    _inflate: "zlib._Decompress" = field(init=False)

    def __post_init__(self) -> None:
        self._next = 1 if self.client else 2
        self._deflate = zlib.compressobj(zlib.Z_BEST_SPEED, zdict=DICTIONARY)
        self._inflate = zlib.decompressobj(zdict=DICTIONARY)

    # -- to the peer

    def open(self, headers: Mapping[str, str]) -> int:
        """Opens a stream and returns its number. Converts header names to lower case."""
        stream, self._next = self._next, self._next + 2
        self._send_control_frame(
            _SYN_STREAM, 0, struct.pack(">IIBB", stream, 0, 0, 0) + self._compress_headers(headers)
        )
        return stream

    def reply(self, stream: int, headers: Mapping[str, str] | None = None) -> None:
        self._send_control_frame(_SYN_REPLY, 0, struct.pack(">I", stream) + self._compress_headers(headers or {}))

    def send(self, stream: int, data: bytes, *, fin: bool = False) -> None:
        first, rest = data[:DATA_BYTES_MAX], data[DATA_BYTES_MAX:]
        while rest:
            self._out.append(struct.pack(">II", stream, len(first)) + first)
            first, rest = rest[:DATA_BYTES_MAX], rest[DATA_BYTES_MAX:]
        self._out.append(struct.pack(">II", stream, (_FIN << 24 if fin else 0) | len(first)) + first)

    def reset(self, stream: int, status: int) -> None:
        self._send_control_frame(_RST_STREAM, 0, struct.pack(">II", stream, status))

    def go_away(self) -> None:
        self._send_control_frame(_GOAWAY, 0, struct.pack(">II", 0, 0))

    def take(self) -> bytes:
        """Returns the bytes that must be sent to the peer now."""
        out = b"".join(self._out)
        self._out.clear()
        return out

    # -- from the peer

    def receive(self, data: bytes) -> list[Event]:
        """Processes received bytes and returns the events. Raises SpdyError."""
        self._received += data
        events: list[Event] = []
        while self._step(events):
            pass
        return events

    def _step(self, events: list[Event]) -> bool:
        """Processes one control frame or a part of a data frame. Returns False if more bytes are needed."""
        if self._left:
            if not self._received:
                return False
            piece = bytes(self._received[: self._left])
            del self._received[: len(piece)]
            self._left -= len(piece)
            events.append(Data(self._stream, piece, self._fin and not self._left))
            return True
        if len(self._received) < 8:
            return False
        first, second = struct.unpack_from(">II", self._received)
        flags, length = second >> 24, second & 0xFFFFFF
        if not first >> 31:
            del self._received[:8]
            self._stream, self._fin, self._left = first, bool(flags & _FIN), length
            if not length:
                events.append(Data(self._stream, b"", self._fin))
            return True
        if (first >> 16) & 0x7FFF != _VERSION:
            raise SpdyError(f"a frame of SPDY version {(first >> 16) & 0x7FFF}, expected {_VERSION}")
        if length > HEADERS_BYTES_MAX:
            raise SpdyError(f"a control frame of {length} bytes, the maximum is {HEADERS_BYTES_MAX}")
        if len(self._received) < 8 + length:
            return False
        payload = bytes(self._received[8 : 8 + length])
        del self._received[: 8 + length]
        try:
            self._process_control_frame(first & 0xFFFF, flags, payload, events)
        except struct.error as error:
            raise SpdyError(f"a control frame of type {first & 0xFFFF} is too short") from error
        return True

    def _process_control_frame(self, kind: int, flags: int, payload: bytes, events: list[Event]) -> None:
        if kind == _SYN_STREAM:
            (stream,) = struct.unpack_from(">I", payload)
            events.append(Opened(stream & 0x7FFFFFFF, self._decompress_headers(payload[10:]), bool(flags & _FIN)))
        elif kind == _SYN_REPLY:
            (stream,) = struct.unpack_from(">I", payload)
            events.append(Replied(stream & 0x7FFFFFFF, self._decompress_headers(payload[4:])))
            if flags & _FIN:
                events.append(Data(stream & 0x7FFFFFFF, b"", True))
        elif kind == _HEADERS:
            (stream,) = struct.unpack_from(">I", payload)
            # Kubernetes does not send these frames. They must be decompressed anyway, since the compressed stream
            # contains them.
            self._decompress_headers(payload[4:])
            if flags & _FIN:
                events.append(Data(stream & 0x7FFFFFFF, b"", True))
        elif kind == _RST_STREAM:
            stream, status = struct.unpack_from(">II", payload)
            events.append(Reset(stream & 0x7FFFFFFF, status))
        elif kind == _GOAWAY:
            _, status = struct.unpack_from(">II", payload)
            events.append(GoAway(status))
        elif kind == _PING:
            (number,) = struct.unpack_from(">I", payload)
            # Numbers with the peer's parity are requests. Others are responses to pings of this side.
            if bool(number & 1) != self.client:
                self._send_control_frame(_PING, 0, struct.pack(">I", number))
        elif kind not in (_SETTINGS, _WINDOW_UPDATE):
            raise SpdyError(f"a control frame of unknown type {kind}")

    # -- frames and headers

    def _send_control_frame(self, kind: int, flags: int, payload: bytes) -> None:
        self._out.append(struct.pack(">HHI", 0x8000 | _VERSION, kind, flags << 24 | len(payload)) + payload)

    def _compress_headers(self, headers: Mapping[str, str]) -> bytes:
        parts = [struct.pack(">I", len(headers))]
        for name, value in headers.items():
            for text in (name.lower(), value):
                encoded = text.encode()
                parts += [struct.pack(">I", len(encoded)), encoded]
        return self._deflate.compress(b"".join(parts)) + self._deflate.flush(zlib.Z_SYNC_FLUSH)

    def _decompress_headers(self, block: bytes) -> dict[str, str]:
        try:
            plain = self._inflate.decompress(block, HEADERS_BYTES_MAX)
        except zlib.error as error:
            raise SpdyError(f"headers cannot be decompressed: {error}") from error
        if self._inflate.unconsumed_tail:
            raise SpdyError(f"headers of more than {HEADERS_BYTES_MAX} bytes")
        (count,), offset = struct.unpack_from(">I", plain), 4
        headers: dict[str, str] = {}
        for _ in range(count):
            words = []
            for _ in range(2):
                (length,) = struct.unpack_from(">I", plain, offset)
                if offset + 4 + length > len(plain):
                    raise SpdyError("a header is longer than its frame")
                words.append(plain[offset + 4 : offset + 4 + length].decode("latin-1"))
                offset += 4 + length
            # Several values of one name are separated by NUL.
            headers[words[0]] = words[1].replace("\0", ", ")
        return headers
