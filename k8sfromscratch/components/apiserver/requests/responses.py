"""Creates responses from objects and errors, and completes all responses. `lists` encodes lists.

    {"kind":"Pod",…}⏎       JSON for programs ends with a line break, like the output of Go's encoder
    {⏎  "kind": "Pod",…     JSON for browsers and curl is indented, and has no line break at its end (`is_pretty`)

Large bodies are compressed if the client accepts gzip, and so are watches that begin with a list.
"""

import gzip
import zlib
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing

import orjson

from k8sfromscratch.api.encoding import json_indent
from k8sfromscratch.api.encoding.protobuf_encode import encode
from k8sfromscratch.api.errors import ApiError, NotAcceptable
from k8sfromscratch.api.objects import Object
from k8sfromscratch.component_base.http.budget import SMALL_BYTES
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.apiserver.requests import negotiation
from k8sfromscratch.components.apiserver.requests.negotiation import JSON, PROTOBUF, YAML, Output
from k8sfromscratch.components.apiserver.requests.pieces import (
    GZIP_FORMAT,
    GZIP_SPEEDUP,
    PIECE_BYTES_MIN,
    Pieces,
    Spool,
    yield_from_thread,
)

_GZIP_BYTES_MIN = 128 * 1024
"""The smallest body that is compressed. Upstream has the same limit. Smaller bodies are sent faster uncompressed."""
_WINDOW_BITS, _MEMORY_LEVEL = 12, 5
"""zlib's parameters for streams: 32 KiB for each watch instead of 256."""

_INDENTED = b"{\n"
_TRUE = frozenset({"1", "t", "T", "TRUE", "true", "True"})
_PRETTY_CLIENTS = ("curl", "Wget", "Mozilla/5.0")

NOT_CACHED = "no-cache, private"
"""The default value of the header Cache-Control."""


def from_json(body: bytes, output: Output, status: int = 200) -> Response:
    """Creates a response from encoded JSON. Converts it to YAML or protobuf if `output` requires that."""
    if output.media_type == YAML:
        from k8sfromscratch.api.encoding.yaml_text import write_yaml

        spool = Spool()
        write_yaml(orjson.loads(body), spool)
        return Response(status, spool.to_body(), YAML)
    if output.media_type == PROTOBUF:
        return Response(status, encode(orjson.loads(body)), PROTOBUF)
    return Response(status, body)


def from_object(obj: Object, output: Output = Output(), status: int = 200) -> Response:
    return from_json(orjson.dumps(obj), output, status)


async def from_error(error: ApiError, request: Request) -> Response:
    """Creates a response with a Status. It is indented JSON if the client accepts no supported format."""
    status = error.status()
    try:
        output, body = negotiation.choose_output(request), orjson.dumps(status)
        response = await run_sized(len(body), from_json, body, output, error.http_code)  # it can quote a large value
    except NotAcceptable:
        response = indent(status, error.http_code)
    if error.retry_after_s is not None:
        response.headers["Retry-After"] = str(error.retry_after_s)
    return response


def indent(obj: Object, status: int = 200) -> Response:
    """Creates a response with indented JSON."""
    return Response(status, orjson.dumps(obj, option=orjson.OPT_INDENT_2))


def build_success_status(details: Object) -> Object:
    """Returns the metav1.Status for a successful request that has no object to return, for example a deletion."""
    return {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details}


def accepts_gzip(request: Request) -> bool:
    return "gzip" in request.headers.get("accept-encoding", "")


def is_pretty(request: Request) -> bool:
    """Returns whether the client expects indented JSON.

    The parameter `pretty` decides. Without it, browsers, curl and Wget receive indented JSON.
    """
    pretty = request.arg("pretty")
    if pretty:
        return pretty in _TRUE
    return request.headers.get("user-agent", "").startswith(_PRETTY_CLIENTS) or "pretty=1" in request.headers.get(
        "accept", ""
    )


async def finish(response: Response, request: Request) -> Response:
    """Adds the line break or the indentation to a JSON body, reserves the memory of a large body, and compresses it.

    Raises NoRoom for a read, which the handler then repeats. A write has reserved its memory before its effect.
    Responses from other servers must not be changed.
    """
    body = response.body
    if "Content-Encoding" in response.headers:
        return response
    if isinstance(body, bytes) and response.content_type == JSON and body and not body.startswith(_INDENTED):
        if is_pretty(request):
            body = await _indent_body(body)
        elif not body.endswith(b"\n"):
            body += b"\n"
    if isinstance(body, Pieces):
        body = await _begin_pieces(body, response, request)
    response.body = body
    if not isinstance(body, bytes) or len(body) <= SMALL_BYTES:
        return response
    _require_for_read(response, request, len(body))
    return await compress(response, request)


def _require_for_read(response: Response, request: Request, size_bytes: int) -> None:
    if request.method in ("GET", "HEAD") and response.status == 200:
        request.require_room(size_bytes)


async def _indent_body(body: bytes) -> bytes | Pieces:
    if json_indent.has_small_result(body):
        return await run_sized(len(body), json_indent.indent_whole, body)
    return Pieces(yield_from_thread(json_indent.indent_in_parts(body)), 2 * len(body) + PIECE_BYTES_MIN)


async def _begin_pieces(pieces: Pieces, response: Response, request: Request) -> bytes | Pieces:
    """Returns the whole body if it has only one piece, or if its client is in this process and would join them."""
    if request.account is None:
        return await pieces.join()
    try:
        first = await pieces.peek()
        if pieces.is_encoded:
            return first
        _require_for_read(response, request, max(pieces.kept_bytes, len(first)))
    except BaseException:
        await pieces.aclose()
        raise
    response.is_bulk = True
    if accepts_gzip(request):
        pieces.compress()
        _set_encoding(response)
    return pieces


async def compress(response: Response, request: Request) -> Response:
    """Compresses a large body, if the client accepts gzip and the body is not compressed yet."""
    body = response.body
    if not isinstance(body, bytes) or "Content-Encoding" in response.headers:
        return response
    if len(body) < _GZIP_BYTES_MIN or not accepts_gzip(request):
        return response
    response.body = await run_sized(len(body) // GZIP_SPEEDUP, gzip.compress, body, compresslevel=1, mtime=0)
    _set_encoding(response)
    return response


def compress_stream(response: Response, request: Request) -> Response:
    """Compresses the chunks of a stream, if the client accepts gzip.

    The stream is one gzip member that is flushed after each chunk. A member per chunk would not do: Go's reader returns
    the end of a member only when the next one begins, so kubectl would always miss the last event.
    """
    if accepts_gzip(request) and not isinstance(response.body, bytes):
        response.body = _compress_chunks(response.body)
        _set_encoding(response)
    return response


async def _compress_chunks(chunks: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
    assert isinstance(chunks, AsyncGenerator)
    async with aclosing(chunks):
        packer = zlib.compressobj(1, zlib.DEFLATED, GZIP_FORMAT + _WINDOW_BITS, _MEMORY_LEVEL)
        async for chunk in chunks:
            packed = await run_sized(len(chunk) // GZIP_SPEEDUP, packer.compress, chunk) if chunk else b""
            yield packed + packer.flush(zlib.Z_SYNC_FLUSH) if chunk else chunk
            del chunk, packed  # the next one may take hours
        yield packer.flush()


def _set_encoding(response: Response) -> None:
    response.headers["Content-Encoding"] = "gzip"
    response.headers["Vary"] = (
        f"{response.headers['Vary']}, Accept-Encoding" if "Vary" in response.headers else "Accept-Encoding"
    )
