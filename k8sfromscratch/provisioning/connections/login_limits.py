"""paramiko's time limits for a login. An emulated machine on a busy host needs more than the defaults."""

from functools import partial
from typing import Any

from paramiko import Transport

LOGIN_S = {"timeout": 10, "banner_timeout": 15, "auth_timeout": 30}
HANDSHAKE_S = 15
"""These are the defaults of pyinfra and paramiko."""


def build_timeouts(timeout_factor: float) -> dict[str, Any]:
    """Returns arguments of `SSHClient.connect`."""
    limits = {name: limit_s * timeout_factor for name, limit_s in LOGIN_S.items()}
    return limits | {"transport_factory": partial(create_transport, HANDSHAKE_S * timeout_factor)}


def create_transport(handshake_s: float, *arguments: Any, **keywords: Any) -> Transport:
    """paramiko has no argument for the limit of the key exchange, after which it reports only an EOFError."""
    transport = Transport(*arguments, **keywords)
    transport.handshake_timeout = handshake_s
    return transport
