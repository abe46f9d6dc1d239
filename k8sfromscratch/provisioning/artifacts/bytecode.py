"""Compiles Python sources for the machines and the images, which needs their version of Python on the control host.

If a Linux host has another version, Debian's packages of the right one are unpacked into the cache. They run there with
their own C library and without root. On other hosts, the machines compile their environment themselves, and the add-ons
compile at each start.
"""

import io
import platform
import sys
import tarfile
from collections.abc import Iterable, Sequence
from pathlib import Path

from k8sfromscratch.provisioning.artifacts import debian
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock, new_directory
from k8sfromscratch.provisioning.artifacts.wheelhouse import ARCHITECTURES
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.shell import run

SUITES = {"3.11": "bookworm", "3.13": "trixie"}
"""Debian's release for each version of Python."""
OPTIONS = ("-X", "no_debug_ranges", "-m", "compileall", "-q", "--invalidation-mode=unchecked-hash")
"""Tracebacks then mark no columns, whose numbers would cost a service up to 1 MB."""

Compiler = Sequence[str]
"""The words that start a Python."""


def find_compiler(version: str) -> Compiler | None:
    """Returns a Python of this version ("3.11") that runs on this host, or None."""
    if f"{sys.version_info.major}.{sys.version_info.minor}" == version:
        return [sys.executable]
    if _has_version([f"python{version}"], version):
        return [f"python{version}"]
    if platform.system() == "Linux" and platform.machine() in ARCHITECTURES and version in SUITES:
        unpacked = unpack_python(version)
        return unpacked if _has_version(unpacked, version) else None
    return None


def _has_version(python: Compiler, version: str) -> bool:
    """Runs the program, because one on PATH may start another version, and the cache may forbid programs."""
    try:
        return run([*python, "-IS", "-c", "import sys; print('%d.%d' % sys.version_info[:2])"]).strip() == version
    except (ProvisioningError, OSError):
        return False


def unpack_python(version: str) -> Compiler:
    root = CACHE_DIR / "python" / f"{version}-{platform.machine()}"
    with cache_lock("python"):
        if not root.exists():
            tree = debian.Archive(SUITES[version], ARCHITECTURES[platform.machine()]).extract([f"python{version}"])
            tree.drop(["[!u]*", "usr/share", "usr/sbin", "usr/bin/[!p]*", "usr/lib/*/gconv", "usr/lib/*/perl*"])
            with new_directory(root) as fresh, tarfile.open(fileobj=io.BytesIO(tree.pack())) as tar:
                # Debian has signed these files. Python before 3.11.4 has no filters.
                tar.extraction_filter = lambda member, _: member
                tar.extractall(fresh)
    loader = next(root.glob("usr/lib/*-linux-gnu/ld-linux-*"))
    return [str(loader), "--library-path", str(loader.parent), str(root / f"usr/bin/python{version}")]


def compile_files(compiler: Compiler, root: Path, sources: Iterable[Path]) -> None:
    """Writes the bytecode of the files. Tracebacks show their paths as if `root` were the root directory."""
    if listed := "".join(f"{source}\n" for source in sources):
        # Without -I, the user's PYTHONPYCACHEPREFIX or PYTHONOPTIMIZE would change the names of the results.
        run([*compiler, "-IS", *OPTIONS, "-s", root, "-p", "/", "-i", "-"], stdin=listed, timeout_s=900)
