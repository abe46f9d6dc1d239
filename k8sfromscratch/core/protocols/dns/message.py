"""Parses and builds DNS queries (RFC 1035, EDNS0 of RFC 6891). `encoded` has the responses.

The parser accepts any input. It returns a `Query`, or raises a `FormatError` that contains the response code. Names of
questions are in lower case.
"""

import struct
from collections.abc import Sequence

from k8sfromscratch.common.records import record
from k8sfromscratch.core.protocols.dns.names import Name
from k8sfromscratch.core.protocols.dns.records import (
    FIELDS,
    OPT,
    FormatError,
    ResourceRecord,
    encode_name,
    read_name,
    skip_name,
)

NOERROR, FORMERR, SERVFAIL, NXDOMAIN, NOTIMP, REFUSED, BADVERS = 0, 1, 2, 3, 4, 5, 16
RCODES = {
    "NOERROR": NOERROR,
    "FORMERR": FORMERR,
    "SERVFAIL": SERVFAIL,
    "NXDOMAIN": NXDOMAIN,
    "NOTIMP": NOTIMP,
    "REFUSED": REFUSED,
    "YXDOMAIN": 6,
    "YXRRSET": 7,
    "NXRRSET": 8,
    "NOTAUTH": 9,
    "NOTZONE": 10,
    "BADVERS": BADVERS,
}
RCODE_NAMES = {value: name for name, value in RCODES.items()}

CLASSIC_SIZE_BYTES = 512
"""Maximum size of a UDP response to a client without EDNS0 (RFC 1035 §2.3.4)."""
EDNS_SIZE_BYTES = 1232
"""Maximum size of UDP responses that this server offers and sends. Packets of this size are not fragmented (DNS flag
day 2020).
"""
TCP_SIZE_BYTES = 0xFFFF

HEADER = struct.Struct("!HHHHHH")
TYPE_AND_CLASS = struct.Struct("!HH")
OPT_SIZE_BYTES = 11
RESPONSE, AUTHORITATIVE, TRUNCATED, RECURSION_DESIRED = 0x8000, 0x0400, 0x0200, 0x0100
RECURSION_AVAILABLE, AUTHENTIC, CHECKING_DISABLED = 0x0080, 0x0020, 0x0010
_DNSSEC_OK = 0x8000


@record
class Query:
    """A DNS query with one question.

    `name` is in lower case. `asked` is the name as the client sent it. The response must repeat it, because some
    clients mix upper and lower case to detect forged responses.
    """

    ident: int
    name: Name
    asked: bytes
    type: int
    klass: int
    recursion_desired: bool
    udp_size_bytes: int
    edns: bool
    edns_version: int = 0
    checking_disabled: bool = False
    dnssec_ok: bool = False


@record
class Answer:
    """The contents of a DNS response."""

    rcode: int = NOERROR
    records: Sequence[ResourceRecord] = ()
    authority: Sequence[ResourceRecord] = ()
    additional: Sequence[ResourceRecord] = ()
    authoritative: bool = True
    truncated: bool = False
    authentic: bool = False
    """Another server has checked the signatures (AD)."""


def parse_query(packet: bytes) -> Query:
    """Parses a query. Raises FormatError, with the code NOTIMP for an unsupported opcode."""
    if len(packet) < HEADER.size:
        raise FormatError("shorter than a header")
    ident, flags, questions, _, _, additional = HEADER.unpack_from(packet)
    if flags & RESPONSE:
        raise FormatError("an answer, not a query")
    if (flags >> 11) & 0xF:
        raise FormatError("opcode is not QUERY", ident, NOTIMP)
    if questions != 1:
        raise FormatError(f"{questions} questions; exactly one is answered", ident)
    try:
        name, offset = read_name(packet.lower(), HEADER.size)
        asked = packet[HEADER.size : offset]
        if len(asked) != len(name) + len("".join(name)) + 1:
            raise FormatError("a compression pointer in the question")
        qtype, qclass = TYPE_AND_CLASS.unpack_from(packet, offset)
        offset += TYPE_AND_CLASS.size
        size, edns, options = CLASSIC_SIZE_BYTES, False, 0
        for _ in range(additional):
            offset = skip_name(packet, offset)
            rtype, rclass, ttl, length = FIELDS.unpack_from(packet, offset)
            offset += FIELDS.size + length
            if offset > len(packet):
                raise FormatError("a record reaches past the end", ident)
            if rtype == OPT:
                if edns:
                    raise FormatError("two OPT records", ident)
                size, edns, options = max(CLASSIC_SIZE_BYTES, min(rclass, EDNS_SIZE_BYTES)), True, ttl
    except (struct.error, IndexError) as error:
        raise FormatError("ends in the middle", ident) from error
    except FormatError as error:
        raise FormatError(str(error), ident, error.rcode) from error
    return Query(
        ident,
        name,
        asked,
        qtype,
        qclass,
        bool(flags & RECURSION_DESIRED),
        size,
        edns,
        (options >> 16) & 0xFF,
        bool(flags & CHECKING_DISABLED),
        bool(options & _DNSSEC_OK),
    )


def build_query(query: Query, ident: int) -> bytes:
    """Builds the message that asks another server the same question."""
    flags = RECURSION_DESIRED * query.recursion_desired | CHECKING_DISABLED * query.checking_disabled
    question = encode_name(query.name) + TYPE_AND_CLASS.pack(query.type, query.klass)
    return HEADER.pack(ident, flags, 1, 0, 0, query.edns) + question + build_options(query)


def build_options(query: Query, rcode: int = NOERROR) -> bytes:
    """Builds the OPT record, if the query has one. It contains the high bits of the response's code."""
    if not query.edns:
        return b""
    return b"\0" + FIELDS.pack(OPT, EDNS_SIZE_BYTES, (rcode >> 4) << 24 | _DNSSEC_OK * query.dnssec_ok, 0)


def build_error(ident: int, rcode: int) -> bytes:
    """Builds the response to a message whose question cannot be read."""
    return HEADER.pack(ident, RESPONSE | rcode, 0, 0, 0, 0)
