"""The HTTP server of a hostile tenant, and the shapes of its answers: large, endless, slow and odd.

The server runs in threads and sends bytes that were built before, so that it adds little to a measurement.
"""

import gzip
import socket
import socketserver
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress

from tests.support.hostile_node.cases import ENDLESS_FACTOR, repeat

Answer = Sequence[bytes | None]
"""The parts to send. At None, the server waits until the client closes the connection."""
Shape = Callable[[int], Answer]

OK = b"HTTP/1.1 200 OK\r\n"
_CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n"
_REDIRECT = b"HTTP/1.1 302 Found\r\nLocation: "
_LINE_BYTES = 8000
"""A little less than the longest header that aiohttp accepts."""


@contextmanager
def serve_answers(find_answer: Callable[[str], Answer]) -> Iterator[int]:
    """Yields the port of a server on 127.0.0.1. `find_answer` receives the path of each request."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            with suppress(OSError, IndexError):  # the client has left
                path = self.rfile.readline().split()[1].decode()
                while self.rfile.readline().strip():
                    pass
                for part in find_answer(path):
                    self.rfile.read() if part is None else self.request.sendall(part)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        thread = threading.Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
            thread.join()


def exchange(port: int, request: bytes, *, closes: bool = False) -> bytes:
    """Sends bytes, reads until the server closes the connection, and returns the first bytes. Blocks.

    With `closes`, the server sees the end of the connection after the request.
    """

    def send() -> None:
        with suppress(OSError):
            connection.sendall(request)
            if closes:
                connection.shutdown(socket.SHUT_WR)

    start = b""
    with socket.create_connection(("127.0.0.1", port)) as connection:
        sender = threading.Thread(target=send)
        sender.start()
        with suppress(ConnectionError):
            while data := connection.recv(1 << 18):
                start = start or data[:4096]
        sender.join()
    return start


def build_answer(body: bytes, head: bytes = OK) -> Answer:
    return [head + b"Content-Length: %d\r\n\r\n" % len(body), body]


def build_endless(start: bytes, size_bytes: int, part: bytes = b"a") -> Answer:
    return [start, *[repeat(part, size_bytes)] * ENDLESS_FACTOR]


def _build_page(part: bytes, size_bytes: int, start: bytes = b"", end: bytes = b"") -> Answer:
    return build_answer(start + repeat(part, size_bytes) + end, OK + b"Content-Type: text/html\r\n")


def _build_compressed_page(size_bytes: int) -> Answer:
    page = gzip.compress(repeat(b"<a href=/>", size_bytes))
    return build_answer(page, OK + b"Content-Type: text/html\r\nContent-Encoding: gzip\r\n")


def _with_header(line: bytes, status: bytes = OK) -> Answer:
    return build_answer(b"a", status + line + b"\r\n")


SHAPES: dict[str, Shape] = {
    "long status line": lambda n: build_answer(b"", b"HTTP/1.1 500 " + repeat(b"a", n) + b"\r\n"),
    "long header": lambda n: _with_header(b"A: " + repeat(b"a", n)),
    "long headers": lambda n: _with_header(repeat(b"A: " + b"a" * _LINE_BYTES + b"\r\n", n) + b"B: b"),
    "many headers": lambda n: _with_header(repeat(b"A: a\r\n", n) + b"B: b"),
    "folded header": lambda n: _with_header(b"A: a" + repeat(b"\r\n a", n)),
    "many interim answers": lambda n: [repeat(b"HTTP/1.1 100 Continue\r\n\r\n", n), *build_answer(b"")],
    "many answers": lambda n: [repeat(OK + b"Content-Length: 0\r\n\r\n", n)],
    "many chunks": lambda n: [_CHUNKED, repeat(b"1\r\na\r\n", n), b"0\r\n\r\n"],
    "many trailers": lambda n: [_CHUNKED + b"0\r\n" + repeat(b"A: a\r\n", n) + b"\r\n"],
    "large body": lambda n: build_answer(repeat(b"\xff", n)),
    "large error": lambda n: build_answer(repeat(b"\xff", n), b"HTTP/1.1 500 Error\r\n"),
    "endless head": lambda n: build_endless(OK + b"A: ", n),
    "endless body": lambda n: build_endless(OK + b"\r\n", n),
    "endless error": lambda n: build_endless(b"HTTP/1.1 500 Error\r\n\r\n", n),
    "endless redirect": lambda n: build_endless(_REDIRECT + b"http://127.0.0.1:1/\r\n\r\n", n),
    "endless chunk": lambda n: build_endless(_CHUNKED + b"fffffffffff\r\n", n),
    "short body": lambda n: [OK + b"Content-Length: %d\r\n\r\n" % (2 * n), b"a" * n],
    "redirect to itself": lambda n: _with_header(b"A: a", _REDIRECT + b"/again\r\n"),
    "long redirect": lambda n: _with_header(b"A: a", _REDIRECT + repeat(b"/../a", min(n, _LINE_BYTES)) + b"\r\n"),
    "redirect without UTF-8": lambda n: _with_header(b"A: a", _REDIRECT + b"/\xff\r\n"),
    "redirect to a bad host": lambda n: _with_header(b"A: a", _REDIRECT + b"http://[\xff/\r\n"),
    "redirect to a bad port": lambda n: _with_header(b"A: a", _REDIRECT + b"http://127.0.0.1:99999/\r\n"),
    "header without UTF-8": lambda n: _with_header(b"A: \xff\r\nContent-Type: \xff"),
    "reason without UTF-8": lambda n: _with_header(b"A: a", b"HTTP/1.1 500 \xff\r\n"),
    "unknown status": lambda n: _with_header(b"A: a", b"HTTP/1.1 999 Odd\r\n"),
    "upgrade": lambda n: [b"HTTP/1.1 101 Go\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n", b"a" * n],
    "no HTTP": lambda n: [repeat(b"\0\xff", n)],
    "nothing": lambda n: [],
}
SLOW_SHAPES: dict[str, Shape] = {
    "silence": lambda n: [None],
    "slow head": lambda n: [OK + b"A: ", None],
    "slow body": lambda n: [OK + b"\r\n", None],
}
PAGE_SHAPES: dict[str, Shape] = {
    "page of links": lambda n: _build_page(b"<a href=/>", n),
    "compressed page of links": _build_compressed_page,
    "page of brackets": lambda n: _build_page(b"<", n),
    "page of comments": lambda n: _build_page(b"<!---->", n),
    "page of scripts": lambda n: _build_page(b"<script></script", n),
    "page of attributes": lambda n: _build_page(b" a='", n, b"<a"),
    "page of spaces": lambda n: _build_page(b" ", n, b"<a", b">"),
    "link of entities": lambda n: _build_page(b"&a", n, b"<a href=/", b">"),
    "link of digits": lambda n: _build_page(b"9", n, b"<a href=/&#", b";>"),
    "endless page": lambda n: build_endless(OK + b"Content-Type: text/html\r\n\r\n", n, b"<a href=/>"),
}
