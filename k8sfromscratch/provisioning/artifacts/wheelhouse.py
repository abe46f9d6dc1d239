"""Collects the wheels of the project's dependencies once on the control host, so that nodes need no network access.

The requirements come from the metadata of the installed package. The wheels are for the nodes' Python version and
architecture, which can differ from the control host's. There is one directory for each combination.
"""

import hashlib
import sys
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property
from importlib import metadata
from pathlib import Path

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from k8sfromscratch.provisioning.artifacts.cache_lock import new_directory
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.shell import run

NODE_EXTRAS = ("node", "docker")
NODE_PYTHON = "3.11"
"""Python of Debian 12, which the container images use."""
MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}
"""The supported architectures: their names in Debian and Kubernetes → their names in wheels and in `uname -m`."""
ARCHITECTURES = {machine: name for name, machine in MACHINES.items()}
GLIBC_MINORS = (35, 34, 31, 28, 27, 24, 17)
"""Up to the glibc of the oldest supported release, Ubuntu 22.04."""


@dataclass(frozen=True)
class Wheelhouse:
    """The wheels for one Python version, such as "3.11", and one architecture."""

    python: str = NODE_PYTHON
    architecture: str = "amd64"

    @property
    def platforms(self) -> list[str]:
        machine = MACHINES[self.architecture]
        return [*(f"manylinux_2_{minor}_{machine}" for minor in GLIBC_MINORS), f"manylinux2014_{machine}"]

    @property
    def requirements(self) -> list[str]:
        return self._select(metadata.requires("k8sfromscratch") or (), NODE_EXTRAS)

    @cached_property
    def hash(self) -> str:
        """Identifies the requirements, not the releases that pip chose for them."""
        # Earlier releases included pip. With the same hash, their machines keep the installed dependencies.
        inputs = (self.python, *self.platforms, *sorted([*self.requirements, "pip"]))
        return hashlib.sha256("\n".join(inputs).encode()).hexdigest()[:16]

    @property
    def directory(self) -> Path:
        return CACHE_DIR / "wheelhouse" / self.hash

    @property
    def pip_options(self) -> list[str]:
        """pip's options that select wheels for the nodes, independent of the Python that runs pip."""
        return [
            *("--only-binary=:all:", "--implementation=cp", f"--python-version={self.python}"),
            *(f"--abi={abi}" for abi in (f"cp{self.python.replace('.', '')}", "abi3", "none")),
            *(f"--platform={platform}" for platform in self.platforms),
        ]

    def ensure(self) -> list[Path]:
        """Returns the wheel files. Downloads them if the cache does not have them."""
        if not self.directory.exists():
            self._download()
        return sorted(self.directory.iterdir())

    def _download(self) -> None:
        """pip evaluates conditions such as `python_version < "3.13"` for the control host. Requirements that only the
        nodes have are therefore added, until none is missing.
        """
        requirements = self.requirements
        with new_directory(self.directory) as fresh:
            download = ("download", "--quiet", "--disable-pip-version-check", f"--dest={fresh}")
            while True:
                run([sys.executable, "-m", "pip", *download, *self.pip_options, *requirements], timeout_s=900)
                wheels = list(fresh.iterdir())
                if not (missing := self.find_missing(wheels)):
                    return
                if set(missing) <= set(requirements):
                    raise CommandFailed(f"pip did not download {', '.join(missing)}")
                requirements = [*requirements, *missing]
                for wheel in wheels:  # pip may choose other releases now
                    wheel.unlink()

    def find_missing(self, wheels: list[Path]) -> list[str]:
        """Returns what the wheels require on the nodes and no wheel provides."""
        packages = list(metadata.distributions(path=list(map(str, wheels))))
        present = {canonicalize_name(package.name) for package in packages}
        required = {text for package in packages for text in self._select(package.requires or (), ("",))}
        return sorted(text for text in required if canonicalize_name(Requirement(text).name) not in present)

    def _select(self, requirements: Iterable[str], extras: Iterable[str]) -> list[str]:
        """Returns the requirements whose conditions are true on the nodes, without these conditions."""
        nodes = {
            "python_version": self.python,
            "python_full_version": f"{self.python}.0",
            "platform_machine": MACHINES[self.architecture],
            "platform_system": "Linux",
            "sys_platform": "linux",
            "os_name": "posix",
            "implementation_name": "cpython",
            "platform_python_implementation": "CPython",
        }
        selected = set()
        for requirement in map(Requirement, requirements):
            marker, requirement.marker = requirement.marker, None
            if marker is None or any(marker.evaluate({**nodes, "extra": extra}) for extra in extras):
                selected.add(str(requirement))
        return sorted(selected)
