"""Collects the wheels of the project's dependencies once on the control host, so that nodes need no network access.

    pyproject.toml ─► make lock ─► nodes.lock ─► the pins for one architecture ─► pip download ─► the cache

The lock has the release and the hashes of each package, so all control hosts install the same files. It is a file of the
package: a changed pin is new code for the machines, which a plan shows and a rollback takes back.
"""

import hashlib
import os
import re
import sys
import tempfile
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from packaging.requirements import Requirement
from packaging.utils import parse_wheel_filename

from k8sfromscratch.linux.durable_files import new_directory
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.paths import CACHE_DIR, PACKAGE
from k8sfromscratch.provisioning.shell import run

LOCK = PACKAGE / "nodes.lock"
NODE_PYTHON = "3.13"
"""The Python of the node bundle and of our images."""
MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}
"""The supported architectures: their names in Debian and Kubernetes → their names in wheels and in `uname -m`."""
ARCHITECTURES = {machine: name for name, machine in MACHINES.items()}
GLIBC_MINORS = (35, 34, 31, 28, 27, 24, 17)
"""The tags of wheels that we accept. The node bundle has a later glibc."""


@dataclass(frozen=True)
class Pin:
    """One release of a package. `hashes` has the SHA-256 of each of its files, as hexadecimal digits."""

    name: str
    version: str
    hashes: tuple[str, ...]

    def __str__(self) -> str:
        """Returns its line in a requirements file."""
        return " --hash=sha256:".join((f"{self.name}=={self.version}", *self.hashes))


@dataclass(frozen=True)
class Wheelhouse:
    """The wheels for the nodes' Python and one architecture."""

    architecture: str = "amd64"

    @property
    def platforms(self) -> list[str]:
        machine = MACHINES[self.architecture]
        return [*(f"manylinux_2_{minor}_{machine}" for minor in GLIBC_MINORS), f"manylinux2014_{machine}"]

    @cached_property
    def pins(self) -> list[Pin]:
        """The entries of the lock whose conditions are true on the nodes. pip would evaluate them for this host.

        Raises ProvisioningError for an entry without a release or a hash.
        """
        nodes = {
            "python_version": NODE_PYTHON,
            "python_full_version": f"{NODE_PYTHON}.0",
            "platform_machine": MACHINES[self.architecture],
            "platform_system": "Linux",
            "sys_platform": "linux",
            "os_name": "posix",
            "implementation_name": "cpython",
            "platform_python_implementation": "CPython",
        }
        selected = []
        for line in re.findall(r"^[^#\s].*", LOCK.read_text().replace("\\\n", " "), re.MULTILINE):
            text, *hashes = map(str.strip, line.split("--hash=sha256:"))
            try:
                requirement = Requirement(text)
                (release,) = (
                    specifier.version for specifier in requirement.specifier if specifier.operator == "==" and hashes
                )
            except ValueError:
                raise ProvisioningError(
                    f"{LOCK}: `{text}` is not one release with its hashes: run `make lock`"
                ) from None
            if requirement.marker is None or requirement.marker.evaluate(nodes):
                selected.append(Pin(requirement.name, release, tuple(hashes)))
        return selected

    @cached_property
    def hash(self) -> str:
        """Identifies the content of the wheels."""
        inputs = (NODE_PYTHON, *self.platforms, *map(str, self.pins))
        return hashlib.sha256("\n".join(inputs).encode()).hexdigest()[:16]

    @property
    def directory(self) -> Path:
        return CACHE_DIR / "wheelhouse" / self.hash

    @property
    def pip_options(self) -> list[str]:
        """pip's options that select wheels for the nodes, independent of the Python that runs pip."""
        return [
            *("--only-binary=:all:", "--implementation=cp", f"--python-version={NODE_PYTHON}"),
            *(f"--abi={abi}" for abi in (f"cp{NODE_PYTHON.replace('.', '')}", "abi3", "none")),
            *(f"--platform={platform}" for platform in self.platforms),
        ]

    def ensure(self) -> dict[str, Path]:
        """Returns the wheel file of each package. Downloads the files if the cache does not have them.

        Raises ProvisioningError if a file has another hash than the lock.
        """
        with cache_lock(self.hash, self.directory.parent):
            if not self.directory.exists():
                self._download()
        files = {str(parse_wheel_filename(file.name)[0]): file for file in self.directory.glob("*.whl")}
        for pin in self.pins:
            if pin.name not in files or hashlib.sha256(files[pin.name].read_bytes()).hexdigest() not in pin.hashes:
                raise ProvisioningError(f"{self.directory} lacks the locked file of {pin.name}: delete this folder")
        return {pin.name: files[pin.name] for pin in self.pins}

    def _download(self) -> None:
        with (
            new_directory(self.directory) as fresh,
            tempfile.TemporaryDirectory(dir=fresh) as downloads,
            track(f"Downloading {len(self.pins)} Python packages", folder=Path(downloads)),
        ):
            listed = fresh / "requirements.txt"
            listed.write_text("".join(f"{pin}\n" for pin in self.pins))
            options = ("--quiet", "--disable-pip-version-check", "--no-deps", "--require-hashes", *self.pip_options)
            command = [sys.executable, "-m", "pip", "download", *options, f"--dest={fresh}", "-r", str(listed)]
            run(command, timeout_s=900, env={**os.environ, "TMPDIR": downloads})
