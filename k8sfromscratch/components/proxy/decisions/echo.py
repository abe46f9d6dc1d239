"""The pings between nodes: ICMP echo messages (RFC 792, RFC 4443 §4), whose data are a mark and the addresses of hints.

The receiver's kernel answers them. So a node answers while its programs are slow or restart, and needs no open port.
"""

import struct
from collections.abc import Iterable
from typing import NamedTuple

from k8sfromscratch.core.node_failures import SUSPECTS_MAX

MARK = b"kfs-peers1"
REQUEST = {4: 8, 6: 128}
REPLY = {4: 0, 6: 129}
"""The types of ICMP, by IP version."""
_HEADER = struct.Struct("!BBHHH")
_IDENTIFIER = 0x6B66


class Echo(NamedTuple):
    is_reply: bool
    hints: list[str]


def build_request(version: int, hints: Iterable[str]) -> bytes:
    """For IPv6, the kernel replaces the checksum."""
    data = b" ".join((MARK, *map(str.encode, hints)))
    data += b" " * (len(data) % 2)
    blank = _HEADER.pack(REQUEST[version], 0, 0, _IDENTIFIER, 0) + data
    # RFC 1071: the one's complement sum of all words is their remainder by 0xFFFF.
    return _HEADER.pack(REQUEST[version], 0, -int.from_bytes(blank) % 0xFFFF, _IDENTIFIER, 0) + data


def parse(version: int, packet: bytes) -> Echo | None:
    """Returns None for other messages. A raw socket of IPv4 receives a packet with its IP header."""
    message = packet[(packet[0] & 0xF) * 4 :] if version == 4 else packet
    mark, *hints = message[_HEADER.size :].split(b" ")[: SUSPECTS_MAX + 1]
    if mark != MARK or message[0] not in (REQUEST[version], REPLY[version]):
        return None
    return Echo(message[0] == REPLY[version], [hint.decode(errors="replace") for hint in hints if hint])
