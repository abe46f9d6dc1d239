"""Sends requests with HTTP/1.1 or HTTP/2, and leaves their paths as they are."""

import ssl
from collections.abc import Awaitable, Mapping
from dataclasses import dataclass, field

import httpcore

WITHIN_S = 300


@dataclass
class Connections:
    """Each open request has its own connection, because a watch would block httpcore's other streams."""

    url: str
    is_http2: bool
    _idle: list[httpcore.AsyncConnectionPool] = field(default_factory=list)

    async def send(
        self, method: str, target: str, headers: Mapping[str, str], body: bytes
    ) -> tuple[httpcore.Response, Awaitable[bytes]]:
        """Returns the head of the response, and its body, which the caller must await."""
        pool = self._idle.pop() if self._idle else self._connect()
        fields = {"Host": self.url.partition("//")[2], **headers} | ({"Content-Length": str(len(body))} if body else {})
        options = {"target": target.encode(), "timeout": {"read": WITHIN_S}}
        request = httpcore.Request(method, self.url, headers=[*fields.items()], content=body, extensions=options)
        response = await pool.handle_async_request(request)

        async def read() -> bytes:
            try:
                return await response.aread()
            finally:
                await response.aclose()
                self._idle.append(pool)

        return response, read()

    def _connect(self) -> httpcore.AsyncConnectionPool:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        return httpcore.AsyncConnectionPool(tls, http2=self.is_http2, keepalive_expiry=30)

    async def aclose(self) -> None:
        while self._idle:
            await self._idle.pop().aclose()
