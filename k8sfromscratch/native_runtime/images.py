"""Stores images on disk: unpacked layers, and one file for each image.

    ROOT/images/CONFIG_DIGEST.json    names, digests, layers, and the configuration (command, variables, user)
    ROOT/images/CONFIG_DIGEST.config  a large configuration, so that it does not slow down each list of the images
    ROOT/images/.NUMBER.claim         the layers that a pull needs; locked while it runs
    ROOT/layers/CHAIN_ID/             the files of one layer; images share them

The chain id of a layer is the digest of this layer and all layers below it. Every change replaces a file or renames a
directory, so neither a killed process nor a power failure leaves a damaged image. Several processes can use a store at the
same time.
"""

import json
import logging
import os
import platform
import secrets
import tarfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import IO, Any

from k8sfromscratch.core.images.names import parse_image_name
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.durable_files import replace_file, sync_file_system, sync_folders
from k8sfromscratch.linux.file_locks import lock_file
from k8sfromscratch.native_runtime.documents import (
    SIZE_BYTES_MAX,
    Digest,
    InvalidDocument,
    check_defaults,
    parse_configuration,
)
from k8sfromscratch.native_runtime.image_archive import ArchivedImage, InvalidArchive, read_images
from k8sfromscratch.native_runtime.layers import InvalidLayer, unpack_layer

log = logging.getLogger(__name__)

ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
INLINE_BYTES_MAX = 16 * 1024
"""The largest configuration in the file of an image."""


class ImageError(Exception):
    """The image is missing or not valid. The message contains the remedy."""


@dataclass(frozen=True)
class StoredImage:
    """An image. `id` is the digest of its configuration. `digests` are names with the digest of the manifest.

    `layers` are chain ids, the uppermost first. An image that `is_pinned` must not be deleted to free space, because
    no registry provides it. `config` always has the user. `ImageStore.complete` adds the rest of a large one.
    """

    id: str
    names: tuple[str, ...]
    digests: tuple[str, ...]
    layers: tuple[Digest, ...]
    size_bytes: int
    config: dict[str, Any]
    is_pinned: bool = False


@dataclass(frozen=True)
class Layer:
    """A layer to store. `open` returns its archive, which may be compressed."""

    diff_id: Digest
    size_bytes: int
    open: Callable[[], IO[bytes]]


class ImageStore:
    def __init__(self, root: Path) -> None:
        self.root, self._images, self._layers = root, root / "images", root / "layers"
        for directory in (self._images, self._layers):
            directory.mkdir(parents=True, exist_ok=True, mode=0o700)

    def list_images(self) -> list[StoredImage]:
        images = []
        for path in sorted(self._images.glob("*.json")):
            try:
                images.append(_read(path))
            except FileNotFoundError:
                continue  # another process removes the image at the same time
            except InvalidDocument as error:
                log.warning("ignoring the damaged image %s; delete the file: %s", path, error)
        return images

    def find(self, name: str) -> StoredImage | None:
        """Returns the image with this name, digest or id, or None. The id may be shortened to 12 characters."""
        images = self.list_images()
        identity = name.removeprefix("sha256:")
        if len(identity) >= 12 and all(c in "0123456789abcdef" for c in identity):
            found = [image for image in images if image.id.startswith(f"sha256:{identity}")]
            if len(found) == 1:
                return found[0]
        try:
            wanted = str(parse_image_name(name))
        except ValueError:
            return None
        return next((image for image in images if wanted in (*image.names, *image.digests)), None)

    def complete(self, image: StoredImage) -> StoredImage:
        """Returns the image with its whole configuration, which a container needs."""
        try:
            return replace(image, config=json.loads(self._config_path(image.id).read_text()))
        except FileNotFoundError:
            return image

    def _config_path(self, image_id: str) -> Path:
        return self._images / f"{Digest(image_id).hex}.config"

    def _store_config(self, image_id: str, config: dict[str, Any]) -> dict[str, Any]:
        """Returns the part of a configuration for the file of the image. Writes a large one to its own file."""
        text = json.dumps(config)
        if len(text) <= INLINE_BYTES_MAX:
            return config
        replace_file(self._config_path(image_id), text.encode())
        return {"User": (config.get("User") or "")[:INLINE_BYTES_MAX]}

    def load_archive(self, path: Path, name: str = "", *, is_pinned: bool = True) -> list[StoredImage]:
        """Stores the images of an archive (`docker save`, OCI layout). Raises ImageError."""
        try:
            return [self.load(image, is_pinned=is_pinned) for image in read_images(path, name, ARCHITECTURE)]
        except InvalidArchive as error:
            raise ImageError(str(error)) from error

    def load(self, image: ArchivedImage, *, is_pinned: bool = True) -> StoredImage:
        """Stores one image of an archive. Raises ImageError."""
        with tarfile.open(image.config.archive) as archive:

            def open_member(member: str) -> IO[bytes]:
                stream = archive.extractfile(member)
                assert stream is not None
                return stream

            config = open_member(image.config.member).read()
            layers = [
                Layer(diff_id, part.size_bytes, lambda member=part.member: open_member(member))  # type: ignore[misc]
                for diff_id, part in zip(parse_configuration(config).diff_ids, image.layers, strict=True)
            ]
            return self.add(image.reference, image.manifest.digest, config, layers, is_pinned=is_pinned)

    def add(
        self, name: str, manifest_digest: str, config: bytes, layers: Sequence[Layer], *, is_pinned: bool = False
    ) -> StoredImage:
        """Unpacks the layers that are missing, the lowest first, and stores the image. Raises ImageError.

        An image that had this name loses it.
        """
        try:
            configuration = parse_configuration(config)
        except InvalidDocument as error:
            raise ImageError(f"{name} is not a valid image: {error}") from error
        chain: list[Digest] = []
        for diff_id in configuration.diff_ids:
            chain.append(Digest.of(f"{chain[-1]} {diff_id}".encode()) if chain else diff_id)
        paths = [self.layer_path(chain_id) for chain_id in chain]
        with self._claim(paths) as fresh:
            for position, (path, layer) in enumerate(zip(paths, layers, strict=True)):
                if not path.exists():
                    self._add_layer(path, fresh, layer, paths[:position][::-1])
            identity, full_name = Digest.of(config), parse_image_name(name)
            digest = str(replace(full_name, tag="", digest=manifest_digest))
            with self._locked():
                known = next((image for image in self.list_images() if image.id == identity), None)
                image = StoredImage(
                    id=identity,
                    names=_merge(known.names if known else (), () if full_name.digest else (str(full_name),)),
                    digests=_merge(known.digests if known else (), (digest,)),
                    layers=tuple(reversed(chain)),
                    size_bytes=min(sum(layer.size_bytes for layer in layers) + len(config), SIZE_BYTES_MAX),
                    config=self._store_config(identity, configuration.defaults),
                    is_pinned=is_pinned or (known is not None and known.is_pinned),
                )
                for other in self.list_images():
                    if other.id != identity and not set(image.names).isdisjoint(other.names):
                        self._write(replace(other, names=tuple(n for n in other.names if n not in image.names)))
                self._write(image)
            return image

    @contextmanager
    def _claim(self, paths: Sequence[Path]) -> Iterator[Path]:
        """Keeps `delete_unused_layers` from deleting these layers. Yields the path at which to unpack them.

        The store's lock cannot do this, because all other pulls would wait for a slow registry.
        """
        fresh = self._layers / f".{secrets.token_hex(8)}"
        path = self._images / f"{fresh.name}.claim"
        with ExitStack() as stack:
            with self._locked():
                claim = stack.enter_context(path.open("w"))
                stack.callback(path.unlink)
                lock_file(claim)
                print(*(each.name for each in (fresh, *paths)), file=claim, flush=True)
            yield fresh

    def _list_claimed(self) -> Iterator[str]:
        """Yields the names of the claimed layers. Deletes the claims of processes that were killed."""
        for path in self._images.glob(".*.claim"):
            with suppress(FileNotFoundError), path.open() as claim:
                if lock_file(claim, is_shared=True, wait=False):
                    path.unlink()
                else:
                    yield from claim.read().split()

    def _add_layer(self, path: Path, fresh: Path, layer: Layer, lower: Sequence[Path]) -> None:
        try:
            with layer.open() as archive:
                unpack_layer(archive, fresh, layer.diff_id, lower)
            sync_file_system(fresh)
            with self._locked():
                if not path.exists():  # another pull can be faster
                    fresh.rename(path)
            sync_folders(self._layers)
        except InvalidLayer as error:
            raise ImageError(str(error)) from error
        finally:
            self._delete_layer(fresh.name)

    def layer_path(self, chain_id: Digest) -> Path:
        # The kernel limits the length of all paths together, so the names are shorter than the digests.
        return self._layers / chain_id.hex[:32]

    def pin(self, name: str) -> None:
        """Keeps the image when the kubelet frees space. Raises ImageError if it does not exist."""
        with self._locked():
            image = self.find(name)
            if image is None:
                raise ImageError(f"the image {name} is not on this machine")
            self._write(replace(image, is_pinned=True))

    def remove(self, image_id: str) -> None:
        """Removes an image with all its names. Its layers stay until `delete_unused_layers`."""
        with self._locked():
            (self._images / f"{Digest(image_id).hex}.json").unlink(missing_ok=True)
            self._config_path(image_id).unlink(missing_ok=True)

    def delete_unused_layers(self) -> None:
        """Deletes the layers that belong to no image, container or running pull."""
        with self._locked():
            kept = set(self._list_claimed())
            kept |= {self.layer_path(layer).name for image in self.list_images() for layer in image.layers}
            for description in self._layers.parent.glob("*/*/config.json"):
                with suppress(FileNotFoundError):
                    kept |= {Path(layer).name for layer in json.loads(description.read_text()).get("layers", ())}
            unused = {name: f".{secrets.token_hex(8)}" for name in set(os.listdir(self._layers)) - kept}
            for name, hidden in unused.items():
                with suppress(FileNotFoundError):  # another caller has finished its deletion
                    (self._layers / name).rename(self._layers / hidden)
        for hidden in unused.values():  # without the lock, because a layer can have millions of files
            self._delete_layer(hidden)

    def _delete_layer(self, name: str) -> None:
        with Directory.at(self._layers) as layers:
            layers.delete(name)

    def _write(self, image: StoredImage) -> None:
        replace_file(self._images / f"{image.id.removeprefix('sha256:')}.json", json.dumps(asdict(image)).encode())

    @contextmanager
    def _locked(self) -> Iterator[None]:
        """Waits until no other process changes the store."""
        with (self._images / ".lock").open("w") as lock:
            lock_file(lock)
            yield


def _read(path: Path) -> StoredImage:
    fields: dict[str, Any] = json.loads(path.read_text())
    fields.update({name: tuple(fields[name]) for name in ("names", "digests")})
    fields["layers"] = tuple(Digest(layer, "layers") for layer in fields["layers"])
    check_defaults(fields["config"])
    return StoredImage(**fields)


def _merge(old: Iterable[str], new: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys((*old, *new)))
