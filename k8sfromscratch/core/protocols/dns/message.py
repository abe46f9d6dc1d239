"""Parses and builds DNS messages (RFC 1035, EDNS0 of RFC 6891).

    client ── parse_query ──► Query ──► Answer ── build_answer ──► client
                                │          ▲
                          build_query  parse_answer
                                └─► server ┘

The parsers accept any input. They return a `Query` or an `Answer`, or raise a `FormatError` that contains the response
code. Names of questions are in lower case.
"""

import struct
from collections.abc import Sequence

from k8sfromscratch.common.records import record
from k8sfromscratch.core.protocols.dns.names import Name
from k8sfromscratch.core.protocols.dns.records import (
    OPT,
    FormatError,
    ResourceRecord,
    decode_labels,
    read_name,
    read_record,
    skip_name,
    write_name,
    write_record,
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

_HEADER = struct.Struct("!HHHHHH")
_OPT_SIZE_BYTES = 11
_RESPONSE, _AUTHORITATIVE, _TRUNCATED, _RECURSION_DESIRED = 0x8000, 0x0400, 0x0200, 0x0100
_RECURSION_AVAILABLE, _AUTHENTIC, _CHECKING_DISABLED = 0x0080, 0x0020, 0x0010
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
    if len(packet) < _HEADER.size:
        raise FormatError("shorter than a header")
    ident, flags, questions, _, _, additional = _HEADER.unpack_from(packet)
    if flags & _RESPONSE:
        raise FormatError("an answer, not a query")
    if (flags >> 11) & 0xF:
        raise FormatError("opcode is not QUERY", ident, NOTIMP)
    if questions != 1:
        raise FormatError(f"{questions} questions; exactly one is answered", ident)
    try:
        labels, offset = read_name(packet, _HEADER.size)
        asked = packet[_HEADER.size : offset]
        qtype, qclass = struct.unpack_from("!HH", packet, offset)
        offset += 4
        size, edns, options = CLASSIC_SIZE_BYTES, False, 0
        for _ in range(additional):
            offset = skip_name(packet, offset)
            rtype, rclass, ttl, length = struct.unpack_from("!HHIH", packet, offset)
            offset += 10 + length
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
        decode_labels([label.lower() for label in labels]),
        asked,
        qtype,
        qclass,
        bool(flags & _RECURSION_DESIRED),
        size,
        edns,
        (options >> 16) & 0xFF,
        bool(flags & _CHECKING_DISABLED),
        bool(options & _DNSSEC_OK),
    )


def build_query(query: Query, ident: int) -> bytes:
    """Builds the message that asks another server the same question."""
    flags = _RECURSION_DESIRED * query.recursion_desired | _CHECKING_DISABLED * query.checking_disabled
    out = bytearray(_HEADER.pack(ident, flags, 1, 0, 0, query.edns))
    write_name(out, query.name, {})
    out += struct.pack("!HH", query.type, query.klass)
    if query.edns:
        out += b"\0" + struct.pack("!HHIH", OPT, EDNS_SIZE_BYTES, _DNSSEC_OK * query.dnssec_ok, 0)
    return bytes(out)


def parse_answer(packet: bytes, query: Query) -> Answer:
    """Parses another server's response to a query. Raises FormatError if it is invalid or answers another question."""
    try:
        _, flags, questions, answers, authority, additional = _HEADER.unpack_from(packet)
        if not flags & _RESPONSE:
            raise FormatError("a query, not an answer")
        rcode, offset = flags & 0xF, _HEADER.size
        if questions != 1:
            if questions == 0 and rcode in (FORMERR, NOTIMP):
                return Answer(rcode, authoritative=False)
            raise FormatError("the response does not repeat the question")
        labels, offset = read_name(packet, offset)
        name = decode_labels([label.lower() for label in labels])
        if (name, *struct.unpack_from("!HH", packet, offset)) != (query.name, query.type, query.klass):
            raise FormatError("the response is for another question")
        offset += 4
        sections: list[list[ResourceRecord]] = []
        for count in (answers, authority, additional):
            records = []
            for _ in range(count):
                resource_record, offset = read_record(packet, offset)
                if resource_record.type == OPT:
                    rcode |= (resource_record.ttl_s >> 24) << 4
                else:
                    records.append(resource_record)
            sections.append(records)
    except (struct.error, IndexError) as error:
        raise FormatError("ends in the middle") from error
    is_authoritative, is_truncated = bool(flags & _AUTHORITATIVE), bool(flags & _TRUNCATED)
    records, authorities, extra = sections
    return Answer(rcode, records, authorities, extra, is_authoritative, is_truncated, bool(flags & _AUTHENTIC))


def build_answer(query: Query, answer: Answer, size_max_bytes: int) -> bytes:
    """Builds the response.

    If it is too large, it contains as many records as fit. Without all records of the answer and the authority, it has
    the TC bit, so that the client repeats the query by TCP.
    """
    out = bytearray(_HEADER.size)
    offsets: dict[Name, int] = {}
    position = len(out)
    for i, label in enumerate(query.name):
        offsets[query.name[i:]] = position
        position += len(label) + 1
    out += query.asked + struct.pack("!HH", query.type, query.klass)
    limit, counts, is_full = size_max_bytes - _OPT_SIZE_BYTES * query.edns, [0, 0, 0], False
    is_truncated = answer.truncated
    for section, records in enumerate((answer.records, answer.authority, answer.additional)):
        for resource_record in records:
            if is_full:
                break
            before = len(out)
            write_record(out, resource_record, offsets)
            if len(out) > limit:
                del out[before:]
                is_full = True
                is_truncated |= section < 2
            else:
                counts[section] += 1
    if query.edns:
        options = (answer.rcode >> 4) << 24 | _DNSSEC_OK * query.dnssec_ok
        out += b"\0" + struct.pack("!HHIH", OPT, EDNS_SIZE_BYTES, options, 0)
        counts[2] += 1
    flags = _RESPONSE | _RECURSION_AVAILABLE | (answer.rcode & 0xF) | _AUTHORITATIVE * answer.authoritative
    flags |= _TRUNCATED * is_truncated | _RECURSION_DESIRED * query.recursion_desired | _AUTHENTIC * answer.authentic
    flags |= _CHECKING_DISABLED * query.checking_disabled
    _HEADER.pack_into(out, 0, query.ident, flags, 1, *counts)
    return bytes(out)


def build_error(ident: int, rcode: int) -> bytes:
    """Builds the response to a message whose question cannot be read."""
    return _HEADER.pack(ident, _RESPONSE | rcode, 0, 0, 0, 0)
