"""Opens listening sockets, and reports the addresses that are not available."""

import errno
import socket

import pytest

from k8sfromscratch.component_base.http.listening import bind, open_wildcard


@pytest.mark.parametrize(("kind", "protocol"), [(socket.SOCK_STREAM, "tcp"), (socket.SOCK_DGRAM, "udp")])
def test_the_error_names_the_address(kind: socket.SocketKind, protocol: str) -> None:
    with open_wildcard(kind, 0) as first:
        if kind == socket.SOCK_STREAM:
            first.listen()
        port = first.getsockname()[1]
        with pytest.raises(OSError, match=rf"listen {protocol} \S+:{port}: Address already in use") as error:
            open_wildcard(kind, port)
        assert error.value.errno == errno.EADDRINUSE
    with (
        socket.socket(socket.AF_INET, kind) as other,
        pytest.raises(OSError, match=f"listen {protocol} 203.0.113.1:53"),
    ):
        bind(other, "203.0.113.1", 53)
