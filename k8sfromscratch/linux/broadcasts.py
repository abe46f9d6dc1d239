"""UDP broadcasts to the machines in the network of one interface, for heartbeats."""

import os
import socket
from collections.abc import Iterator

EVERYONE = "255.255.255.255"
PACKETS_PER_STEP_MAX = 1000
"""Under a flood of packets, the receiver still sends its own heartbeats."""
PACKET_MAX_BYTES = 2048


def open_receiver(interface: str, port: int) -> socket.socket:
    """Opens a socket that receives only broadcasts of the interface's network. Pods cannot send those."""
    opened = _open_udp(interface)
    opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    opened.bind((EVERYONE, port))
    opened.setblocking(False)
    return opened


def open_sender(interface: str) -> socket.socket:
    opened = _open_udp(interface)
    opened.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    return opened


def receive(source: socket.socket) -> Iterator[bytes]:
    """Yields the packets that have arrived. Raises OSError if the interface is down or removed."""
    for _ in range(PACKETS_PER_STEP_MAX):
        try:
            yield source.recv(PACKET_MAX_BYTES)
        except BlockingIOError:
            return


def _open_udp(interface: str) -> socket.socket:
    opened = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    opened.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, os.fsencode(interface))
    return opened
