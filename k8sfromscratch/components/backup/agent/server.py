"""The agent's HTTPS server. All requests need basic authentication (`core.lifecycle.volume_copies`).

    GET /status                 the room of the destination, its backups and its repositories
    PUT, DELETE /files/NAME     the backup of a master
    POST /copy                  runs a `copy_job`. The response is a line break each few seconds, and then the result.
    /FOLDER/VOLUME/…            `repositories`

Requests wait for disks, buckets and programs, so each connection has a thread.
"""

import base64
import json
import re
import socket
import ssl
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from functools import cached_property
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from k8sfromscratch.components.backup.agent import copy_job, repositories
from k8sfromscratch.components.backup.agent.repositories import Response
from k8sfromscratch.components.backup.config import AgentFlags
from k8sfromscratch.components.backup.errors import BackupError, DestinationFull
from k8sfromscratch.components.backup.stores import Store, open_store
from k8sfromscratch.core.lifecycle.volume_copies import ADMINISTRATOR, find_right

IDLE_S = 20
SILENCE_S = 120
"""A connection without any bytes for this long is closed."""
HEARTBEAT_S = 5
CONNECTIONS_MAX = 256
CHUNK_BYTES = 2**20
_FILE = re.compile(r"/files/(\w[\w.-]*)", re.ASCII)


class Agent(ThreadingHTTPServer):
    timeout = IDLE_S

    def __init__(self, flags: AgentFlags, listener: socket.socket) -> None:
        super().__init__(listener.getsockname(), _Handler, bind_and_activate=False)
        self.socket.close()
        self.socket = listener
        self.flags = flags
        self.copying = threading.Lock()
        self._connections: set[object] = set()
        self._is_idle = False

    @cached_property
    def store(self) -> Store:
        return open_store(self.flags)

    def serve_until_idle(self) -> None:
        while not self._is_idle:
            self.handle_request()

    def handle_timeout(self) -> None:
        self._is_idle = not self._connections

    def verify_request(self, request: Any, client_address: Any) -> bool:
        self._connections.add(request)
        return len(self._connections) <= CONNECTIONS_MAX

    def close_request(self, request: Any) -> None:
        self._connections.discard(request)
        request.close()

    def finish_request(self, request: Any, client_address: Any) -> None:
        """Each connection reads the certificate again, because the machine renews it."""
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.flags.tls_cert_file, self.flags.tls_private_key_file)
        request.settimeout(SILENCE_S)
        request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with tls.wrap_socket(request, server_side=True) as connection:
            _Handler(connection, client_address, self)

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exception(), OSError):  # otherwise the client has left
            super().handle_error(request, client_address)


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Agent

    def _serve(self) -> None:
        self._unread_bytes = 0
        try:
            self._unread_bytes = int(self.headers.get("Content-Length") or 0)
            response = self._route()
        except FileNotFoundError:
            response = Response(HTTPStatus.NOT_FOUND)
        except DestinationFull as error:
            response = self._refuse(HTTPStatus.INSUFFICIENT_STORAGE, error)
        except (BackupError, OSError) as error:
            response = self._refuse(HTTPStatus.INTERNAL_SERVER_ERROR, error)
        except ValueError as error:
            response = self._refuse(HTTPStatus.BAD_REQUEST, error)
        if response is not None:
            self._send(response)

    do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = _serve

    def _refuse(self, status: HTTPStatus, error: Exception) -> Response:
        print(f"{self.command} {self.path!a}: {error}", file=sys.stderr, flush=True)
        return Response(status, str(error).encode())

    def _route(self) -> Response | None:
        request = repositories.parse_path(self.path)
        right = self._authenticate(request.repository if request else "")
        if not right or (request is None and right != ADMINISTRATOR):
            self.close_connection = True
            return Response(HTTPStatus.UNAUTHORIZED)
        if (self.command, self.path) == ("POST", "/copy"):
            self._copy(copy_job.Order.model_validate_json(b"".join(self._read_body())))
            return None
        store = self.server.store
        if request is not None:
            if right != ADMINISTRATOR and self.command == "POST" and request.kind == "data":
                store.require_room(self._unread_bytes)
            return repositories.serve(store, right, self.command, request, self.headers, self._read_body())
        if (self.command, self.path) == ("GET", "/status"):
            found = {"room_bytes": store.measure_room(), "files": store.list_sizes()}
            return Response.of_json(found | {"repositories": repositories.list_repositories(store)})
        if (match := _FILE.fullmatch(self.path)) and self.command == "PUT":
            store.write(match[1], self._read_body(), self._unread_bytes)
        elif match and self.command == "DELETE":
            store.delete(match[1])
        else:
            return Response(HTTPStatus.NOT_FOUND)
        return Response(HTTPStatus.OK)

    def _authenticate(self, repository: str) -> str:
        login = base64.b64decode(self.headers.get("Authorization", "").removeprefix("Basic ")).decode()
        user, _, password = login.partition(":")
        return find_right(Path(self.server.flags.key_file).read_text().strip(), user, password, repository, time.time())

    def _read_body(self) -> Iterator[bytes]:
        while self._unread_bytes > 0:
            chunk = self.rfile.read(min(self._unread_bytes, CHUNK_BYTES))
            if not chunk:
                raise ConnectionError("the client has not sent the whole file")
            self._unread_bytes -= len(chunk)
            yield chunk

    def _send(self, response: Response) -> None:
        if not self.close_connection:  # a client reads the response only after it has sent its body
            for _ in self._read_body():
                pass
        self.send_response(response.status)
        for name, value in ({"Content-Length": str(len(response.body))} | dict(response.headers)).items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(response.body)

    def _copy(self, order: copy_job.Order) -> None:
        def work() -> copy_job.Result:
            with self.server.copying:  # the job of a master that was killed may still run
                return copy_job.run(self.server.flags, order)

        self.close_connection = True
        self.send_response(HTTPStatus.OK)
        self.send_header("Connection", "close")
        self.end_headers()
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(work)
            while wait([running], HEARTBEAT_S).not_done:
                self.wfile.write(b"\n")
        self.wfile.write(json.dumps(running.result().model_dump()).encode())

    def log_message(self, format: str, *args: Any) -> None:
        """A backup sends thousands of requests, so only failures are logged."""
