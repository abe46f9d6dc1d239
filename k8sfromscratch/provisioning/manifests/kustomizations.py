"""Finds the files of a kustomization, and lets kustomize read the encrypted ones without a plain copy on a disk.

kustomize reads only files, and generators and patches need the plain text. So it runs in a temporary copy of the
kustomization and its bases, in which each encrypted file is a named pipe. A pipe has no content on the disk.
"""

import errno
import os
import shutil
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.machine_tool.waiting import FOREVER, repeat
from k8sfromscratch.provisioning import sops
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.model.sections.manifests import KUSTOMIZATION_FILES, is_url

POLL_S = 0.005
_PLUGINS = ("generators", "transformers", "validators")
"""The fields of a kustomization whose files can name further files."""
_BASES = ("resources", "bases", "components", *_PLUGINS)
"""The fields that can name a Git repository, also without a scheme."""
_FILES = ("crds", "configurations", "patchesStrategicMerge", "path", "paths", "files", "envs", "env")
"""The fields that can name a file or a URL. A label may have such a name too."""


@dataclass
class Parts:
    """What a kustomization and its bases name. Paths are absolute, and contain no links."""

    files: list[Path] = field(default_factory=list)
    remote: list[str] = field(default_factory=list)
    """URLs, Git repositories, and bases that do not exist."""
    links: dict[Path, Path] = field(default_factory=dict)
    """The target of each path that leads through a symbolic link."""
    seen: set[Path] = field(default_factory=set)

    def resolve(self, path: Path) -> Path:
        """kustomize removes `..` from a path before it follows the links."""
        written = Path(os.path.normpath(path))
        if (real := written.resolve()) != written:
            self.links[written] = real
        return real


def list_parts(directory: Path) -> Parts:
    """Returns nothing for a directory that is no kustomization. Raises ProvisioningError."""
    parts = Parts()
    _add_directory(parts, directory.resolve(), has_plugins=False)
    return parts


def _add_directory(parts: Parts, directory: Path, *, has_plugins: bool) -> None:
    parts.seen.add(directory)
    for file in filter(Path.is_file, (directory / name for name in KUSTOMIZATION_FILES)):
        parts.files.append(parts.resolve(file))
        _follow(parts, sops.read_plain(file), directory, has_plugins=has_plugins)


def _follow(parts: Parts, text: str | bytes, directory: Path, *, has_plugins: bool = False) -> None:
    """Adds the parts that a kustomization or the configuration of one of its plugins names."""
    try:
        documents = yaml_limits.load_all(text)
    except (yaml.YAMLError, ValueError) as error:
        raise CommandFailed(
            f"the kustomization in {directory} is not valid YAML: {error}", code=Code.MANIFEST_INVALID
        ) from error
    for name, value in walk(documents):
        if name not in (*_BASES, *_FILES) or not isinstance(value, str):
            continue
        is_plugin = name in (_BASES if has_plugins else _PLUGINS)
        if "\n" in value or value.startswith("{"):
            if is_plugin:
                _follow(parts, value, directory)
            continue
        path = parts.resolve(directory / (value.split("=", 1)[-1] if name == "files" else value))
        if path in parts.seen:
            continue
        if os.path.isfile(path):
            parts.seen.add(path)
            parts.files.append(path)
            if is_plugin:
                _follow(parts, sops.read_plain(path), directory)
        elif os.path.isdir(path):
            if name in _BASES:
                _add_directory(parts, path, has_plugins=is_plugin)
        elif name in _BASES or is_url(value):
            parts.remote.append(value)


def walk(value: object, name: str = "") -> Iterator[tuple[str, Any]]:
    """Yields all values with the names of their fields. Items have the name of their list."""
    yield name, value
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from walk(inner, key)
    elif isinstance(value, list):
        for item in value:
            yield from walk(item, name)


@contextmanager
def open_decrypted(parts: Parts) -> Iterator[Path]:
    """Yields a directory that has each part below its absolute path. Raises ProvisioningError and OSError."""
    with temporary_folder() as folder:
        root = folder.resolve()
        pipes = {}
        for file in dict.fromkeys(parts.files):
            copy = _locate_copy(root, file)
            if sops.is_encrypted(file):
                pipes[copy] = sops.read_plain(file)
                os.mkfifo(copy, 0o600)
            else:
                shutil.copyfile(file, copy)
        for link, target in sorted(parts.links.items()):
            with suppress(FileExistsError):  # an earlier link leads to it
                _locate_copy(root, link).symlink_to(_locate_copy(root, target))
        is_done = threading.Event()
        server = threading.Thread(target=_serve, args=(pipes, is_done), name="pipes", daemon=True)
        server.start()
        try:
            yield root
        finally:
            is_done.set()
            server.join()


def _locate_copy(root: Path, path: Path) -> Path:
    copy = root / path.relative_to(path.anchor)
    copy.parent.mkdir(parents=True, exist_ok=True)
    return copy


def _serve(pipes: Mapping[Path, bytes], is_done: threading.Event) -> None:
    """Writes the content to each reader of a pipe. It polls, because a waiting `open` would stop all of pyinfra."""
    for _ in repeat(FOREVER, POLL_S):
        if is_done.is_set():
            return
        for pipe, content in pipes.items():
            try:
                descriptor = os.open(pipe, os.O_WRONLY | os.O_NONBLOCK)
            except OSError as error:
                if error.errno == errno.ENXIO:  # it has no reader
                    continue
                raise
            # kustomize reads a file again if two bases use it. With the same pipe, one reader could get both copies.
            pipe.unlink()
            os.mkfifo(pipe, 0o600)
            os.set_blocking(descriptor, True)
            with suppress(BrokenPipeError), open(descriptor, "wb") as writer:
                writer.write(content)
