"""Reads and checks archives of container images from Docker, Podman, Skopeo and other tools.

Two formats exist, and an archive can have both:

    index.json → manifest → config and layers      OCI image layout: blobs/sha256/HASH
    manifest.json → config and layers              `docker save` of older releases and `podman save`: any names

`read_images` checks the digests of all parts, so that a damaged archive is rejected before anything is sent. It converts
the second format to the first.
"""

import hashlib
import io
import json
import posixpath
import tarfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from k8sfromscratch.core.images.names import parse_image_name
from k8sfromscratch.native_runtime.documents import (
    INDEX_DEPTH_MAX,
    INDEX_TYPES,
    Digest,
    InvalidDocument,
    parse_configuration,
)

_SUBJECT = "io.containerd.manifest.subject"
"""Marks an attestation or a signature of an image. Docker 29.1 lists these next to the images."""
_MANIFEST, _CONFIG = "application/vnd.oci.image.manifest.v1+json", "application/vnd.oci.image.config.v1+json"
_LAYER = "application/vnd.oci.image.layer.v1.tar"
_NAMES = ("io.containerd.image.name", "org.opencontainers.image.ref.name")
_GZIP = b"\x1f\x8b"
_CHUNK_BYTES = 1 << 20


class InvalidArchive(Exception):
    """The archive is damaged, or has no image for the machines that need it. The message is for the user."""


class UnnamedImage(InvalidArchive):
    def __init__(self, path: Path) -> None:
        super().__init__(f"{path} does not contain the name of its image")


@dataclass(frozen=True)
class Blob:
    """A part of an image that is named by the SHA-256 of its content."""

    media_type: str
    content: bytes

    @property
    def digest(self) -> str:
        return "sha256:" + hashlib.sha256(self.content).hexdigest()

    def descriptor(self, **more: Any) -> dict[str, Any]:
        return {"mediaType": self.media_type, "digest": self.digest, "size": len(self.content), **more}


@dataclass(frozen=True)
class Part:
    """The config or a layer of an image. `member` is its name in the archive."""

    archive: Path
    member: str
    digest: str
    size_bytes: int

    def copy_to(self, sink: tarfile.TarFile, name: str, on_read: Callable[[int], object] = lambda count: None) -> None:
        """Writes the part to another archive. Calls `on_read` with the number of bytes of each portion."""
        with tarfile.open(self.archive) as archive, _open(archive, self.member) as source:
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = self.size_bytes, 0o644
            sink.addfile(entry, _Counted(source, on_read))


class _Counted(io.RawIOBase):
    """A readable stream that reports how much was read."""

    def __init__(self, source: IO[bytes], on_read: Callable[[int], object]) -> None:
        self._source, self._on_read = source, on_read

    def read(self, size: int = -1) -> bytes:
        data = self._source.read(size)
        self._on_read(len(data))
        return data


@dataclass(frozen=True)
class ArchivedImage:
    """One image. `reference` is its complete name: `docker.io/library/app:1`."""

    reference: str
    manifest: Blob
    config: Part
    layers: Sequence[Part]


def read_images(path: Path, name: str = "", architecture: str = "amd64") -> list[ArchivedImage]:
    """Returns the images in an archive. `name` is the name of the only image, or replaces it.

    `architecture` is that of the machines that need the images, by default that of the lab's. Raises InvalidArchive, and
    ValueError if `name` is not valid.
    """
    name = name and str(parse_image_name(name))
    try:
        with tarfile.open(path) as archive:
            images = list(_Reader(path, archive, architecture, name).images())
    except (tarfile.TarError, EOFError, OSError, UnicodeDecodeError) as error:
        reason = str(error).partition(":\n")[0]  # without a line for each kind of compression
        raise InvalidArchive(f"{path} is not an archive of images: {reason}") from error
    except InvalidDocument as error:
        raise InvalidArchive(f"{path} is not a valid archive of an image: {error}") from error
    except (KeyError, TypeError, ValueError, AttributeError, IndexError, RecursionError) as error:
        raise InvalidArchive(f"{path} is damaged: {type(error).__name__}: {error}") from error
    if not images:
        raise InvalidArchive(f"{path} contains no image for linux/{architecture}")
    if name:
        if len({image.manifest.digest for image in images}) > 1:
            raise InvalidArchive(f"{path} contains several images, but one name was given: {name}")
        return images[:1]
    return images


class _Reader:
    def __init__(self, path: Path, archive: tarfile.TarFile, architecture: str, name: str) -> None:
        self._path, self._archive, self._architecture, self._name = path, archive, architecture, name
        self._members = {posixpath.normpath(member.name): member.name for member in archive.getmembers()}

    def images(self) -> Iterator[ArchivedImage]:
        if "index.json" in self._members:
            yield from self._from_index(self._json("index.json"))
        elif "manifest.json" in self._members:
            for entry in self._json("manifest.json"):
                yield from self._from_docker(entry)
        else:
            raise self._error("it contains neither index.json nor manifest.json")

    def _from_index(self, index: Any) -> Iterator[ArchivedImage]:
        for descriptor in index["manifests"]:
            names = descriptor.get("annotations") or {}
            if _SUBJECT in names:
                continue
            name = self._name or next((names[key] for key in _NAMES if names.get(key)), "")
            manifest = self._find_manifest(descriptor)
            if manifest is None:
                continue
            if not self._name and "/" not in name and ":" not in name:  # Skopeo writes only a tag, or nothing
                raise UnnamedImage(self._path)
            body = json.loads(manifest.content)
            parts = [
                self._part(self._blob(part["digest"]), part["digest"]) for part in (body["config"], *body["layers"])
            ]
            yield self._image(name, manifest, parts)

    def _find_manifest(self, descriptor: Mapping[str, Any], depth: int = 0) -> Blob | None:
        """Returns the manifest for the lab's machines, or None. An index can contain manifests for several platforms."""
        platform = descriptor.get("platform") or {}
        if platform and (platform.get("os"), platform.get("architecture")) != ("linux", self._architecture):
            return None
        if (descriptor.get("annotations") or {}).get("vnd.docker.reference.type") == "attestation-manifest":
            return None
        member = self._blob(descriptor["digest"])
        self._part(member, descriptor["digest"])
        with _open(self._archive, member) as stream:
            content = stream.read()
        if descriptor.get("mediaType") in INDEX_TYPES:
            if depth == INDEX_DEPTH_MAX:
                raise self._error(f"it has more than {INDEX_DEPTH_MAX} levels of indexes")
            found = (self._find_manifest(inner, depth + 1) for inner in json.loads(content)["manifests"])
            return next((manifest for manifest in found if manifest is not None), None)
        if json.loads(content).get("subject"):  # OCI's own mark of a signature or another artifact about an image
            return None
        return Blob(descriptor.get("mediaType") or _MANIFEST, content)

    def _from_docker(self, entry: Any) -> Iterator[ArchivedImage]:
        config = self._part(entry["Config"])
        diff_ids = self._read_diff_ids(entry["Config"])
        layers, kinds = [], []
        for member, diff_id in zip(entry["Layers"], diff_ids, strict=True):
            with _open(self._archive, self._find(member)) as stream:
                is_compressed = stream.read(2) == _GZIP
            layers.append(self._part(member, "" if is_compressed else diff_id))
            kinds.append(f"{_LAYER}+gzip" if is_compressed else _LAYER)
        body = {
            "schemaVersion": 2,
            "mediaType": _MANIFEST,
            "config": {"mediaType": _CONFIG, "digest": config.digest, "size": config.size_bytes},
            "layers": [
                {"mediaType": kind, "digest": layer.digest, "size": layer.size_bytes}
                for kind, layer in zip(kinds, layers, strict=True)
            ],
        }
        manifest = Blob(_MANIFEST, json.dumps(body, sort_keys=True, separators=(",", ":")).encode())
        names = [self._name] if self._name else entry.get("RepoTags")
        if not names:
            raise UnnamedImage(self._path)
        for name in names:
            yield self._image(name, manifest, [config, *layers])

    def _image(self, name: str, manifest: Blob, parts: Sequence[Part]) -> ArchivedImage:
        config = self._json(parts[0].member)
        platform = (config.get("os"), config.get("architecture"))
        if platform != ("linux", self._architecture):
            raise self._error(
                f"{name} is for {'/'.join(map(str, platform))}, and the machines are linux/{self._architecture}"
            )
        if (count := len(self._read_diff_ids(parts[0].member))) != len(parts) - 1:
            raise self._error(f"{name} has {len(parts) - 1} layers instead of {count}")
        return ArchivedImage(str(parse_image_name(name)), manifest, parts[0], parts[1:])

    # Members

    def _find(self, name: str) -> str:
        try:
            return self._members[posixpath.normpath(name)]
        except KeyError:
            raise self._error(f"{name} is missing") from None

    def _blob(self, digest: object) -> str:
        return self._find(f"blobs/sha256/{Digest(digest).hex}")

    def _read_diff_ids(self, config: str) -> tuple[Digest, ...]:
        with _open(self._archive, self._find(config)) as stream:
            return parse_configuration(stream.read()).diff_ids

    def _json(self, name: str) -> Any:
        with _open(self._archive, self._find(name)) as stream:
            return json.load(stream)

    def _part(self, name: str, digest: str = "") -> Part:
        """Reads a member completely. Raises InvalidArchive if it has another digest."""
        member, found, size_bytes = self._find(name), hashlib.sha256(), 0
        with _open(self._archive, member) as stream:
            while chunk := stream.read(_CHUNK_BYTES):
                found.update(chunk)
                size_bytes += len(chunk)
        actual = f"sha256:{found.hexdigest()}"
        if digest and digest != actual:
            raise self._error(f"the content of {name} does not match its digest")
        return Part(self._path, member, actual, size_bytes)

    def _error(self, problem: str) -> InvalidArchive:
        return InvalidArchive(f"{self._path} is not a valid archive of an image: {problem}")


def _open(archive: tarfile.TarFile, member: str) -> IO[bytes]:
    """Opens a file, or the file to which a link in the archive refers."""
    stream = archive.extractfile(member)
    if stream is None:
        raise ValueError(f"{member} is not a file")
    return stream
