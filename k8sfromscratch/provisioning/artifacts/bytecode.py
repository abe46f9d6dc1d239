"""Compiles Python sources for the machines and the images, which needs their version of Python on the control host.

If a Linux host has another version, Debian's packages of the right one are unpacked into the cache. They run there with
their own C library and without root. On other hosts, the machines compile their environment themselves, and the add-ons
compile at each start.
"""

import io
import platform
import sys
import tarfile
import tempfile
from collections.abc import Iterable, Sequence
from functools import cache
from pathlib import Path

from k8sfromscratch.linux.durable_files import new_directory
from k8sfromscratch.provisioning.artifacts import debian
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.tree import Tree, make_file
from k8sfromscratch.provisioning.artifacts.wheelhouse import ARCHITECTURES, NODE_PYTHON
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.shell import run

OPTIONS = ("-X", "no_debug_ranges", "-m", "compileall", "-q", "--invalidation-mode=unchecked-hash")
"""Tracebacks then mark no columns, whose numbers would cost a service up to 1 MB."""

Compiler = Sequence[str]
"""The words that start a Python."""


@cache
def find_compiler() -> Compiler | None:
    """Returns a Python of the nodes' version that runs on this host, or None."""
    if f"{sys.version_info.major}.{sys.version_info.minor}" == NODE_PYTHON:
        return [sys.executable]
    # A version manager's script on PATH needs a quarter of a second to report that it lacks the version.
    if not _get_unpacked_root().exists() and _has_version([f"python{NODE_PYTHON}"]):
        return [f"python{NODE_PYTHON}"]
    if platform.system() == "Linux" and platform.machine() in ARCHITECTURES:
        unpacked = unpack_python()
        return unpacked if _has_version(unpacked) else None
    return None


def _has_version(python: Compiler) -> bool:
    """Runs the program, because one on PATH may start another version, and the cache may forbid programs."""
    try:
        return run([*python, "-IS", "-c", "import sys; print('%d.%d' % sys.version_info[:2])"]).strip() == NODE_PYTHON
    except (ProvisioningError, OSError):
        return False


def _get_unpacked_root() -> Path:
    return CACHE_DIR / "python" / f"{NODE_PYTHON}-{platform.machine()}"


def unpack_python() -> Compiler:
    root = _get_unpacked_root()
    with cache_lock("python"):
        if not root.exists():
            archive = debian.open_archive(debian.SUITE, ARCHITECTURES[platform.machine()])
            tree = archive.extract([f"python{NODE_PYTHON}"])
            tree.drop(["[!u]*", "usr/share", "usr/sbin", "usr/bin/[!p]*", "usr/lib/*/gconv", "usr/lib/*/perl*"])
            with new_directory(root) as fresh, tarfile.open(fileobj=io.BytesIO(tree.pack())) as tar:
                # Debian has signed these files. Python before 3.11.4 has no filters.
                tar.extraction_filter = lambda member, _: member
                tar.extractall(fresh)
    loader = next(root.glob("usr/lib/*-linux-gnu/ld-linux-*"))
    return [str(loader), "--library-path", str(loader.parent), str(root / f"usr/bin/python{NODE_PYTHON}")]


def add_bytecode(tree: Tree, directory: str, compiler: Compiler) -> None:
    """Compiles the sources in a directory of the tree."""
    with tempfile.TemporaryDirectory() as name:
        root = Path(name)
        for path, entry in tree.entries.items():
            if path.startswith(f"{directory}/") and path.endswith(".py") and not entry.target:
                (root / path).parent.mkdir(parents=True, exist_ok=True)
                (root / path).write_bytes(entry.content)
        compile_files(compiler, root, root.rglob("*.py"))
        for file in root.rglob("*.pyc"):
            tree.add(file.relative_to(root).as_posix(), make_file(file.read_bytes()))


def compile_files(compiler: Compiler, root: Path, sources: Iterable[Path]) -> None:
    """Writes the bytecode of the files. Tracebacks show their paths as if `root` were the root directory."""
    if listed := "".join(f"{source}\n" for source in sources):
        # Without -I, the user's PYTHONPYCACHEPREFIX or PYTHONOPTIMIZE would change the names of the results.
        run([*compiler, "-IS", *OPTIONS, "-s", root, "-p", "/", "-i", "-"], stdin=listed, timeout_s=900)
