"""Keeps a DNS response as its bytes, so that forwarding and caching need not parse and build its records.

    another server ── scan_answer ──► Encoded ── build_response ──► client
                                       │   ▲
                               decode_answer  encode_answer
                                       ▼   │
                                       Answer

Names in records are often pointers to earlier bytes (RFC 1035 §4.1.4). No record therefore moves: the functions only
overwrite fields, or cut off the last records.
"""

import struct
from collections.abc import Sequence

from k8sfromscratch.common.records import record
from k8sfromscratch.core.protocols.dns.message import (
    AUTHENTIC,
    AUTHORITATIVE,
    CHECKING_DISABLED,
    FORMERR,
    HEADER,
    NOTIMP,
    OPT_SIZE_BYTES,
    RECURSION_AVAILABLE,
    RECURSION_DESIRED,
    RESPONSE,
    TCP_SIZE_BYTES,
    TRUNCATED,
    TYPE_AND_CLASS,
    Answer,
    Query,
    build_options,
)
from k8sfromscratch.core.protocols.dns.names import Name
from k8sfromscratch.core.protocols.dns.records import (
    AAAA,
    FIELDS,
    OPT,
    TTL_MAX_S,
    A,
    FormatError,
    ResourceRecord,
    encode_name,
    read_name,
    read_record,
    skip_name,
    write_record,
)

ANSWER, AUTHORITY, ADDITIONAL = range(3)
_ADDRESS_BYTES = {A: 4, AAAA: 16}
_TTL_BEFORE_DATA = 6


@record
class Place:
    """The offsets of a record, and of its data, in a message."""

    section: int
    type: int
    start: int
    data_start: int
    end: int


@record
class Encoded:
    """The answer to one question. It fits each query with this name, in any case of its letters."""

    rcode: int
    flags: int
    """AUTHORITATIVE, TRUNCATED and AUTHENTIC."""
    packet: bytes
    """The message. Its header is not used."""
    places: Sequence[Place]
    """All records except OPT."""

    def read_ttl_s(self, place: Place) -> int:
        start = place.data_start - _TTL_BEFORE_DATA
        return int.from_bytes(self.packet[start : start + 4]) & TTL_MAX_S

    def with_ttl(self, ttl_s: int) -> "Encoded":
        packet, ttl = bytearray(self.packet), ttl_s.to_bytes(4)
        for place in self.places:
            start = place.data_start - _TTL_BEFORE_DATA
            packet[start : start + 4] = ttl
        return Encoded(self.rcode, self.flags, bytes(packet), self.places)

    def list_addresses(self, count_max: int) -> list[Place]:
        """Returns the first A or AAAA records that `rotate` can exchange, because only their addresses differ."""
        found = [place for place in self.places[:count_max] if place.section == ANSWER and place.type in _ADDRESS_BYTES]
        if len(found) < 2:
            return found
        keys = [(place.type, read_name(self.packet, place.start)[0]) for place in found]
        return [place for place, key in zip(found, keys, strict=True) if key == keys[0]]

    def rotate(self, addresses: Sequence[Place], turn: int) -> "Encoded":
        """Returns the answer that begins with the address `turn`."""
        packet = bytearray(self.packet)
        for place, source in zip(addresses, (*addresses[turn:], *addresses[:turn]), strict=True):
            packet[place.data_start : place.end] = self.packet[source.data_start : source.end]
        return Encoded(self.rcode, self.flags, bytes(packet), self.places)


def scan_answer(packet: bytes, query: Query) -> Encoded:
    """Finds the records in another server's response. Raises FormatError if it is damaged or answers another question."""
    try:
        _, flags, questions, *counts = HEADER.unpack_from(packet)
        if not flags & RESPONSE:
            raise FormatError("a query, not an answer")
        rcode = flags & 0xF
        if questions != 1:
            if questions == 0 and rcode in (FORMERR, NOTIMP):
                return Encoded(rcode, 0, b"", ())
            raise FormatError("the response does not repeat the question")
        name = encode_name(query.name)
        offset = HEADER.size + len(name)
        is_same_name = packet[HEADER.size : offset].lower() == name
        if not is_same_name or TYPE_AND_CLASS.unpack_from(packet, offset) != (query.type, query.klass):
            raise FormatError("the response is for another question")
        places, high_rcode = _scan_records(packet, offset + TYPE_AND_CLASS.size, counts)
    except (struct.error, IndexError) as error:
        raise FormatError("ends in the middle") from error
    return Encoded(rcode | high_rcode << 4, flags & (AUTHORITATIVE | TRUNCATED | AUTHENTIC), packet, places)


def _scan_records(packet: bytes, start: int, counts: Sequence[int]) -> tuple[list[Place], int]:
    """Also returns the bits of the code that OPT contains. Additional records after OPT are optional, and left out."""
    places: list[Place] = []
    for section, count in enumerate(counts):
        for _ in range(count):
            fields = skip_name(packet, start)
            kind, _, ttl, length = FIELDS.unpack_from(packet, fields)
            end = fields + FIELDS.size + length
            if end > len(packet):
                raise FormatError("a record reaches past the end")
            if kind == OPT:
                if section != ADDITIONAL:
                    raise FormatError("an OPT record in the wrong section")
                return places, ttl >> 24
            if _ADDRESS_BYTES.get(kind, length) != length:
                raise FormatError("an address of the wrong length")
            places.append(Place(section, kind, start, end - length, end))
            start = end
    return places, 0


def encode_answer(query: Query, answer: Answer) -> Encoded:
    """Leaves out the records that no response could contain."""
    out = bytearray(HEADER.size)
    offsets: dict[Name, int] = {}
    position = len(out)
    for i, label in enumerate(query.name):
        offsets[query.name[i:]] = position
        position += len(label) + 1
    out += encode_name(query.name) + TYPE_AND_CLASS.pack(query.type, query.klass)
    places = []
    for section, records in enumerate((answer.records, answer.authority, answer.additional)):
        for resource_record in records:
            start = len(out)
            if start > TCP_SIZE_BYTES:
                break
            data_start = write_record(out, resource_record, offsets)
            places.append(Place(section, resource_record.type, start, data_start, len(out)))
    flags = AUTHORITATIVE * answer.authoritative | TRUNCATED * answer.truncated | AUTHENTIC * answer.authentic
    return Encoded(answer.rcode, flags, bytes(out), places)


def decode_answer(encoded: Encoded) -> Answer:
    """Raises FormatError."""
    sections: list[list[ResourceRecord]] = [[], [], []]
    try:
        for place in encoded.places:
            sections[place.section].append(read_record(encoded.packet, place.start))
    except (struct.error, IndexError) as error:
        raise FormatError("ends in the middle") from error
    records, authority, additional = sections
    authoritative, truncated, authentic = (bool(encoded.flags & flag) for flag in (AUTHORITATIVE, TRUNCATED, AUTHENTIC))
    return Answer(encoded.rcode, records, authority, additional, authoritative, truncated, authentic)


def build_response(query: Query, encoded: Encoded, size_max_bytes: int) -> bytes:
    """Builds the response. If it is too large, it contains as many records as fit.

    Without all records of the answer and the authority, it has the TC bit, so that the client repeats the query by TCP.
    """
    flags = RESPONSE | RECURSION_AVAILABLE | encoded.flags | (encoded.rcode & 0xF)
    flags |= RECURSION_DESIRED * query.recursion_desired | CHECKING_DISABLED * query.checking_disabled
    question = query.asked + TYPE_AND_CLASS.pack(query.type, query.klass)
    start = end = HEADER.size + len(question)
    limit, counts = size_max_bytes - OPT_SIZE_BYTES * query.edns, [0, 0, int(query.edns)]
    for place in encoded.places:
        if place.end > limit:
            flags |= TRUNCATED * (place.section != ADDITIONAL)
            break
        counts[place.section] += 1
        end = place.end
    header = HEADER.pack(query.ident, flags, 1, *counts)
    return header + question + encoded.packet[start:end] + build_options(query, encoded.rcode)


def parse_answer(packet: bytes, query: Query) -> Answer:
    """Returns the records of another server's response. Raises FormatError."""
    return decode_answer(scan_answer(packet, query))


def build_answer(query: Query, answer: Answer, size_max_bytes: int) -> bytes:
    return build_response(query, encode_answer(query, answer), size_max_bytes)
