"""Helpers that several tests share. Subject: component base, http connection."""

import asyncio
from typing import Any

import orjson

from k8sfromscratch.component_base.http.messages import Request, Response


class Wire(asyncio.Transport):
    """Transport that records what a socket would send."""

    def __init__(self) -> None:
        super().__init__()
        self.sent = b""
        self.closed = self.aborted = self.paused = False

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self.sent += bytes(data)

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return ("192.0.2.1", 1) if name == "peername" else default

    def pause_reading(self) -> None:
        self.paused = True

    def resume_reading(self) -> None:
        self.paused = False

    def can_write_eof(self) -> bool:
        return True

    def write_eof(self) -> None:
        self.closed = True

    def close(self) -> None:
        self.closed = True

    def abort(self) -> None:
        self.aborted = True


async def echo(request: Request) -> Response:
    said = {
        "method": request.method,
        "path": request.path,
        "query": request.query,
        "body": (await request.read_body()).decode("latin-1"),
    }
    return Response(200, orjson.dumps(said))
