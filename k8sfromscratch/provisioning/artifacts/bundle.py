"""A bundle: one file with everything that a deployment sends to machines, for networks without internet access.

    build.ensure, debian.Archive, the user's images ─► write_bundle ─► FILE ─► open_bundle ─► the cache ─► roles

The file is a tar archive. Its first member `bundle.json` describes the content for each *system*, which is a release
with an architecture, and has the SHA-256 of all other members. These find damage. A bundle is not signed, so it must
come from a trusted host.
"""

import hashlib
import shutil
import tarfile
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Literal

from pydantic import BaseModel, Field, ValidationError

from k8sfromscratch import __version__
from k8sfromscratch.provisioning.artifacts.build import OPTIONAL_IMAGES, Artifacts
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.debian_formats import Fields, Index, compare_versions
from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.provisioning.artifacts.oci import add_file
from k8sfromscratch.provisioning.artifacts.project import read_project
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.provisioning.paths import CACHE_DIR

MANIFEST = "bundle.json"
MANIFEST_BYTES_MAX = 1 << 25
"""The description of one system has about 200 KB."""
CHUNK_BYTES = 1 << 20

MemberName = Annotated[str, Field(pattern=r"^[0-9A-Za-z][0-9A-Za-z.+~_-]*$")]


class _Image(BaseModel):
    name: str
    reference: str
    member: MemberName
    digest: str


class _System(BaseModel):
    python: str
    architecture: str
    compiled: bool
    dependencies: MemberName
    dependencies_hash: str
    project: MemberName
    images: list[_Image]
    packages: list[Fields]
    """Paragraphs of Debian's index. `Filename` is the name of a member."""


class _Manifest(BaseModel):
    format: Literal[1] = 1
    version: str
    project_hash: str
    systems: dict[str, _System]
    members: dict[MemberName, str]


@dataclass(frozen=True)
class Content:
    """What a bundle gets for one system. `packages` has the paragraph and the file of each Debian package."""

    release: str
    artifacts: Artifacts
    packages: Sequence[tuple[Fields, Path]]


def write_bundle(file: Path, contents: Sequence[Content]) -> None:
    """Replaces the file when the bundle is complete. Files that several systems share are stored once."""
    sources: dict[str, Path] = {}

    def add(source: Path) -> str:
        sources[source.name] = source
        return source.name

    systems = {}
    for content in contents:
        environment = content.artifacts.environment
        systems[f"{content.release} {environment.architecture}"] = _System(
            python=environment.python,
            architecture=environment.architecture,
            compiled=environment.compiled,
            dependencies=add(environment.dependencies),
            dependencies_hash=environment.dependencies_hash,
            project=add(environment.project),
            images=[
                _Image(name=image.name, reference=image.reference, member=add(image.archive), digest=image.digest)
                for image in content.artifacts.images
            ],
            packages=[{**fields, "Filename": add(deb)} for fields, deb in content.packages],
        )
    members = {name: _hash_file(source) for name, source in sources.items()}
    project_hash = contents[0].artifacts.environment.project_hash
    manifest = _Manifest(version=__version__, project_hash=project_hash, systems=systems, members=members)
    fresh = file.with_name(f"{file.name}.new")
    try:
        with tarfile.open(fresh, "w") as tar:
            add_file(tar, MANIFEST, manifest.model_dump_json().encode())
            for name, source in sources.items():
                header = tarfile.TarInfo(name)
                header.size = source.stat().st_size
                with source.open("rb") as stream:
                    tar.addfile(header, stream)
        fresh.replace(file)
    finally:
        fresh.unlink(missing_ok=True)


def _hash_file(file: Path) -> str:
    with file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()


@dataclass(frozen=True)
class BundledSystem:
    """The part of an unpacked bundle for one system."""

    directory: Path
    project_hash: str
    described: _System

    def get_artifacts(self, *, monitoring: bool) -> Artifacts:
        system, directory = self.described, self.directory
        environment = Environment(
            system.python,
            directory / system.dependencies,
            system.dependencies_hash,
            directory / system.project,
            self.project_hash,
            system.compiled,
            architecture=system.architecture,
        )
        images = [Image(each.name, each.reference, directory / each.member, each.digest) for each in system.images]
        return Artifacts(environment, tuple(each for each in images if monitoring or each.name not in OPTIONAL_IMAGES))

    def select_packages(self, names: Iterable[str], installed: Mapping[str, Collection[str]]) -> tuple[list[Path], str]:
        """Returns the files and the text of `Packages` for the packages and their dependencies, without those that are
        installed in the same or a later version. `installed` has the versions by name. Raises LabError.
        """
        index = Index(map(_format_fields, self.described.packages))
        if absent := [name for name in names if index.find(name) is None]:
            raise LabError(f"the bundle does not contain {', '.join(absent)}: write it with --package")
        needed = [
            each
            for each in index.resolve(names)
            if all(compare_versions(version, each["Version"]) < 0 for version in installed.get(each["Package"], ()))
        ]
        return [self.directory / each["Filename"] for each in needed], "\n".join(map(_format_fields, needed))


def _format_fields(fields: Fields) -> str:
    return "".join(f"{name}: {value}\n" for name, value in fields.items())


@dataclass(frozen=True)
class Bundle:
    file: Path
    directory: Path
    manifest: _Manifest

    def select(self, release: str, architecture: str) -> BundledSystem:
        """Returns the part for a release such as `debian 13`. Raises LabError."""
        system = self.manifest.systems.get(f"{release} {architecture}")
        if system is None:
            raise LabError(
                f"{self.file} is for {', '.join(self.manifest.systems)}, but the machine has {release} {architecture}:"
                " see --debian and --architecture of `kfs cluster bundle`"
            )
        return BundledSystem(self.directory, self.manifest.project_hash, system)


def open_bundle(file: Path) -> Bundle:
    """Checks a bundle and unpacks it into the cache, which keeps only the last one. Raises LabError and OSError."""
    try:
        with tarfile.open(file, "r:") as tar, cache_lock("bundle", CACHE_DIR):
            first = tar.next()
            stream = tar.extractfile(first) if first and first.name == MANIFEST and first.isreg() else None
            text = stream.read(MANIFEST_BYTES_MAX) if stream else b""
            manifest = _Manifest.model_validate_json(text)
            if manifest.project_hash != (own_hash := read_project().hash):
                raise LabError(
                    f"{file} contains k8sfromscratch {manifest.version} ({manifest.project_hash}), but this host has"
                    f" {__version__} ({own_hash}): install the same wheel on both hosts, or write the bundle again"
                )
            directory = CACHE_DIR / "bundles" / hashlib.sha256(text).hexdigest()[:16]
            if not directory.exists():
                shutil.rmtree(directory.parent, ignore_errors=True)
                _unpack(tar, manifest.members, directory)
    except ValidationError as error:
        raise LabError(f"{file} is not a bundle of this release: write one with `kfs cluster bundle`") from error
    except tarfile.TarError as error:
        raise LabError(f"{file} is damaged or is not a bundle ({error}): copy it again") from error
    return Bundle(file, directory, manifest)


def _unpack(tar: tarfile.TarFile, digests: Mapping[str, str], directory: Path) -> None:
    fresh = directory.with_suffix(".new")
    fresh.mkdir(parents=True)
    members = {member.name: member for member in tar if member.isreg()}
    for name, digest in digests.items():
        source = tar.extractfile(members[name]) if name in members else None
        if source is None:
            raise tarfile.ReadError(f"{name} is missing")
        with (fresh / name).open("wb") as sink:
            shutil.copyfileobj(source, sink, CHUNK_BYTES)
        if _hash_file(fresh / name) != digest:
            raise tarfile.ReadError(f"{name} has another checksum")
    fresh.rename(directory)
