"""Reads and builds ARP packets for Ethernet and IPv4 (RFC 826), with their Ethernet header.

Ethernet: destination 6, source 6, type 0x0806 │ 1, 0x0800, 6, 4, operation │ sender MAC, IP │ target MAC, IP
"""

import struct
from ipaddress import IPv4Address

from k8sfromscratch.common.records import record

ETHERNET_TYPE = 0x0806
REQUEST, REPLY = 1, 2
BROADCAST = b"\xff" * 6
_PACKET = struct.Struct("!6s6sHHHBBH6s4s6s4s")


@record
class ArpRequest:
    """A question for the hardware address of `target`. Hardware addresses have 6 bytes."""

    sender_hardware: bytes
    sender: str
    target: str


def parse_request(frame: bytes) -> ArpRequest | None:
    """Returns the request, or None for any other frame, also for one that is too short."""
    if len(frame) < _PACKET.size:
        return None
    _, _, kind, hardware, protocol, hardware_size, size, operation, sender_hardware, sender, _, target = (
        _PACKET.unpack_from(frame)
    )
    if (kind, hardware, protocol, hardware_size, size, operation) != (ETHERNET_TYPE, 1, 0x0800, 6, 4, REQUEST):
        return None
    return ArpRequest(sender_hardware, str(IPv4Address(sender)), str(IPv4Address(target)))


def build_reply(request: ArpRequest, hardware: bytes) -> bytes:
    """Returns the answer that the requested address has this hardware address."""
    return _build(request.sender_hardware, hardware, REPLY, request.target, request.sender_hardware, request.sender)


def build_announcements(address: str, hardware: bytes) -> tuple[bytes, bytes]:
    """Returns the broadcasts after which clients use this hardware address for the address (RFC 5227 §3).

    Some systems accept only a request, others only a reply.
    """
    return (
        _build(BROADCAST, hardware, REQUEST, address, bytes(6), address),
        _build(BROADCAST, hardware, REPLY, address, BROADCAST, address),
    )


def _build(to: bytes, hardware: bytes, operation: int, sender: str, target_hardware: bytes, target: str) -> bytes:
    addresses = (hardware, IPv4Address(sender).packed, target_hardware, IPv4Address(target).packed)
    return _PACKET.pack(to, hardware, ETHERNET_TYPE, 1, 0x0800, 6, 4, operation, *addresses)
