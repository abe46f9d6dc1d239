"""Reserves ports for servers that tests start with a port number.

If a test lets the kernel choose a port and then closes the socket, the kernel may choose the same port again. This
happened in one of 300 clusters, which need nine ports each. Therefore each port remains bound by a socket that never
listens. The kernel then does not choose it for other programs, but a server can still bind it by its number, because
both sockets set SO_REUSEADDR.
"""

import os
import socket
from collections import deque

HELD_MAX = 256
"""Much more than the number of servers that run at the same time, and less than the limit of open files."""

_held: deque[int] = deque()


def free_port() -> int:
    """Returns a port on 127.0.0.1 for a server that sets SO_REUSEADDR. The servers of asyncio, libuv, http.server and
    Go do.
    """
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        port = int(holder.getsockname()[1])
        _held.append(holder.detach())
    if len(_held) > HELD_MAX:
        os.close(_held.popleft())
    return port
