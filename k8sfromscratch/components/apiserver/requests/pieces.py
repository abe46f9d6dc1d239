"""The body of a large response, which is encoded piece by piece, only as fast as the client reads it.

    an encoder's parts ─► gathered into a piece ─► gzip ─► the connection, which asks for the next piece when it is sent

`responses.finish` encodes the first piece before the head is sent. An error in it thus has its own status, and a body
that ends with it is sent as a whole. After the head, an error can only break the response.
"""

import logging
import zlib
from collections.abc import AsyncGenerator, Iterator

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.component_base.long_work import Pace, offload, run_sized

log = logging.getLogger(__name__)

PIECE_BYTES_MIN = 256 * 1024
GZIP_FORMAT = 16
"""Added to zlib's number of window bits."""
GZIP_SPEEDUP = 8
"""How much faster bytes are compressed than decoded."""
_BLOCK_BYTES = 2 * 1024**2
"""More than the text of an object that is not nested deeply."""


class Pieces:
    """An iterator of bytes that ends. `kept_bytes` is the memory that it needs until then."""

    def __init__(self, parts: AsyncGenerator[bytes, None], kept_bytes: int) -> None:
        self.kept_bytes = kept_bytes
        self.is_encoded = False
        """Whether the encoder has no further parts."""
        self._parts = parts
        self._has_begun = False
        self._first: bytes | None = None
        self._packer: zlib._Compress | None = None

    async def peek(self) -> bytes:
        """Encodes the first piece. The iterator still returns it. Raises ApiError."""
        self._first = await self._gather()
        return self._first

    async def join(self) -> bytes:
        """Returns the whole body. Raises ApiError."""
        pieces: list[bytes] = []
        while not self.is_encoded:
            pieces.append(await self._gather())
        return b"".join(pieces)

    def compress(self) -> None:
        """Lets the iterator return the pieces in gzip's format."""
        self._packer = zlib.compressobj(1, zlib.DEFLATED, GZIP_FORMAT + zlib.MAX_WBITS)

    def __aiter__(self) -> "Pieces":
        return self

    async def __anext__(self) -> bytes:
        """Raises ConnectionAbortedError if the rest cannot be encoded. The client must not take the body for complete."""
        piece, self._first = self._first, None
        if piece is None:
            if self.is_encoded:
                raise StopAsyncIteration
            try:
                piece = await self._gather()
            except ApiError as error:
                log.warning("a response ends early: %s", error.message)
                raise ConnectionAbortedError(error.message) from None
        if self._packer is None:
            return piece
        packed = await run_sized(len(piece) // GZIP_SPEEDUP, self._packer.compress, piece)
        return packed + self._packer.flush() if self.is_encoded else packed

    async def aclose(self) -> None:
        await self._parts.aclose()

    async def _gather(self) -> bytes:
        pace = Pace()
        if self._has_begun:
            await pace.pause()  # a fast client never lets the connection wait
        self._has_begun = True
        parts: list[bytes] = []
        size_bytes = 0
        while size_bytes < PIECE_BYTES_MIN:
            if parts and pace.is_due():
                await pace.pause()
            part = await anext(self._parts, None)
            if part is None:
                self.is_encoded = True
                break
            parts.append(part)
            size_bytes += len(part)
        return b"".join(parts)


class Spool:
    """Keeps the output of an encoder that cannot pause. All but its last block are compressed.

    Only indentation makes the text of an object that large, so little remains of these blocks.
    """

    def __init__(self) -> None:
        self._packed: list[bytes] = []
        self._rest = bytearray()

    def write(self, data: bytes) -> None:
        self._rest += data
        if len(self._rest) >= _BLOCK_BYTES:
            self._packed.append(zlib.compress(self._rest, 1))
            self._rest.clear()

    def to_body(self) -> bytes | Pieces:
        if not self._packed:
            return bytes(self._rest)
        kept_bytes = sum(map(len, self._packed)) + len(self._rest) + _BLOCK_BYTES
        return Pieces(yield_from_thread(self.unpack()), kept_bytes)

    def unpack(self) -> Iterator[bytes]:
        yield from map(zlib.decompress, self._packed)
        yield bytes(self._rest)


async def yield_from_thread(parts: Iterator[bytes]) -> AsyncGenerator[bytes, None]:
    """Yields the parts of an encoder, which runs in a thread for each of them."""
    while (part := await offload(next, parts, None)) is not None:
        yield part
