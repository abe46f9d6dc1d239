"""The frames of a log segment. A frame contains the records that were synced together and detects damage.

    segment   "kfslog3\n" | salt 8 | crc32 4
    frame     "kfsF" | length 4 | crc32 of the records 4 | header checksum 4 | records
    record    length 4 | kind 1 | payload

The header checksum is the CRC-32 of salt, position in the file, and the twelve bytes before it.

A frame is synced before the next one is written. A crash can therefore only tear the last frame, which was never
acknowledged and is cut off. A damaged frame that is followed by a valid one is a sign of corruption, and reading
fails.

The header contains the frame's length. If the header is damaged, too, the following bytes are searched for frames.
Data of clients may look like a frame, for example a copy of a log. It is never mistaken for one, because it lacks this
segment's salt and the right position.

The second format differs only in its first line. The first format had no such line, and its frames ("kfsW") had no
header checksum. Both are only read.
"""

import os
import struct
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

MAGIC, FIRST_MAGIC = b"kfsF", b"kfsW"
FORMATS = {b"kfslog2\n": 2, b"kfslog3\n": 3}
FORMAT = b"kfslog3\n"

HEADER = struct.Struct("<8s8sI")
RECORD = struct.Struct("<IB")
_FRAME = struct.Struct("<4sIII")
_FIRST_FRAME = struct.Struct("<4sII")
_PLACE = struct.Struct("<8sQ")


class WalError(Exception):
    """The log is damaged. The message names the file and the position."""


class Form(NamedTuple):
    """The format of a segment. Version 0 is an empty segment without a header, which a crash left. The first version
    has the salt b"".
    """

    version: int
    salt: bytes


def new_header() -> tuple[bytes, bytes]:
    """Returns a segment's header and its salt."""
    salt = os.urandom(8)
    return HEADER.pack(FORMAT, salt, zlib.crc32(FORMAT + salt)), salt


def form_of(path: Path, *, last: bool) -> Form:
    """Reads the format of a segment. Raises WalError."""
    with path.open("rb") as file:
        start = file.read(HEADER.size + 1)
    header = start[: HEADER.size]
    if len(header) == HEADER.size:
        name, salt, checksum = HEADER.unpack(header)
        if name in FORMATS and checksum == zlib.crc32(name + salt):
            return Form(FORMATS[name], salt)
    if header.startswith(FIRST_MAGIC):
        return Form(1, b"")
    if last and len(start) <= HEADER.size:
        return Form(0, b"")
    raise WalError(
        f"{path}: the segment's header is damaged or of a newer version; if it is damaged, restore from a backup"
    )


def encode_frame(body: bytes, salt: bytes, at: int) -> bytes:
    """Encodes a frame for the position `at` of a segment."""
    header = MAGIC + len(body).to_bytes(4, "little") + zlib.crc32(body).to_bytes(4, "little")
    return header + _header_checksum(header, salt, at).to_bytes(4, "little") + body


def records(path: Path, form: Form, *, last: bool) -> Iterator[tuple[int, bytes]]:
    """Yields (kind, payload) of all records. Raises WalError.

    In the last segment, it cuts off a torn frame at the end and writes the last valid frame again.
    """
    if not form.version:
        return
    data, salt = path.read_bytes(), form.salt
    before = at = HEADER.size if salt else 0
    while at < len(data):
        size, body = _frame_at(data, at, salt)
        if body is None:
            torn = at + size >= len(data) if size else not _frame_behind(data, at + 1, salt)
            if not last or not torn:
                raise WalError(
                    f"{path}: the frame at byte {at} is damaged but followed by valid ones, so the file was changed or"
                    " the disk is faulty; restore from a backup"
                )
            break
        yield from _records(body)
        before, at = at, at + size
    if last:
        _make_sure(path, before, data[before:at])


def _make_sure(path: Path, at: int, frame: bytes) -> None:
    """Writes the last frame again, syncs it and removes everything after it.

    The frame may exist only in the kernel's cache: if the process was killed before the sync, or if the sync failed,
    after which the kernel considers the data written. From now on the frame counts as durable.
    """
    with path.open("r+b") as file:
        file.truncate(at + len(frame))
        file.seek(at)
        file.write(frame)
        file.flush()
        os.fsync(file.fileno())


def _header_checksum(header: bytes, salt: bytes, at: int) -> int:
    return zlib.crc32(header, zlib.crc32(_PLACE.pack(salt, at)))


def _frame_at(data: bytes, at: int, salt: bytes) -> tuple[int, bytes | None]:
    """Returns the frame's length (0 if it is unknown) and its records (None if they are damaged). Without a salt, it
    reads the first format.
    """
    form = _FRAME if salt else _FIRST_FRAME
    if len(data) - at < form.size:
        return 0, None
    magic, length, checksum = _FIRST_FRAME.unpack_from(data, at)
    if magic != (MAGIC if salt else FIRST_MAGIC):
        return 0, None
    if salt and int.from_bytes(data[at + _FIRST_FRAME.size : at + _FRAME.size], "little") != _header_checksum(
        data[at : at + _FIRST_FRAME.size], salt, at
    ):
        return 0, None
    body = data[at + form.size : at + form.size + length]
    if len(body) == length and zlib.crc32(body) == checksum:
        return form.size + length, body
    return form.size + length if salt else 0, None  # the first format has no checksum of the length


def _frame_behind(data: bytes, at: int, salt: bytes) -> bool:
    """Returns whether a valid frame follows. With a salt, a valid header is sufficient."""
    while (at := data.find(MAGIC if salt else FIRST_MAGIC, at)) >= 0:
        if _frame_at(data, at, salt)[0]:
            return True
        at += 1
    return False


def _records(body: bytes) -> Iterator[tuple[int, bytes]]:
    at = 0
    while at < len(body):
        length, kind = RECORD.unpack_from(body, at)
        at += RECORD.size
        yield kind, body[at : at + length]
        at += length
