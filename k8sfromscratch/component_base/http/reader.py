"""Parses the requests of an HTTP/1.1 connection with httptools, and limits the sizes of their heads and bodies.

A request with a small body is delivered when it is complete. One with a large body is delivered after its head, so that
the handler can refuse it before the server reads more. `connection` decides when the socket is read.

httptools skips the body of a request that offers an upgrade (tests/findings/httptools_upgrade_body.sh), so a second parser
reads that body. No parser reads a further request after such a request.
"""

from collections.abc import Callable
from types import SimpleNamespace

import httptools

from k8sfromscratch.api.errors import ApiError, BadRequest, RequestEntityTooLarge
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.component_base.http import head as http_head
from k8sfromscratch.component_base.http.answer import error_response
from k8sfromscratch.component_base.http.budget import SMALL_BYTES, Account
from k8sfromscratch.component_base.http.messages import Request, Response

HEAD_MAX_BYTES = 96 * 1024
"""Limit for the request line and all headers. Label selectors and tokens can be long, and proxies add headers."""
HEADER_COST_BYTES = 32
"""Added to the size of each header, so that the limit also applies to thousands of tiny headers."""
FRAMING_MAX = 2
"""A chunked body with its framing and trailers may be this many times as large as the limit of the body."""
_FRAMING_HEADERS = ("content-length", "transfer-encoding")


@mutable_record
class Exchange:
    """A request that waits for its response, or the error that it is answered with."""

    request: Request | Response
    keep_alive: bool = False
    http11: bool = True
    bodiless: bool = False
    """True for HEAD: the response has no body."""
    size_bytes: int = 0
    """The size of the head with `head.weigh_parts`, and of the body if it has arrived with it."""


class RequestReader:
    """Calls `deliver` for each request. `remote`, `certificate` and `account` describe the client."""

    def __init__(
        self,
        deliver: Callable[[Exchange], None],
        body_max_bytes: int,
        remote: str,
        certificate: bytes | None,
        account: Account,
    ) -> None:
        self._deliver, self._body_max_bytes = deliver, body_max_bytes
        self._remote, self._certificate, self._account = remote, certificate, account
        self._parser = httptools.HttpRequestParser(self)
        self._body_parser: httptools.HttpRequestParser | None = None
        self.is_closed = False
        # State of the message that is being parsed.
        self._url = b""
        self._headers: dict[str, str] = {}
        self._repeated: dict[str, list[str]] = {}
        self._body = bytearray()
        self._head_bytes = self.fed_bytes = self.announced_bytes = 0
        self.in_head = self.in_body = False
        self.early: Exchange | None = None
        """The request that was delivered before the end of its body."""

    def feed(self, data: bytes) -> bytes | None:
        """Returns the bytes that follow a complete upgrade request, or None without one. Raises ApiError.

        Drops the rest of `data` after the body of an upgrade request. Its client must wait for the response.
        """
        try:
            if (rest := self._parse(data)) is not None:
                return rest
        except httptools.HttpParserError as error:
            self._check_sizes()
            raise BadRequest(f"the request is not HTTP: {error}") from None
        if self.in_head:
            if self.fed_bytes > HEAD_MAX_BYTES:
                raise build_head_error()
            self.fed_bytes += len(data)
        elif self.in_body:
            is_large = max(self.announced_bytes, self.fed_bytes, len(self._body)) > SMALL_BYTES
            if self.fed_bytes > HEAD_MAX_BYTES + FRAMING_MAX * self._body_max_bytes:
                raise build_body_error(self._body_max_bytes)
            self.fed_bytes += len(data)
            if is_large and self.early is None:
                self.early = self._build_exchange(b"")
                self._deliver(self.early)
        return None

    def _parse(self, data: bytes) -> bytes | None:
        if self._body_parser is None:
            try:
                self._parser.feed_data(data)
                return None
            except httptools.HttpParserUpgrade as found:
                data = data[found.args[0] :]
            if not self.in_body:
                return data
            framing = "".join(f"{key}: {self._headers[key]}\r\n" for key in _FRAMING_HEADERS if key in self._headers)
            data = f"POST / HTTP/1.1\r\n{framing}\r\n".encode() + data
            callbacks = SimpleNamespace(on_body=self.on_body, on_message_complete=self._stop_body_parser)
            self._body_parser = httptools.HttpRequestParser(callbacks)
        try:
            self._body_parser.feed_data(data)
            return None
        except httptools.HttpParserError:
            if self.in_body:
                raise
        self._complete_request()
        return b""

    def _stop_body_parser(self) -> None:
        self.in_body = False
        raise EOFError  # only an exception stops httptools before the next request

    def pop_expectation(self) -> bool:
        """Returns true, once, if the client waits for `100 Continue`."""
        return self._headers.pop("expect", "").lower() == "100-continue" and self._parser.get_http_version() == "1.1"

    def close(self) -> None:
        """Drops the unfinished request, and the references that form cycles with the parser and the connection."""
        if not self.is_closed:
            self.is_closed, self.in_head, self.in_body, self.early = True, False, False, None
            del self._parser, self._body_parser, self._deliver, self._url, self._headers, self._repeated, self._body

    # -- calls of the parser

    def on_message_begin(self) -> None:
        self._head_bytes = self.fed_bytes = self.announced_bytes = 0
        self.in_head = True

    def on_url(self, url: bytes) -> None:
        self._url += url
        self._head_bytes += len(url)
        if self._head_bytes > HEAD_MAX_BYTES:
            raise build_head_error()

    def on_header(self, name: bytes, value: bytes) -> None:
        if not self.in_head:
            return  # a trailer after a chunked body
        self._head_bytes += len(name) + len(value) + HEADER_COST_BYTES
        if self._head_bytes > HEAD_MAX_BYTES:
            raise build_head_error()
        key, text = http_head.header_name(name), value.decode("utf-8", "replace")
        # A repeated header is equivalent to one header with all values in a list (RFC 9110 §5.3). SPDY clients offer
        # their protocols in this way.
        before = self._headers.get(key)
        if before is None:
            self._headers[key] = text
        else:
            self._repeated.setdefault(key, [before]).append(text)
            self._headers[key] = f"{before}, {text}"

    def on_headers_complete(self) -> None:
        self.in_head, self.in_body = False, True
        if announced := self._headers.get("content-length"):
            self.announced_bytes = int(announced.strip().lstrip("0") or 0)  # the parser has checked the digits
            self._check_sizes()

    def on_body(self, chunk: bytes) -> None:
        self._body += chunk
        if not self.announced_bytes:
            self._check_sizes()

    def on_message_complete(self) -> None:
        has_body = self.announced_bytes or "transfer-encoding" in self._headers
        if not has_body or self._body or not self._parser.should_upgrade():
            self._complete_request()

    def _complete_request(self) -> None:
        self.in_body, body = False, b""
        if self._body:
            body, self._body = bytes(self._body), bytearray()
        if self.early is None:
            self._deliver(self._build_exchange(body))
        elif isinstance(request := self.early.request, Request):
            request.body, request.receive_body = body, None
        self._url, self._headers, self._repeated, self.early = b"", {}, {}, None

    def _check_sizes(self) -> None:
        if self._head_bytes > HEAD_MAX_BYTES:
            raise build_head_error()
        if max(self.announced_bytes, len(self._body)) > self._body_max_bytes:
            raise build_body_error(self._body_max_bytes)

    def _build_exchange(self, body: bytes) -> Exchange:
        parser, method = self._parser, self._parser.get_method().decode("latin-1")
        try:
            raw_path, path, query = http_head.target(self._url)
        except ApiError as error:
            request: Request | Response = error_response(error)
        else:
            request = Request(
                method,
                path,
                query,
                self._headers,
                body,
                self._remote,
                raw_path,
                self._certificate,
                repeated=self._repeated,
                account=self._account,
            )
        is_http11 = parser.get_http_version() != "1.0"
        size_bytes = self._head_bytes + http_head.weigh_parts(self._url) + len(body)
        return Exchange(request, parser.should_keep_alive(), is_http11, method == "HEAD", size_bytes)


def build_body_error(body_max_bytes: int) -> RequestEntityTooLarge:
    return RequestEntityTooLarge(f"Request entity too large: limit is {body_max_bytes}")


def build_head_error(code: int = 400) -> BadRequest:
    return BadRequest(f"the request's head is larger than the limit of {HEAD_MAX_BYTES} bytes", code=code)
