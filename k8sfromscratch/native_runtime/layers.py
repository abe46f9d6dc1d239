"""Unpacks the layers of an image into directories that overlayfs can combine.

A layer is a tar archive of the files that it adds or changes. Two kinds of names remove something that a lower layer
contains. overlayfs has other marks for them:

    in the archive        etc/.wh.motd                    etc/.wh..wh..opq
    removes               etc/motd                        everything that lower layers have in etc
    for overlayfs         a device 0:0 named etc/motd     the attribute trusted.overlay.opaque=y of etc

An archive is input of a stranger, and this code runs as root. Only `linux.beneath` opens its paths, and it follows no
link. A name such as `../../etc/passwd`, or a file below a link to `/`, therefore fails.
"""

import hashlib
import io
import os
import stat
import tarfile
import zlib
from collections.abc import Sequence
from pathlib import Path
from typing import IO

from k8sfromscratch.linux.beneath import Directory

CHUNK_BYTES = 1 << 20
INPUT_BYTES = 16 * 1024
"""zlib copies the rest of its input after each call, and after each compressed part."""
_REMOVED, _OPAQUE = ".wh.", ".wh..wh..opq"
_GZIP, _ZSTD = b"\x1f\x8b", b"\x28\xb5\x2f\xfd"
_GZIP_FORMAT = 31
"""The argument with which zlib expects the header of gzip."""
_ATTRIBUTE = "SCHILY.xattr."
"""Prefix of the tar headers that contain extended attributes, such as file capabilities."""
_TRUSTED = f"{_ATTRIBUTE}trusted."
"""Attributes that are not unpacked. overlayfs obeys them, and `trusted.overlay.redirect` contains a path."""


class InvalidLayer(Exception):
    """The layer is damaged, or contains something that is not allowed."""


def unpack_layer(archive: IO[bytes], target: Path, diff_id: str, lower: Sequence[Path]) -> int:
    """Unpacks a layer into a new directory. Returns the size of its files in bytes. Raises InvalidLayer.

    `diff_id` is the digest of the uncompressed archive. `lower` contains the directories of the layers below, the
    uppermost first.
    """
    content = _Digested(_open_stream(archive))
    size_bytes = 0
    with Directory.at(target, make_mode=0o755) as root:
        unpacking = _Unpacking(root, lower)
        try:
            with tarfile.open(fileobj=content, mode="r|", bufsize=CHUNK_BYTES) as tar:
                for member in tar:
                    unpacking.add(tar, member)
                    size_bytes += member.size
            unpacking.finish()
            found_id = content.finish()
        except (tarfile.TarError, EOFError, zlib.error, ValueError, OverflowError, RecursionError) as error:
            raise InvalidLayer(f"layer {diff_id} is damaged: {error}") from error
        except OSError as error:
            raise InvalidLayer(f"layer {diff_id}: {error.filename or 'a file'}: {error.strerror}") from error
    if found_id != diff_id:
        raise InvalidLayer(f"the content of layer {diff_id} does not match its digest")
    return size_bytes


class _Unpacking:
    def __init__(self, root: Directory, lower: Sequence[Path]) -> None:
        self._root, self._lower = root, lower
        self._times: dict[str, float] = {}
        """Each new file changes the time of its directory, so directories get theirs at the end."""

    def add(self, tar: tarfile.TarFile, member: tarfile.TarInfo) -> None:
        path = os.path.normpath(member.name).lstrip("/")
        above, name = os.path.split(path)
        self._make_parents(above)
        if name == _OPAQUE:
            with self._root.open_directory(above or ".") as directory:
                os.setxattr(directory.descriptor, "trusted.overlay.opaque", b"y")
        elif name.startswith(_REMOVED):
            self._make_node(above, name.removeprefix(_REMOVED), stat.S_IFCHR, 0)
        elif path == ".":
            self._set_owner(member, self._root.descriptor)
        else:
            self._make_file(tar, member, path)

    def _make_file(self, tar: tarfile.TarFile, member: tarfile.TarInfo, path: str) -> None:
        status = self._root.status(path)
        if status is not None and not (member.isdir() and stat.S_ISDIR(status.st_mode)):
            self._root.delete(path)
            status = None
        above, name = os.path.split(path)
        if member.isdir():
            with self._make_directory(path) as directory:
                self._set_owner(member, directory.descriptor)
            self._times[path] = member.mtime
        elif member.isreg():
            with self._root.create_file(path, 0o600) as stream:
                source = tar.extractfile(member)
                assert source is not None
                while chunk := source.read(CHUNK_BYTES):
                    stream.write(chunk)
                stream.flush()
                self._set_owner(member, stream.fileno())
                os.utime(stream.fileno(), (member.mtime, member.mtime))
        elif member.issym():
            self._root.make_link(path, member.linkname)
            with self._root.open_directory(above or ".") as directory:
                os.chown(name, member.uid, member.gid, dir_fd=directory.descriptor, follow_symlinks=False)
        elif member.islnk():
            self._link(os.path.normpath(member.linkname).lstrip("/"), path)
        else:
            kinds = {tarfile.CHRTYPE: stat.S_IFCHR, tarfile.BLKTYPE: stat.S_IFBLK, tarfile.FIFOTYPE: stat.S_IFIFO}
            if member.type not in kinds:
                raise InvalidLayer(f"{path} has the unsupported type {member.type!r}")
            self._make_node(above, name, kinds[member.type], os.makedev(member.devmajor, member.devminor), member)

    def _make_directory(self, path: str) -> Directory:
        """The parent exists. `Directory.make_directory` would open each directory above it."""
        above, name = os.path.split(path)
        with self._root.open_directory(above or ".") as parent:
            return parent.make_directory(name, 0o755)

    def _link(self, existing: str, path: str) -> None:
        """Creates a hard link. The archive contains the existing file before it."""
        (old_above, old), (above, name) = os.path.split(existing), os.path.split(path)
        with self._root.open_directory(old_above or ".") as source, self._root.open_directory(above or ".") as target:
            directories = {"src_dir_fd": source.descriptor, "dst_dir_fd": target.descriptor}
            os.link(old, name, **directories, follow_symlinks=False)

    def _make_node(self, above: str, name: str, kind: int, device: int, member: tarfile.TarInfo | None = None) -> None:
        with self._root.open_directory(above or ".") as directory:
            os.mknod(name, kind | 0o600, device, dir_fd=directory.descriptor)
            if member is not None:
                os.chown(name, member.uid, member.gid, dir_fd=directory.descriptor, follow_symlinks=False)
                os.chmod(name, member.mode & 0o7777, dir_fd=directory.descriptor)

    def _set_owner(self, member: tarfile.TarInfo, descriptor: int) -> None:
        """Sets owner, mode and attributes, in this order: a change of the owner removes the setuid bit."""
        os.fchown(descriptor, member.uid, member.gid)
        os.fchmod(descriptor, member.mode & 0o7777)
        for key, value in member.pax_headers.items():
            if key.startswith(_ATTRIBUTE) and not key.startswith(_TRUSTED):
                os.setxattr(descriptor, key.removeprefix(_ATTRIBUTE), value.encode("utf-8", "surrogateescape"))

    def _make_parents(self, above: str) -> None:
        """Creates directories that the archive does not contain, with the owner and mode that they have in lower layers.

        overlayfs shows those of the uppermost layer. Otherwise, /tmp would not be writable for all users anymore.
        """
        missing = []
        while above and self._root.status(above) is None:
            missing.append(above)
            above = os.path.dirname(above)
        for path in reversed(missing):
            self._make_parent(path)

    def _make_parent(self, above: str) -> None:
        with self._make_directory(above) as directory:
            for layer in self._lower:
                with Directory.at(layer) as below:
                    status = _find_status(below, above)
                if status is not None and stat.S_ISDIR(status.st_mode):
                    os.fchown(directory.descriptor, status.st_uid, status.st_gid)
                    os.fchmod(directory.descriptor, stat.S_IMODE(status.st_mode))
                    return

    def finish(self) -> None:
        for path, time_s in self._times.items():
            with self._root.open_directory(path) as directory:
                os.utime(directory.descriptor, (time_s, time_s))


def _find_status(directory: Directory, path: str) -> os.stat_result | None:
    try:
        return directory.status(path)
    except OSError:  # a link or a file in this layer has the name of a parent
        return None


class _Digested(io.RawIOBase):
    """Passes on a stream, and computes the SHA-256 of everything in it."""

    def __init__(self, source: IO[bytes]) -> None:
        self._source, self._hash = source, hashlib.sha256()

    def read(self, size: int = -1) -> bytes:
        data = self._source.read(size)
        self._hash.update(data)
        return data

    def finish(self) -> str:
        """Reads the rest, which tar ignores, and returns the digest."""
        while self.read(CHUNK_BYTES):
            pass
        return f"sha256:{self._hash.hexdigest()}"


class _Inflated(io.RawIOBase):
    """Decompresses gzip. Returns at most the requested size, also for an archive that expands to terabytes."""

    def __init__(self, source: IO[bytes]) -> None:
        self._source, self._zlib = source, zlib.decompressobj(_GZIP_FORMAT)

    def read(self, size: int = -1) -> bytes:
        while True:
            data = self._zlib.unconsumed_tail
            if self._zlib.eof:  # the file may consist of several compressed parts, with zeros between them
                data = self._zlib.unused_data.lstrip(b"\0")
                while not data and (more := self._source.read(INPUT_BYTES)):
                    data = more.lstrip(b"\0")
                self._zlib = zlib.decompressobj(_GZIP_FORMAT)
            data = data or self._source.read(INPUT_BYTES)
            if not data:
                return b""
            if result := self._zlib.decompress(data, max(size, 0)):
                return result


def _open_stream(archive: IO[bytes]) -> IO[bytes]:
    head = archive.read(4)
    archive.seek(0)
    if head.startswith(_ZSTD):
        raise InvalidLayer("layers with zstd compression are not supported; use gzip")
    return _Inflated(archive) if head.startswith(_GZIP) else archive  # type: ignore[return-value]
