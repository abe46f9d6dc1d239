"""Makes Debian's programs run from another directory on any Linux, with the C library that they were built for.

    program ─needs─► libraries ─► ROOT/lib/        patchelf: the loader is ROOT/lib/ld-…, and DT_RPATH is ROOT/lib

The libraries stay unchanged: the DT_RPATH of a program also applies to all that it loads, such as Python's extension
modules. A wrapper that calls the loader would not do, because runc and containerd's shim execute /proc/self/exe again.
LD_LIBRARY_PATH would reach the machine's own programs. Source: ld.so(8).
"""

import posixpath
import shutil
import sysconfig
import tempfile
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from k8sfromscratch.provisioning.artifacts.tree import Entry, Tree
from k8sfromscratch.provisioning.errors import MissingTool, SpecError
from k8sfromscratch.provisioning.shell import run

LIBRARIES = "lib"
LOADERS = {"amd64": "ld-linux-x86-64.so.2", "arm64": "ld-linux-aarch64.so.1"}
PAGE_BYTES = {"amd64": 4096, "arm64": 65536}
"""The largest pages of each architecture's kernels. The segments that patchelf adds must be aligned to them."""


def add_libraries(tree: Tree, source: Tree, directory: str, more: Iterable[str]) -> None:
    """Copies all libraries that the files of `tree` need, and those in `more`, from a directory of `source`.

    Raises SpecError if `source` lacks one.
    """
    waiting = [*more, *(name for entry in tree.entries.values() for name in _list_needed(entry))]
    while waiting:
        name = waiting.pop()
        if f"{LIBRARIES}/{name}" not in tree.entries:
            library = _follow_links(source, f"{directory}/{name}")
            tree.add(f"{LIBRARIES}/{name}", library)
            waiting += _list_needed(library)


def relocate(tree: Tree, root: str, architecture: str) -> None:
    """Changes the programs of the tree, so that they run if it is unpacked in the directory `root`."""
    for path, entry in tree.entries.items():
        if _is_elf(entry) and ".so" not in posixpath.basename(path):
            options = (
                *("--page-size", str(PAGE_BYTES[architecture])),
                *("--set-interpreter", f"{root}/{LIBRARIES}/{LOADERS[architecture]}"),
                *("--force-rpath", "--set-rpath", f"{root}/{LIBRARIES}"),
            )
            tree.entries[path] = replace(entry, content=_run_patchelf(entry, options)[1])


def _is_elf(entry: Entry) -> bool:
    return entry.content.startswith(b"\x7fELF")


def _list_needed(entry: Entry) -> list[str]:
    return _run_patchelf(entry, ["--print-needed"])[0].split() if _is_elf(entry) else []


def _follow_links(tree: Tree, path: str) -> Entry:
    entry = tree.entries.get(path)
    if entry is None:
        raise SpecError(f"a program of the nodes needs {path}, which its packages do not contain")
    if not entry.target:
        return entry
    return _follow_links(tree, posixpath.normpath(posixpath.join(posixpath.dirname(path), entry.target)).lstrip("/"))


def _run_patchelf(entry: Entry, options: Iterable[str]) -> tuple[str, bytes]:
    """Returns the output, and the content of the file afterwards."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "file")
        file.write_bytes(entry.content)
        output = run([_find_patchelf(), *options, file], timeout_s=600)
        return output, file.read_bytes()


def _find_patchelf() -> str:
    """pip installs the program beside Python, which need not be in PATH."""
    if found := shutil.which("patchelf", path=sysconfig.get_path("scripts")) or shutil.which("patchelf"):
        return found
    raise MissingTool("the program 'patchelf' is missing: install k8sfromscratch with the extra `provisioner` again")
