"""The frames of a log segment. A frame contains the records that were synced together and detects damage.

    segment   "kfslog3\n" | salt 8 | crc32 4
    frame     "kfsF" | length 4 | crc32 of the records 4 | header checksum 4 | records
    record    length 4 | kind 1 | payload

The header checksum is the CRC-32 of salt, position in the file, and the twelve bytes before it.

A frame is synced before the next one is written. A crash can therefore only tear the last frame, which was never
acknowledged and is cut off. Padding may follow it in the last segment. A damaged frame that is followed by another one
is a sign of corruption, and reading fails.

The header contains the frame's length. If the header is damaged, too, the following bytes are searched for frames.
Data of clients may look like a frame, for example a copy of a log. It is never mistaken for one, because it lacks this
segment's salt and the right position.
"""

import os
import struct
import zlib
from collections.abc import Iterator
from pathlib import Path

MAGIC = b"kfsF"
FORMAT = b"kfslog3\n"
PADDING = b"\xff"
"""Not zero, because a faulty disk can replace the last frames by zeros."""

HEADER = struct.Struct("<8s8sI")
RECORD = struct.Struct("<IB")
_FRAME = struct.Struct("<4sIII")
_CHECKED_BYTES = 12
"""The part of a frame's header that its last field protects."""
_PLACE = struct.Struct("<8sQ")


class WalError(Exception):
    """The log is damaged. The message names the file and the position."""


def new_header() -> tuple[bytes, bytes]:
    """Returns a segment's header and its salt."""
    salt = os.urandom(8)
    return HEADER.pack(FORMAT, salt, zlib.crc32(FORMAT + salt)), salt


def read_salt(path: Path, *, last: bool) -> bytes:
    """Returns the salt of a segment, or b"" for a last segment whose header a crash has torn. Raises WalError."""
    with path.open("rb") as file:
        start = file.read(HEADER.size + 1)
    if len(start) >= HEADER.size:
        name, salt, checksum = HEADER.unpack_from(start)
        if name == FORMAT and checksum == zlib.crc32(name + salt):
            return bytes(salt)
    if last and len(start) <= HEADER.size:
        return b""
    raise WalError(
        f"{path}: the segment's header is damaged or of a newer version; if it is damaged, restore from a backup"
    )


def encode_frame(body: bytes, salt: bytes, at: int) -> bytes:
    """Encodes a frame for the position `at` of a segment."""
    header = MAGIC + len(body).to_bytes(4, "little") + zlib.crc32(body).to_bytes(4, "little")
    return header + _header_checksum(header, salt, at).to_bytes(4, "little") + body


def records(path: Path, *, last: bool) -> Iterator[tuple[int, bytes]]:
    """Yields (kind, payload) of all records. Raises WalError.

    In the last segment, it cuts off a torn frame and padding at the end, and writes the last valid frame again.
    """
    salt = read_salt(path, last=last)
    if not salt:
        return
    data = path.read_bytes()
    before = at = HEADER.size
    while at < len(data):
        size, body = _frame_at(data, at, salt)
        if body is None:
            torn = not data[at + size :].strip(PADDING) if size else not _frame_behind(data, at + 1, salt)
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
    """Returns the frame's length (0 if it is unknown) and its records (None if they are damaged)."""
    if len(data) - at < _FRAME.size:
        return 0, None
    magic, length, checksum, header_checksum = _FRAME.unpack_from(data, at)
    if magic != MAGIC or header_checksum != _header_checksum(data[at : at + _CHECKED_BYTES], salt, at):
        return 0, None
    size = _FRAME.size + length
    body = data[at + _FRAME.size : at + size]
    is_intact = len(body) == length and zlib.crc32(body) == checksum
    return size, body if is_intact else None


def _frame_behind(data: bytes, at: int, salt: bytes) -> bool:
    """Returns whether the valid header of a frame follows."""
    while (at := data.find(MAGIC, at)) >= 0:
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
