"""A bundle: one file with everything that a deployment sends to machines, for networks without internet access.

    build.ensure, the user's images ─► write_bundle ─► FILE ─► open_bundle ─► the cache ─► roles

The file is a tar archive. Its first member `bundle.json` describes the content for each architecture,
and has the SHA-256 of all other members. These find damage. A bundle is not signed, so it must
come from a trusted host.
"""

import hashlib
import shutil
import tarfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Annotated, Literal

from pydantic import BaseModel, Field, ValidationError

from k8sfromscratch import __version__
from k8sfromscratch.linux.durable_files import UNFINISHED, new_directory, open_replacement
from k8sfromscratch.provisioning.artifacts.build import OPTIONAL_IMAGES, Artifacts, select_optional
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.provisioning.artifacts.node_bundle import Layer
from k8sfromscratch.provisioning.artifacts.oci import add_file
from k8sfromscratch.provisioning.artifacts.project import read_project
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.paths import CACHE_DIR

MANIFEST = "bundle.json"
MANIFEST_BYTES_MAX = 1 << 25
"""The description of one architecture has about 20 KB."""
CHUNK_BYTES = 1 << 20

MemberName = Annotated[str, Field(pattern=r"^[0-9A-Za-z][0-9A-Za-z.+~_-]*$")]


@dataclass(frozen=True)
class BundledSystem:
    """The files for the machines of one architecture."""

    artifacts: Artifacts
    downloads: Sequence[Path] = ()
    """Manifests and charts, see `provisioning.manifests.downloads`."""

    @property
    def name(self) -> str:
        return self.artifacts.environment.architecture

    def list_files(self) -> list[Path]:
        environment = self.artifacts.environment
        parts: list[Layer | Image | None] = [environment.system, environment.runtime, self.artifacts.registry]
        parts += [self.artifacts.backup, *self.artifacts.images]
        return [*environment.archives, *(part.archive for part in parts if part), *self.downloads]

    def relocate(self, directory: Path) -> "BundledSystem":
        """Returns a copy whose files have the same names in another directory."""

        def move(layer: Layer) -> Layer:
            return replace(layer, archive=directory / layer.archive.name)

        old = self.artifacts.environment
        project, dependencies, for_masters = (directory / archive.name for archive in old.archives)
        environment = replace(old, project=project, dependencies=dependencies, for_masters=for_masters, trees=())
        environment = replace(environment, system=move(old.system), runtime=move(old.runtime))
        images = tuple(replace(image, archive=directory / image.archive.name) for image in self.artifacts.images)
        registry = self.artifacts.registry and move(self.artifacts.registry)
        backup = self.artifacts.backup and move(self.artifacts.backup)
        downloads = [directory / file.name for file in self.downloads]
        return BundledSystem(Artifacts(environment, images, registry, backup), downloads)

    def get_artifacts(self, *, monitoring: bool, alerts: bool = False) -> Artifacts:
        unused = {*OPTIONAL_IMAGES} - {*select_optional(monitoring=monitoring, alerts=alerts)}
        images = (image for image in self.artifacts.images if image.name not in unused)
        return replace(self.artifacts, images=tuple(images))


class _Manifest(BaseModel, defer_build=True):
    """The paths in `systems` are names of members."""

    format: Literal[3] = 3
    version: str
    project_hash: str
    systems: list[BundledSystem]
    members: dict[MemberName, str]


def write_bundle(file: Path, systems: Sequence[BundledSystem]) -> None:
    """Replaces the file when the bundle is complete. Files that several systems share are stored once."""
    sources = {source.name: source for system in systems for source in system.list_files()}
    manifest = _Manifest(
        version=__version__,
        project_hash=systems[0].artifacts.environment.project_hash,
        systems=[system.relocate(Path()) for system in systems],
        members={name: _hash_file(source) for name, source in sources.items()},
    )
    mode = 0o600 if systems[0].downloads else None  # they can contain Secrets
    file.parent.mkdir(parents=True, exist_ok=True)
    draft = file.with_name(file.name + UNFINISHED)
    with open_replacement(file, mode, draft=draft) as output, tarfile.open(fileobj=output, mode="w") as tar:
        add_file(tar, MANIFEST, manifest.model_dump_json().encode())
        for name, source in sources.items():
            header = tarfile.TarInfo(name)
            header.size = source.stat().st_size
            with source.open("rb") as stream:
                tar.addfile(header, stream)


def is_bundle(file: Path) -> bool:
    """Returns whether an existing file begins like a bundle of any version. Raises OSError."""
    if not file.is_file():
        return False
    with file.open("rb") as stream:  # a tar header begins with the member's name
        return stream.read(len(MANIFEST) + 1) == f"{MANIFEST}\0".encode()


def _hash_file(file: Path) -> str:
    with file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()


@dataclass(frozen=True)
class Bundle:
    file: Path
    systems: Mapping[str, BundledSystem]

    def select(self, architecture: str) -> BundledSystem:
        """Raises ProvisioningError."""
        if architecture not in self.systems:
            raise ProvisioningError(
                f"{self.file} is for {', '.join(self.systems)}, but the machine has {architecture}:"
                " see --architecture of `kfs cluster bundle`",
                code=Code.BUNDLE_MISMATCH,
            )
        return self.systems[architecture]


def open_bundle(file: Path) -> Bundle:
    """Checks a bundle and unpacks it into the cache, which keeps only the last one. Raises ProvisioningError and OSError."""
    try:
        with tarfile.open(file, "r:") as tar, cache_lock("bundle", CACHE_DIR):
            first = tar.next()
            stream = tar.extractfile(first) if first and first.name == MANIFEST and first.isreg() else None
            text = stream.read(MANIFEST_BYTES_MAX) if stream else b""
            manifest = _Manifest.model_validate_json(text)
            if manifest.project_hash != (own_hash := read_project().hash):
                raise ProvisioningError(
                    f"{file} contains k8sfromscratch {manifest.version} ({manifest.project_hash}), but this host has"
                    f" {__version__} ({own_hash}): install the same wheel on both hosts, or write the bundle again",
                    code=Code.BUNDLE_MISMATCH,
                )
            directory = CACHE_DIR / "bundles" / hashlib.sha256(text).hexdigest()[:16]
            if not directory.exists():
                shutil.rmtree(directory.parent, ignore_errors=True)
                with new_directory(directory) as fresh:
                    fresh.chmod(0o700)
                    _unpack(tar, manifest.members, fresh)
    except ValidationError as error:
        raise ProvisioningError(
            f"{file} is not a bundle of this release: write one with `kfs cluster bundle`", code=Code.BUNDLE_DAMAGED
        ) from error
    except tarfile.TarError as error:
        raise ProvisioningError(
            f"{file} is damaged or is not a bundle ({error}): copy it again", code=Code.BUNDLE_DAMAGED
        ) from error
    return Bundle(file, {system.name: system.relocate(directory) for system in manifest.systems})


def _unpack(tar: tarfile.TarFile, digests: Mapping[str, str], directory: Path) -> None:
    members = {member.name: member for member in tar if member.isreg()}
    for name, digest in digests.items():
        source = tar.extractfile(members[name]) if name in members else None
        if source is None:
            raise tarfile.ReadError(f"{name} is missing")
        with (directory / name).open("wb") as sink:
            shutil.copyfileobj(source, sink, CHUNK_BYTES)
        if _hash_file(directory / name) != digest:
            raise tarfile.ReadError(f"{name} has another checksum")
