"""Resource records: their types, and their data on the wire and as text (RFC 1035).

The type of `ResourceRecord.data` depends on the record's type:

    A, AAAA            the address as text
    NS, CNAME, PTR     a Name
    SRV                (priority, weight, port, Name)
    MX                 (preference, Name)
    SOA                (mname, rname, serial, refresh, retry, expire, minimum)
    TXT                a tuple of bytes
    all others         the bytes, which contain no compressed names (RFC 3597); `_LAYOUTS` lists the exceptions
"""

import ipaddress
import struct

from k8sfromscratch.common.records import record
from k8sfromscratch.core.protocols.dns.names import Name, parse_name

A, NS, CNAME, SOA, PTR, HINFO, MX, TXT, AAAA, SRV, DNAME, OPT, ANY = 1, 2, 5, 6, 12, 13, 15, 16, 28, 33, 39, 41, 255
IN, CHAOS = 1, 3

TYPES = {
    "A": A,
    "NS": NS,
    "CNAME": CNAME,
    "SOA": SOA,
    "PTR": PTR,
    "HINFO": HINFO,
    "MX": MX,
    "TXT": TXT,
    "AAAA": AAAA,
    "SRV": SRV,
    "NAPTR": 35,
    "DNAME": DNAME,
    "OPT": OPT,
    "DS": 43,
    "SSHFP": 44,
    "RRSIG": 46,
    "NSEC": 47,
    "DNSKEY": 48,
    "NSEC3": 50,
    "TLSA": 52,
    "SVCB": 64,
    "HTTPS": 65,
    "IXFR": 251,
    "AXFR": 252,
    "ANY": ANY,
    "CAA": 257,
}
TYPE_NAMES = {value: name for name, value in TYPES.items()}
CLASSES = {"IN": IN, "CH": CHAOS, "HS": 4, "ANY": ANY}
CLASS_NAMES = {value: name for name, value in CLASSES.items()}

_RP, _AFSDB, _RT, _KX = 17, 18, 21, 36
_LAYOUTS = {
    NS: "n",
    CNAME: "n",
    PTR: "n",
    DNAME: "n",
    MX: "Hn",
    SRV: "HHHn",
    SOA: "nnIIIII",
    _RP: "nn",
    _AFSDB: "Hn",
    _RT: "Hn",
    _KX: "Hn",
}
"""Fields of a record's data: `n` is a name, other letters are those of `struct`."""
_UNCOMPRESSED = frozenset((SRV, DNAME))
"""Names in these records must not be compressed (RFC 2782, RFC 6672)."""
_POINTERS_MAX = 32
FIELDS = struct.Struct("!HHIH")
"""They follow a record's name: its type, class and TTL, and the length of its data."""
TTL_MAX_S = 0x7FFFFFFF


class FormatError(ValueError):
    """The message is not valid or not supported. `ident` is the message's identifier, or None if it cannot be read.

    Without an identifier, no response is possible.
    """

    def __init__(self, message: str, ident: int | None = None, rcode: int = 1) -> None:
        super().__init__(message)
        self.ident, self.rcode = ident, rcode


@record
class ResourceRecord:
    """One resource record."""

    name: Name
    type: int
    ttl_s: int
    data: object
    klass: int = IN


def write_record(out: bytearray, record: ResourceRecord, offsets: dict[Name, int]) -> int:
    """Appends a record to a message, and returns the offset of its data. `offsets` has those of the message's names."""
    write_name(out, record.name, offsets)
    out += FIELDS.pack(record.type, record.klass, record.ttl_s, 0)
    start = len(out)
    data = record.data
    if record.type == A:
        out += bytes(map(int, str(data).split(".")))
    elif record.type == AAAA:
        out += ipaddress.IPv6Address(str(data)).packed
    elif (layout := _LAYOUTS.get(record.type)) is not None:
        assert isinstance(data, tuple)
        for kind, value in zip(layout, (data,) if layout == "n" else data, strict=True):
            if kind == "n":
                write_name(out, value, {} if record.type in _UNCOMPRESSED else offsets)
            else:
                out += struct.pack("!" + kind, value)
    elif record.type == TXT:
        assert isinstance(data, tuple)
        for text in data:
            out += bytes([len(text)]) + text
    else:
        assert isinstance(data, bytes), f"a record of type {record.type} needs bytes"
        out += data
    struct.pack_into("!H", out, start - 2, len(out) - start)
    return start


def read_record(packet: bytes, offset: int) -> ResourceRecord:
    """Returns a record that `encoded.scan_answer` has found. Raises FormatError, struct.error or IndexError."""
    name, offset = read_name(packet, offset)
    kind, klass, ttl, length = FIELDS.unpack_from(packet, offset)
    start, end = offset + FIELDS.size, offset + FIELDS.size + length
    data: object = packet[start:end]
    if kind == A:
        data = ".".join(map(str, packet[start:end]))
    elif kind == AAAA:
        data = str(ipaddress.IPv6Address(packet[start:end]))
    elif kind == TXT:
        texts = []
        while start < end:
            texts.append(packet[start + 1 : min(start + 1 + packet[start], end)])
            start += 1 + packet[start]
        data = tuple(texts)
    elif (layout := _LAYOUTS.get(kind)) is not None:
        values: list[object] = []
        for field in layout:
            if field == "n":
                inner, start = read_name(packet, start)
                values.append(inner)
            else:
                values += struct.unpack_from("!" + field, packet, start)
                start += struct.calcsize("!" + field)
        if start != end:
            raise FormatError("a record's data has the wrong length")
        data = values[0] if layout == "n" else tuple(values)
    return ResourceRecord(name, kind, ttl & TTL_MAX_S, data, klass)


def encode_name(name: Name) -> bytes:
    """Returns the name without compression."""
    return "".join([chr(len(label)) + label for label in name]).encode("latin-1") + b"\0"


def write_name(out: bytearray, name: Name, offsets: dict[Name, int]) -> None:
    """Writes a name. Replaces a suffix that the message already contains by a pointer to it (RFC 1035 §4.1.4)."""
    for i, label in enumerate(name):
        place = offsets.get(name[i:])
        if place is not None:
            out += struct.pack("!H", 0xC000 | place)
            return
        if len(out) < 0x4000:
            offsets[name[i:]] = len(out)
        raw = label.encode("latin-1")
        out += bytes([len(raw)]) + raw
    out += b"\0"


def read_name(packet: bytes, offset: int) -> tuple[Name, int]:
    """Returns a name, and the offset after it.

    Each pointer must refer to an earlier offset, which prevents endless loops. Their number is limited, too.
    """
    labels: list[str] = []
    end: int | None = None
    length_total = 0
    for _ in range(_POINTERS_MAX + 128):
        length = packet[offset]
        if length == 0:
            return tuple(labels), end if end is not None else offset + 1
        if length >= 0xC0:
            target = ((length & 0x3F) << 8) | packet[offset + 1]
            if target >= offset:
                raise FormatError("a compression pointer that does not go back")
            end = end if end is not None else offset + 2
            offset = target
            continue
        if length > 63:
            raise FormatError("a label type that is not known")
        label = packet[offset + 1 : offset + 1 + length]
        length_total += length + 1
        if len(label) < length or length_total > 254:
            raise FormatError("a name that is too long or cut off")
        labels.append(label.decode("latin-1"))
        offset += 1 + length
    raise FormatError("a name of too many parts")


def skip_name(packet: bytes, offset: int) -> int:
    """Returns the offset after a name. Follows no pointer, because each can stand for 127 labels. Raises IndexError."""
    while 0 < (length := packet[offset]) < 0xC0:
        if length > 63:
            raise FormatError("a label type that is not known")
        offset += 1 + length
    return offset + (2 if length else 1)


def parse_record(text: str) -> ResourceRecord:
    """Parses a record in the format of zone files: `www.example.org. 60 IN A 192.0.2.1`.

    TTL and class are optional; the defaults are 3600 and IN. Raises ValueError.
    """
    owner, *words = _split_words(text)
    ttl_s, klass = 3600, IN
    while words and (words[0].isdigit() or words[0].upper() in CLASSES):
        word = words.pop(0)
        if word.isdigit():
            ttl_s = int(word)
        else:
            klass = CLASSES[word.upper()]
    kind = TYPES.get(words.pop(0).upper()) if words else None
    if kind is None:
        raise ValueError(f"{text!r} contains no type that is supported")
    try:
        return ResourceRecord(parse_name(owner), kind, ttl_s, _parse_data(kind, words), klass)
    except (ValueError, IndexError) as error:
        raise ValueError(f"{text!r} is not a valid record: {error}") from error


def _parse_data(kind: int, words: list[str]) -> object:
    if kind in (A, AAAA):
        (word,) = words
        return str(ipaddress.IPv4Address(word) if kind == A else ipaddress.IPv6Address(word))
    if kind == TXT:
        return tuple(word.encode()[:255] for word in words)
    if kind == HINFO:
        return b"".join(bytes([len(word)]) + word.encode() for word in words)
    layout = _LAYOUTS.get(kind)
    if layout is None:
        raise ValueError(f"the type {TYPE_NAMES[kind]} is not supported")
    values = tuple(parse_name(word) if field == "n" else int(word) for field, word in zip(layout, words, strict=True))
    return values[0] if layout == "n" else values


def _split_words(text: str) -> list[str]:
    """Splits at spaces outside of quotes. Parentheses only group lines, so they are ignored."""
    words, is_quoted = [], False
    for i, part in enumerate(text.split('"')):
        is_quoted = i % 2 == 1
        words += [part] if is_quoted else part.replace("(", " ").replace(")", " ").split()
    if len(words) < 2 or is_quoted:
        raise ValueError(f"{text!r} is not a record")
    return words
