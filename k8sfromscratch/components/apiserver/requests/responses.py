"""Creates responses from objects, lists and errors.

    {"kind":"Pod",…}⏎       JSON for programs ends with a line break, like the output of Go's encoder
    {⏎  "kind": "Pod",…     JSON for browsers and curl is indented, and has no line break at its end (`is_pretty`)

Large bodies are compressed if the client accepts gzip, and so are watches that begin with a list.
"""

import gzip
import zlib
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing
from functools import partial

import orjson

from k8sfromscratch.api.encoding.protobuf_encode import encode, encode_list
from k8sfromscratch.api.errors import ApiError, NotAcceptable
from k8sfromscratch.api.objects import Object
from k8sfromscratch.component_base.http.budget import SMALL_BYTES
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.long_work import map_sized, run_sized
from k8sfromscratch.components.apiserver.requests import negotiation
from k8sfromscratch.components.apiserver.requests.negotiation import JSON, PROTOBUF, YAML, Output

_GZIP_BYTES_MIN = 128 * 1024
"""The smallest body that is compressed. Upstream has the same limit. Smaller bodies are sent faster uncompressed."""
_GZIP_FORMAT = 16
_WINDOW_BITS, _MEMORY_LEVEL = 12, 5
"""zlib's parameters for streams: 32 KiB for each watch instead of 256."""

_COPY_SPEEDUP, _GZIP_SPEEDUP = 256, 8
"""How much faster bytes are joined and compressed than decoded. Other threads run meanwhile."""

_INDENTED = b"{\n"
_TRUE = frozenset({"1", "t", "T", "TRUE", "true", "True"})
_PRETTY_CLIENTS = ("curl", "Wget", "Mozilla/5.0")

NOT_CACHED = "no-cache, private"
"""The default value of the header Cache-Control."""


def from_json(body: bytes, output: Output, status: int = 200) -> Response:
    """Creates a response from encoded JSON. Converts it to YAML or protobuf if `output` requires that."""
    if output.media_type == YAML:
        from k8sfromscratch.api.encoding.yaml_text import to_yaml

        return Response(status, to_yaml(orjson.loads(body)), YAML)
    if output.media_type == PROTOBUF:
        return Response(status, encode(orjson.loads(body)), PROTOBUF)
    return Response(status, body)


def from_object(obj: Object, output: Output = Output(), status: int = 200) -> Response:
    return from_json(orjson.dumps(obj), output, status)


def require_for_read(request: Request, size_bytes: int) -> None:
    """Reserves the bytes of a read's response. Raises NoRoom; the handler then waits and repeats the read."""
    if request.method in ("GET", "HEAD"):
        request.require_room(size_bytes)


async def from_items(head: Object, member: str, items: list[bytes], output: Output, request: Request) -> Response:
    """Creates a response from `head` with an additional member: the list of `items`. Changes `items`.

    The items are protobuf messages if `output` requires that, and JSON otherwise. They are converted one by one, so that
    other requests run between them.
    """
    size_bytes = sum(map(len, items))
    require_for_read(request, size_bytes)
    join: Callable[[list[bytes]], bytes]
    if output.media_type == PROTOBUF:
        join = partial(encode_list, head["apiVersion"], head["kind"], head["metadata"])
    elif output.media_type == YAML:
        from k8sfromscratch.api.encoding.yaml_text import join_yaml, to_yaml_item

        items = await map_sized(lambda item: to_yaml_item(orjson.loads(item)), items, len)
        join = partial(join_yaml, head, member)
    elif items and is_pretty(request):
        items = await map_sized(_indent_item, items, len)
        join = partial(_join_indented, head, member)
    else:
        join = partial(_join_list, orjson.dumps(head), member)
    return Response(200, await run_sized(size_bytes // _COPY_SPEEDUP, join, items), output.media_type)


def _indent_json(encoded: bytes) -> bytes:
    return orjson.dumps(orjson.loads(encoded), option=orjson.OPT_INDENT_2)


def _indent_item(item: bytes) -> bytes:
    return _indent_json(item).replace(b"\n", b"\n    ")


def _join_indented(head: Object, member: str, parts: list[bytes]) -> bytes:
    start = orjson.dumps({**head, member: []}, option=orjson.OPT_INDENT_2).removesuffix(b"]\n}")
    parts[0] = b"%b\n    %b" % (start, parts[0])
    parts[-1] += b"\n  ]\n}"
    return b",\n    ".join(parts)


def _join_list(head: bytes, member: str, parts: list[bytes]) -> bytes:
    """Returns the encoded object `head` with an additional member: an array of the encoded objects `parts`.

    Changes `parts`, so that one join creates the result. A second copy of a list of some megabytes would take twenty
    times as long as the join, because the kernel must clear new memory for it.
    """
    start = b'%b,"%b":[' % (head[:-1], member.encode())
    if not parts:
        return start + b"]}\n"
    parts[0] = start + parts[0]
    parts[-1] += b"]}\n"
    return b",".join(parts)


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
    """Adds the line break or the indentation to a JSON body, and compresses a large body.

    Responses from other servers must not be changed.
    """
    body = response.body
    if not isinstance(body, bytes) or "Content-Encoding" in response.headers:
        return response
    if len(body) > SMALL_BYTES and response.status == 200:
        require_for_read(request, len(body))
    if response.content_type == JSON and body and not body.startswith(_INDENTED):
        if is_pretty(request):
            response.body = body = await run_sized(len(body), _indent_json, body)
        elif not body.endswith(b"\n"):
            response.body = body = body + b"\n"
    return response if len(body) < _GZIP_BYTES_MIN else await compress(response, request)


async def compress(response: Response, request: Request) -> Response:
    """Compresses a large body, if the client accepts gzip and the body is not compressed yet."""
    body = response.body
    if not isinstance(body, bytes) or "Content-Encoding" in response.headers:
        return response
    if len(body) < _GZIP_BYTES_MIN or not accepts_gzip(request):
        return response
    response.body = await run_sized(len(body) // _GZIP_SPEEDUP, gzip.compress, body, compresslevel=1, mtime=0)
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
        packer = zlib.compressobj(1, zlib.DEFLATED, _GZIP_FORMAT + _WINDOW_BITS, _MEMORY_LEVEL)
        async for chunk in chunks:
            packed = await run_sized(len(chunk) // _GZIP_SPEEDUP, packer.compress, chunk) if chunk else b""
            yield packed + packer.flush(zlib.Z_SYNC_FLUSH) if chunk else chunk
            del chunk, packed  # the next one may take hours
        yield packer.flush()


def _set_encoding(response: Response) -> None:
    response.headers["Content-Encoding"] = "gzip"
    response.headers["Vary"] = (
        f"{response.headers['Vary']}, Accept-Encoding" if "Vary" in response.headers else "Accept-Encoding"
    )
