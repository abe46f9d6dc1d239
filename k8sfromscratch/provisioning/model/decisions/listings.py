"""The list of a volume's files. It stays compressed, because the entries of 300,000 files would need 250 MB."""

import hashlib
import json
import stat
import zlib
from collections.abc import Iterator

from pydantic import TypeAdapter

from k8sfromscratch.provisioning.model.decisions.differences import Entry

PIECE_BYTES = 2**16
_ENTRY = TypeAdapter(Entry)


class Listing:
    """The result of `machine_tool.volume_patch.list_entries`. Iterating yields its lines, and raises zlib.error."""

    def __init__(self, packed: bytes) -> None:
        self._packed = packed

    def __iter__(self) -> Iterator[bytes]:
        stream = zlib.decompressobj()
        rest = b""
        for start in range(0, len(self._packed), PIECE_BYTES):
            *lines, rest = (rest + stream.decompress(self._packed[start : start + PIECE_BYTES])).split(b"\n")
            yield from lines
        if rest or not stream.eof:
            raise zlib.error("the list is incomplete")


def parse_entry(line: bytes) -> Entry:
    """Raises ValueError. Names can have surrogates, which only Python's own parser accepts."""
    return _ENTRY.validate_python(json.loads(line))


def select_different(source: Listing, copy: Listing) -> tuple[list[Entry], list[Entry]]:
    """Returns the entries of both, without the files that are equal. `list_steps` needs all folders and hard links."""
    in_copy = set(map(_digest, copy))
    equal = {digest for line in source if (digest := _digest(line)) in in_copy and _is_file(line)}
    in_copy.clear()
    changed, outdated = (
        [parse_entry(line) for line in lines if _digest(line) not in equal] for lines in (source, copy)
    )
    return changed, outdated


def _digest(line: bytes) -> bytes:
    return hashlib.blake2b(line, digest_size=16).digest()


def _is_file(line: bytes) -> bool:
    fields = json.loads(line)
    return stat.S_ISREG(fields["kind"]) and not fields.get("first_name")
