"""Removes the symbols for debuggers from shared libraries. They are a fifth of a worker's environment.

    header | segments, which the loader maps | symbols and debugging data | table of sections
                                             └─ the file ends here

The program `strip` handles only its own architecture, many control hosts lack it, and its output depends on its version.
Source: elf(5).
"""

import struct

_MAGIC = b"\x7fELF\x02\x01"
"""64 bits and little-endian, as on both supported architectures."""
_HEADER = struct.Struct("<32sQQ6sHH6s")
"""Other fields, e_phoff, e_shoff, other fields, e_phentsize, e_phnum, and the three sizes of the table of sections."""
_SEGMENT = struct.Struct("<8xQ16xQ")
"""p_offset and p_filesz."""


def strip(library: bytes) -> bytes:
    """Returns the part of the file that the loader reads. Returns files of other formats unchanged."""
    if not library.startswith(_MAGIC):
        return library
    first, table, _, middle, entry_bytes, count, _ = _HEADER.unpack_from(library)
    entries = range(table, table + count * entry_bytes, entry_bytes)
    end = max(entries.stop, *(sum(_SEGMENT.unpack_from(library, entry)) for entry in entries))
    return _HEADER.pack(first, table, 0, middle, entry_bytes, count, b"") + library[_HEADER.size : end]
