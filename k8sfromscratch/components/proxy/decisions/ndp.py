"""Reads and builds the packets of IPv6's neighbor discovery (RFC 4861), with their Ethernet header. It replaces ARP.

Ethernet: destination 6, source 6, type 0x86dd │ IPv6 header 40 │ ICMPv6: type, code, checksum, flags, target 16, options

The option "link-layer address" contains the hardware address: type 1 (source) or 2 (target), length 1, address 6.
"""

import struct
from ipaddress import IPv6Address

from k8sfromscratch.common.records import record

ETHERNET_TYPE = 0x86DD
ICMPV6 = 58
SOLICITATION, ADVERTISEMENT = 135, 136
HOP_LIMIT = 255
"""A router would decrease it, so a packet with this value comes from the same network."""
TYPE_OFFSET_BYTES, PROTOCOL_OFFSET_BYTES = 54, 20
"""Positions of the ICMPv6 type and of the IPv6 header's protocol in the frame."""
ALL_NODES = "ff02::1"
_SOLICITED, _OVERRIDE = 0x40000000, 0x20000000
_HEADER = struct.Struct("!6s6sHIHBB16s16s")
_MESSAGE = struct.Struct("!BBHI16s")


@record
class Solicitation:
    """A question for the hardware address of `target`. `sender` is `::` if the sender looks for a duplicate address."""

    sender_hardware: bytes
    sender: str
    target: str


def parse_solicitation(frame: bytes) -> Solicitation | None:
    """Returns the question, or None for any other frame, also for one that is too short."""
    if len(frame) < _HEADER.size + _MESSAGE.size:
        return None
    _, hardware, kind, _, _, protocol, hops, sender, _ = _HEADER.unpack_from(frame)
    message, code, _, _, target = _MESSAGE.unpack_from(frame, _HEADER.size)
    if (kind, protocol, hops, message, code) != (ETHERNET_TYPE, ICMPV6, HOP_LIMIT, SOLICITATION, 0):
        return None
    return Solicitation(hardware, str(IPv6Address(sender)), str(IPv6Address(target)))


def build_reply(question: Solicitation, hardware: bytes) -> bytes:
    """Returns the answer that the target has this hardware address."""
    if question.sender == "::":
        return build_announcement(question.target, hardware)
    return _build(question.sender_hardware, hardware, question.target, question.sender, _SOLICITED | _OVERRIDE)


def build_announcement(address: str, hardware: bytes) -> bytes:
    """Returns the message to all nodes after which they use this hardware address for the address (RFC 4861 §7.2.6)."""
    return _build(_get_multicast_hardware(ALL_NODES), hardware, address, ALL_NODES, _OVERRIDE)


def get_solicited_group(address: str) -> str:
    """Returns the multicast address to which questions for this address are sent (RFC 4291 §2.7.1)."""
    return str(IPv6Address(int(IPv6Address("ff02::1:ff00:0")) | int(IPv6Address(address)) & 0xFFFFFF))


def _get_multicast_hardware(group: str) -> bytes:
    return b"\x33\x33" + IPv6Address(group).packed[-4:]


def _build(to_hardware: bytes, hardware: bytes, target: str, to: str, flags: int) -> bytes:
    """Builds an advertisement. Its sender is the target itself."""
    source, destination = IPv6Address(target).packed, IPv6Address(to).packed
    option = b"\x02\x01" + hardware
    size = _MESSAGE.size + len(option)
    body = _MESSAGE.pack(ADVERTISEMENT, 0, 0, flags, source) + option
    checksum = _sum(source + destination + struct.pack("!II", size, ICMPV6) + body)
    header = _HEADER.pack(to_hardware, hardware, ETHERNET_TYPE, 6 << 28, size, ICMPV6, HOP_LIMIT, source, destination)
    return header + _MESSAGE.pack(ADVERTISEMENT, 0, checksum, flags, source) + option


def _sum(data: bytes) -> int:
    """Returns the checksum of data with an even length (RFC 1071)."""
    total = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total > 0xFFFF:
        total = (total & 0xFFFF) + (total >> 16)
    return total ^ 0xFFFF
