"""The opening handshake of a WebSocket connection (RFC 6455): selects the subprotocol and builds the response."""

import base64
import hashlib
from collections.abc import Sequence

_GUID = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"

BEARER_PROTOCOL = "base64url.bearer.authorization.k8s.io."
"""Prefix of a subprotocol that contains a bearer token. Browsers need it, since they cannot set headers for a
WebSocket.
"""


def select_protocol(offered: str, supported: Sequence[str]) -> str | None:
    """Returns the first of the client's subprotocols (Sec-WebSocket-Protocol) that is supported, or None.

    If the client sends no subprotocol, it uses the one with the empty name.
    """
    return next((name for name in (part.strip() for part in offered.split(",")) if name in supported), None)


def build_handshake_response(key: str, protocol: str) -> bytes:
    """Builds the response 101 for the client's Sec-WebSocket-Key. `protocol` is empty if the client has sent none."""
    digest = base64.b64encode(hashlib.sha1(key.strip().encode() + _GUID, usedforsecurity=False).digest()).decode()
    chosen = f"Sec-WebSocket-Protocol: {protocol}\r\n" if protocol else ""
    return (
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        f"Sec-WebSocket-Accept: {digest}\r\n{chosen}\r\n"
    ).encode("latin-1")
