"""Opens the HTTP connections of one pull, so that another thread can end it.

A timeout applies to each read, so a registry that sends a byte now and then could keep a pull open without a limit.
"""

import socket
import ssl
import urllib.request
from contextlib import suppress
from functools import partial
from http.client import HTTPConnection, HTTPResponse, HTTPSConnection
from typing import Any


class Cancellation:
    """Ends the present connection of a pull, and all later ones."""

    def __init__(self) -> None:
        self._is_canceled = False
        self._socket: socket.socket | None = None

    def cancel(self) -> None:
        self._is_canceled = True
        if self._socket is not None:
            with suppress(OSError):  # it is closed already
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # that of TLS is not safe in another thread

    def watch(self, connected: socket.socket) -> None:
        self._socket = connected
        if self._is_canceled:
            self.cancel()


class CancelableHandler(urllib.request.AbstractHTTPHandler):
    """Replaces urllib's handlers for HTTP and HTTPS."""

    http_request = https_request = urllib.request.AbstractHTTPHandler.do_request_

    def __init__(self, context: ssl.SSLContext | None, cancellation: Cancellation) -> None:
        super().__init__()
        self._context, self._cancellation = context, cancellation

    def http_open(self, request: urllib.request.Request) -> HTTPResponse:
        return self.do_open(partial(self._create, HTTPConnection), request)

    def https_open(self, request: urllib.request.Request) -> HTTPResponse:
        return self.do_open(partial(self._create, HTTPSConnection), request, context=self._context)

    def _create(self, kind: type[HTTPConnection], host: str, **options: Any) -> HTTPConnection:
        connection = kind(host, **options)

        def connect() -> None:
            kind.connect(connection)
            self._cancellation.watch(connection.sock)

        connection.connect = connect  # type: ignore[method-assign]
        return connection
