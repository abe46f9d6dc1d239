"""Answers the questions of a network for the hardware addresses of load balancer addresses: ARP for IPv4, neighbor
discovery for IPv6.

Both use packet sockets, since no interface has the addresses. The kernel would therefore not answer itself.
"""

import ctypes
import socket
import struct
from collections.abc import Collection
from typing import Protocol

from k8sfromscratch.components.proxy.decisions import ndp
from k8sfromscratch.core.network.families import select_family
from k8sfromscratch.core.network.load_balancers import arp
from k8sfromscratch.linux.broadcasts import PACKET_MAX_BYTES, receive

_SO_ATTACH_FILTER = 26


class Responder(Protocol):
    """Answers for the addresses of one IP family on one interface."""

    def fileno(self) -> int: ...

    def hold(self, addresses: Collection[str]) -> None:
        """Sets the addresses for which the responder answers. Addresses of the other family are ignored."""

    def announce(self, address: str) -> None:
        """Sends the address with this node's hardware address to all clients."""

    def answer(self) -> None:
        """Answers the questions that have arrived. Raises OSError if the interface is down or removed."""

    def close(self) -> None: ...


class ArpResponder:
    """Answers for IPv4 addresses."""

    def __init__(self, interface: str) -> None:
        self._socket = _open_packets(interface, arp.ETHERNET_TYPE)
        self._hardware: bytes = self._socket.getsockname()[4]
        self._held: Collection[str] = ()

    def fileno(self) -> int:
        return self._socket.fileno()

    def hold(self, addresses: Collection[str]) -> None:
        self._held = addresses

    def announce(self, address: str) -> None:
        for frame in arp.build_announcements(address, self._hardware):
            self._socket.send(frame)

    def answer(self) -> None:
        for frame in receive(self._socket):
            request = arp.parse_request(frame)
            if request is not None and request.target in self._held and request.sender_hardware != self._hardware:
                self._socket.send(arp.build_reply(request, self._hardware))

    def close(self) -> None:
        self._socket.close()


class NdpResponder:
    """Answers for IPv6 addresses.

    Clients send their questions to a multicast group that depends on the address. The node joins the groups of its
    addresses, so that switches and its network card pass the questions on.
    """

    def __init__(self, interface: str) -> None:
        self._index = socket.if_nametoindex(interface)
        self._socket = _open_packets(interface, ndp.ETHERNET_TYPE, _build_filter())
        self._hardware: bytes = self._socket.getsockname()[4]
        self._member = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        self._groups: frozenset[str] = frozenset()
        self._held: Collection[str] = ()

    def fileno(self) -> int:
        return self._socket.fileno()

    def hold(self, addresses: Collection[str]) -> None:
        self._held = addresses
        groups = frozenset(ndp.get_solicited_group(address) for address in select_family(addresses, 6))
        for option, changed in (
            (socket.IPV6_JOIN_GROUP, groups - self._groups),
            (socket.IPV6_LEAVE_GROUP, self._groups - groups),
        ):
            for group in changed:
                membership = socket.inet_pton(socket.AF_INET6, group) + struct.pack("@i", self._index)
                self._member.setsockopt(socket.IPPROTO_IPV6, option, membership)
        self._groups = groups

    def announce(self, address: str) -> None:
        self._socket.send(ndp.build_announcement(address, self._hardware))

    def answer(self) -> None:
        for frame in receive(self._socket):
            question = ndp.parse_solicitation(frame)
            if question is not None and question.target in self._held and question.sender_hardware != self._hardware:
                self._socket.send(ndp.build_reply(question, self._hardware))

    def close(self) -> None:
        self._socket.close()
        self._member.close()


def _open_packets(interface: str, ethernet_type: int, program: bytes = b"") -> socket.socket:
    """Opens a socket for the frames of one type. `program` is a filter that the kernel applies to them."""
    opened = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    try:
        if program:
            content = ctypes.create_string_buffer(program, len(program))
            described = struct.pack("@HP", len(program) // 8, ctypes.addressof(content))
            opened.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, described)
        # The socket receives nothing before this call, so no frame can pass unfiltered.
        opened.bind((interface, ethernet_type))
        opened.setblocking(False)
    except BaseException:
        opened.close()
        raise
    return opened


def _build_filter() -> bytes:
    """Returns a BPF program that accepts only questions for hardware addresses. Other IPv6 packets of the node would
    keep the speaker busy.
    """
    load_byte, jump_if_equal, finish = 0x30, 0x15, 0x06
    instructions = (
        (load_byte, 0, 0, ndp.PROTOCOL_OFFSET_BYTES),
        (jump_if_equal, 0, 3, ndp.ICMPV6),
        (load_byte, 0, 0, ndp.TYPE_OFFSET_BYTES),
        (jump_if_equal, 0, 1, ndp.SOLICITATION),
        (finish, 0, 0, PACKET_MAX_BYTES),
        (finish, 0, 0, 0),
    )
    return b"".join(struct.pack("@HBBI", *instruction) for instruction in instructions)
