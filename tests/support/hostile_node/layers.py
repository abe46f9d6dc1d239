"""The layers of a hostile tenant's images. The size is that of the headers, or of the data before a high compression."""

import gzip
import tarfile
from collections.abc import Callable
from typing import Any

from tests.support.hostile_node.cases import ENDLESS_FACTOR, repeat

_BLOCK = tarfile.BLOCKSIZE
_END = bytes(2 * _BLOCK)


def build_entry(name: str, kind: bytes = tarfile.REGTYPE, content: bytes = b"", **fields: Any) -> bytes:
    """Returns the headers of an entry, and its content with the padding."""
    member = tarfile.TarInfo(name)
    member.type, member.size = kind, len(content)
    for field, value in fields.items():
        setattr(member, field, value)
    headers = member.tobuf(tarfile.PAX_FORMAT) if member.pax_headers else member.tobuf(tarfile.GNU_FORMAT)
    return headers + content + bytes(-len(content) % _BLOCK)


def _build_many(build: Callable[[int], bytes]) -> Callable[[int], bytes]:
    return lambda size_bytes: b"".join(map(build, range(size_bytes // len(build(0)) + 1)))


ARCHIVES: dict[str, Callable[[int], bytes]] = {
    "many files": _build_many(lambda i: build_entry(f"f{i}")),
    "many directories": _build_many(lambda i: build_entry(f"d{i}", tarfile.DIRTYPE)),
    "many missing parents": _build_many(lambda i: build_entry(f"d{i}/a/f")),
    "equal names": _build_many(lambda i: build_entry("d", tarfile.DIRTYPE) + build_entry("d/f") + build_entry("d")),
    "many whiteouts": _build_many(lambda i: build_entry(f".wh.f{i}")),
    "many opaque directories": _build_many(lambda i: build_entry(f"d{i}/.wh..wh..opq")),
    "chain of symbolic links": _build_many(lambda i: build_entry(f"l{i}", tarfile.SYMTYPE, linkname=f"l{i + 1}")),
    "many hard links": lambda n: (
        build_entry("f") + _build_many(lambda i: build_entry(f"l{i}", tarfile.LNKTYPE, linkname="f"))(n)
    ),
    "deep path": lambda n: build_entry("a/" * min(n // 128, 900) + "f"),
    "too deep path": lambda n: build_entry("a/" * (n // 2 + 4096) + "f"),
    "long name": lambda n: build_entry("a" * n),
    "long link": lambda n: build_entry("l", tarfile.SYMTYPE, linkname="a" * n),
    "name without UTF-8": lambda n: build_entry("../\udcff"),
    "many attributes": lambda n: build_entry("f", pax_headers={f"SCHILY.xattr.user.{i}": "a" for i in range(n // 32)}),
    "odd numbers": lambda n: build_entry("f", pax_headers={"mtime": "nan", "uid": "9" * 30}),
    "zeros": lambda n: build_entry("f", content=bytes(16 * n)),
    "zeros after the end": lambda n: bytes(ENDLESS_FACTOR * n),
}
COMPRESSIONS: dict[str, Callable[[bytes, int], bytes]] = {
    "many gzip parts": lambda archive, n: repeat(gzip.compress(b""), n) + gzip.compress(archive),
    "zeros between gzip parts": lambda archive, n: gzip.compress(b"") + bytes(n) + gzip.compress(archive),
    "damaged gzip": lambda archive, n: gzip.compress(archive)[:20] + b"\xff" * n,
}


def build_layer(shape: str, size_bytes: int) -> tuple[bytes, bytes]:
    """Returns the archive, and the blob that the registry sends. `shape` is a key of ARCHIVES or COMPRESSIONS."""
    if shape in COMPRESSIONS:
        archive = build_entry("f") + _END
        return archive, COMPRESSIONS[shape](archive, size_bytes)
    archive = ARCHIVES[shape](size_bytes) + _END
    return archive, gzip.compress(archive, 1)
