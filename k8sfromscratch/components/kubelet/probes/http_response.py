"""Reads the response to an `httpGet` probe or hook by the rules of Go's net/http.

The rules decide whether a container is restarted, and those of aiohttp differ. For example, it rejects a header of 9 KB,
and accepts a response that ends within its headers.
"""

import asyncio
import re

BODY_BYTES_MAX = 10 * 1024
LINES_BYTES_MAX = 256 * 1024
"""For all lines of a response together. It is Chrome's limit for headers, so real servers stay below it."""
LINES_PER_TURN = 256
"""After these lines, other tasks can run."""
_LINE_COST_BYTES = 8
"""Each line counts with these further bytes, which limits the work for tiny lines."""

_STATUS = re.compile(r"HTTP/([0-9]\.[0-9]) +([0-9]{3})(?: |$)")
_HEADER = re.compile(r"([-!#$%&'*+.^_`|~ 0-9A-Za-z]+):([^\0-\x08\n-\x1f\x7f]*)")
_CHUNK = re.compile(r"([0-9A-Fa-f]{1,16})(?:;|[ \t]*$)")


class ResponseReader:
    """Call `read_head`, then `read_body`. Both raise OSError, EOFError, or ValueError for a malformed response."""

    def __init__(self, stream: asyncio.StreamReader) -> None:
        self._stream = stream
        self._lines = self._lines_bytes = 0
        self._is_chunked = False
        self._length: int | None = None

    async def read_head(self) -> tuple[int, str]:
        """Returns the status and the header Location. Skips interim responses."""
        status = 100
        while 100 <= status < 200 and status != 101:
            line = await self._read_line()
            if not (found := _STATUS.match(line)):
                raise ValueError(f"malformed HTTP response {line[:100]!r}")
            version, status, headers = found[1], int(found[2]), await self._read_headers()
        encodings = [value.lower() for value in headers.get("transfer-encoding", ())] if version >= "1.1" else []
        if encodings not in ([], ["chunked"]):
            raise ValueError(f"unsupported transfer encoding: {encodings!r:.100}")
        lengths = set(headers.get("content-length", ()))
        if len(lengths) > 1 or not all(re.fullmatch("[0-9]{1,19}", length) for length in lengths):
            raise ValueError(f"bad Content-Length {sorted(lengths)!r:.100}")
        if status in (101, 204, 304):
            self._length = 0
        else:
            self._is_chunked, self._length = bool(encodings), int(lengths.pop()) if lengths else None
        return status, headers.get("location", [""])[0]

    async def read_body(self) -> bytes:
        """Returns the first BODY_BYTES_MAX."""
        if self._is_chunked:
            return await self._read_chunks()
        if self._length is not None:
            return await self._stream.readexactly(min(self._length, BODY_BYTES_MAX))
        try:
            return await self._stream.readexactly(BODY_BYTES_MAX)
        except asyncio.IncompleteReadError as end:
            return end.partial

    async def _read_chunks(self) -> bytes:
        body = bytearray()
        while found := _CHUNK.match(await self._read_line()):
            if not (size := int(found[1], 16)):
                await self._read_headers()
                return bytes(body)
            body += await self._stream.readexactly(min(size, BODY_BYTES_MAX - len(body)))
            if len(body) == BODY_BYTES_MAX:
                return bytes(body)
            if await self._stream.readexactly(2) != b"\r\n":
                break
        raise ValueError("malformed chunked encoding")

    async def _read_headers(self) -> dict[str, list[str]]:
        """Returns the values by the name in lower case. A line that begins with a space continues a value."""
        fields: list[tuple[str, list[str]]] = []
        while line := await self._read_line():
            if line[0] in " \t" and fields:
                fields[-1][1].append(line.strip(" \t"))
            elif line[0] != " " and (found := _HEADER.fullmatch(line)):
                fields.append((found[1].lower(), [found[2]]))
            else:
                raise ValueError(f"malformed MIME header line: {line[:100]!r}")
        headers: dict[str, list[str]] = {}
        for name, parts in fields:
            headers.setdefault(name, []).append(" ".join(parts).strip(" \t"))
        return headers

    async def _read_line(self) -> str:
        line = await self._stream.readline()
        self._lines += 1
        self._lines_bytes += len(line) + _LINE_COST_BYTES
        if self._lines_bytes > LINES_BYTES_MAX:
            raise ValueError(f"server response headers exceeded {LINES_BYTES_MAX} bytes")
        if not line.endswith(b"\n"):
            raise EOFError("unexpected EOF" if line or self._lines > 1 else "EOF")
        if self._lines % LINES_PER_TURN == 0:
            await asyncio.sleep(0)
        return line[:-1].removesuffix(b"\r").decode(errors="surrogateescape")
