"""Messages between a supervisor, which holds a program in a container, and its clients.

Each message has one byte for its kind, four for its length, and its data:

    client                                            supervisor
    REQUEST   JSON: what to start              ──►
                                               ◄──    STARTED   JSON, with `error` if the program did not start
    STDIN     input; without data: the end     ──►
    RESIZE    JSON: Height and Width           ──►
                                               ◄──    STDOUT, STDERR
    REOPEN_LOG                                 ──►
                                               ◄──    REOPEN_LOG, with the reason if it is not possible
                                               ◄──    EXITED    JSON: `code`

The numbers of the streams are those of Kubernetes's protocol for exec and attach.
"""

import struct
from collections.abc import Iterator

STDIN, STDOUT, STDERR, RESIZE = 0, 1, 2, 4
REQUEST, STARTED, EXITED, REOPEN_LOG = 16, 17, 18, 19

HEAD = struct.Struct(">BI")
FRAME_BYTES_MAX = 16 << 20
"""A command line can have 2 MB. The limit only detects damaged messages."""


def encode_frame(kind: int, data: bytes = b"") -> bytes:
    return HEAD.pack(kind, len(data)) + data


class FrameDecoder:
    """Splits received bytes into messages."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def receive(self, data: bytes) -> Iterator[tuple[int, bytes]]:
        """Yields the complete messages. Raises ValueError for one that is too long."""
        self._buffer += data
        while len(self._buffer) >= HEAD.size:
            kind, length = HEAD.unpack_from(self._buffer)
            if length > FRAME_BYTES_MAX:
                raise ValueError(f"a message has {length} bytes")
            if len(self._buffer) < HEAD.size + length:
                return
            content = bytes(self._buffer[HEAD.size : HEAD.size + length])
            del self._buffer[: HEAD.size + length]
            yield kind, content
