"""Helpers that several tests share. Subject: apiserver, bytes in flight."""

import asyncio
from typing import cast

from k8sfromscratch.component_base.http.connection import HttpConnection
from k8sfromscratch.component_base.http.shared import Shared
from tests.support.cluster.component_base.http_connection import Wire


class Peer(Wire):
    """A client. If it does not read, the server's buffer is full after the first kilobytes."""

    def __init__(self, shared: Shared, sent: str, *, reads: bool) -> None:
        super().__init__()
        self.connection, self.reads = HttpConnection(shared), reads
        self.connection.connection_made(self)
        self.connection.data_received(sent.encode())

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        self.protocol = cast("asyncio.Protocol", protocol)

    def is_closing(self) -> bool:
        return self.closed

    def write(self, data: bytes | bytearray | memoryview) -> None:
        super().write(data)
        if not self.reads and len(self.sent) > 2000:
            self.connection.pause_writing()
