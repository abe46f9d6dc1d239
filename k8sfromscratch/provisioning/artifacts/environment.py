"""Builds the Python environment of the nodes once on this host, instead of installing it on each machine.

    wheels ─► pip install --target, compileall ─► dependencies-HASH/, and masters-HASH/ with those that workers do not need
    this package ─► copy, compileall ─► project-HASH/
                  directories ─► lower layers of nspawn machines, layers of container images
                  .tar.gz     ─► unpacked on other machines

Installing on the machines took longer than all other steps, and minutes on a virtual machine without KVM. If this host
can run the nodes' Python version, the bytecode is also compiled here. It depends only on that version. Modification times
do not matter, because the directories are always replaced as a whole. There is one environment for each architecture. Its
archives have the same bytes in each build. Its Python is that of the node bundle.
"""

import hashlib
import os
import posixpath
import shutil
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from isal import igzip

from k8sfromscratch import __version__
from k8sfromscratch.linux.durable_files import UNFINISHED, new_directory, new_file
from k8sfromscratch.machine_tool.layout import MASTER_PACKAGES, PROGRAM_NAMES, VENV
from k8sfromscratch.provisioning.artifacts import elf, layers, node_bundle
from k8sfromscratch.provisioning.artifacts.bytecode import OPTIONS, Compiler, compile_files, find_compiler
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.node_bundle import Layer
from k8sfromscratch.provisioning.artifacts.project import Project
from k8sfromscratch.provisioning.artifacts.tree import Tree
from k8sfromscratch.provisioning.artifacts.wheelhouse import NODE_PYTHON, Wheelhouse
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.parallel import run_in_parallel
from k8sfromscratch.provisioning.paths import CACHE_DIR, SHIPPED
from k8sfromscratch.provisioning.shell import run

DIRECTORY = CACHE_DIR / "environment"
SITE = f"{VENV}/lib/python{NODE_PYTHON}/site-packages"
FOR_MASTERS = ("bcrypt", "numpy", "obstore", "pynacl", "pyrage")
"""A third of the environment's size. A contract in pyproject.toml ensures that no program of a worker imports them."""
UNUSED = (
    "*.c",
    "*.cpp",
    "*.h",
    "*.a",
    "*.pyx",
    "*.pxd",
    "*.pxi",
    "*.pyi",
    "numpy/**/tests",
    "RECORD",
    "direct_url.json",
)
"""Files for compilers, type checkers and tests, and pip's records, which depend on the paths of this host."""


@dataclass(frozen=True)
class Environment:
    """Three archives with Python packages: the dependencies of all machines, those that only masters have, and the
    project. The hashes identify their sources. That of the dependencies also covers the two layers of the node bundle.
    """

    system: Layer
    runtime: Layer
    dependencies: Path
    for_masters: Path
    dependencies_hash: str
    project: Path
    project_hash: str
    compiled: bool
    """False if the machines must compile the bytecode."""
    trees: tuple[Path, ...] = ()
    """The project, the dependencies and those for masters as directory trees, with paths relative to a machine's root."""
    version: str = __version__
    """The project's version."""
    architecture: str = "amd64"

    @property
    def interpreter(self) -> str:
        return f"{self.system.root}/usr/bin/python{NODE_PYTHON}"

    @property
    def links(self) -> dict[str, str]:
        """The links of the venv, by their relative paths. With `configuration`, they replace `python -m venv`."""
        names = {f"bin/{name}": "python" for name in ("python3", *PROGRAM_NAMES)}
        return {"bin/python": self.interpreter, **names, "system": self.system.root, "runtime": self.runtime.root}

    @property
    def configuration(self) -> str:
        """The one line of pyvenv.cfg."""
        return f"home = {posixpath.dirname(self.interpreter)}"

    @property
    def site(self) -> str:
        return SITE

    @property
    def archives(self) -> tuple[Path, ...]:
        """In the order of `trees`."""
        return self.project, self.dependencies, self.for_masters

    @property
    def identity(self) -> str:
        """Identifies the code that a service runs. The service restarts if it changes."""
        return f"{self.dependencies_hash} {self.project_hash}"


def ensure(wheels: Wheelhouse, code: Project, system: Layer, runtime: Layer) -> Environment:
    """Builds the parts that do not exist, and removes earlier ones that no machine uses."""
    project, dependencies, for_masters = ensure_packages(wheels, code)
    inputs = (_hash_wheels(wheels), system.name, runtime.name, PROGRAM_NAMES)
    return Environment(
        system,
        runtime,
        _locate_archive(dependencies),
        _locate_archive(for_masters),
        hashlib.sha256(repr(inputs).encode()).hexdigest()[:16],
        _locate_archive(project),
        code.hash,
        find_compiler() is not None,
        (project, dependencies, for_masters),
        architecture=wheels.architecture,
    )


def download_wheels(wheels: Wheelhouse) -> None:
    """Downloads what `ensure_packages` will need. It does not wait for the compiler."""
    if not any(DIRECTORY.glob(f"dependencies-*-{_hash_wheels(wheels)}")):
        wheels.ensure()


def ensure_packages(wheels: Wheelhouse, code: Project) -> tuple[Path, Path, Path]:
    """Builds the part of `ensure` that does not need the node bundle. Returns `Environment.trees`."""
    compiler = find_compiler()
    # The name states whether a part has bytecode, because the user can install the machines' Python later.
    label = NODE_PYTHON if compiler else f"source-{NODE_PYTHON}"
    architecture = "" if wheels.architecture == "amd64" else f"{wheels.architecture}-"
    dependencies = DIRECTORY / f"dependencies-{architecture}{label}-{_hash_wheels(wheels)}"
    for_masters = DIRECTORY / f"masters-{architecture}{label}-{_hash_wheels(wheels)}"
    project = DIRECTORY / f"project-{label}-{code.hash}"
    with track("Building the nodes' Python environment"):
        run_in_parallel(
            partial(_ensure_part, project, SITE, lambda: _build_project(code, project, compiler)),
            partial(_ensure_part, dependencies, SITE, lambda: _build_dependencies(wheels, dependencies, compiler)),
            partial(
                _ensure_part, for_masters, MASTER_PACKAGES, lambda: _build_for_masters(wheels, for_masters, compiler)
            ),
        )
    return project, dependencies, for_masters


def _ensure_part(tree: Path, packages: str, build: Callable[[], None]) -> None:
    """Builds a tree and the archive of its directory `packages`, unless they exist. Removes the earlier ones."""
    archive = _locate_archive(tree)
    if not tree.exists():
        build()
    if not archive.exists():
        with new_file(archive) as fresh:
            fresh.write_bytes(igzip.compress(Tree.read(tree / packages[1:]).pack(), compresslevel=1, mtime=0))
    layers.prune(tree.parent, (tree,), _match_siblings(tree))
    layers.prune_files(archive, _match_siblings(tree))


def _hash_wheels(wheels: Wheelhouse) -> str:
    return hashlib.sha256(repr((wheels.hash, FOR_MASTERS, UNUSED, OPTIONS)).encode()).hexdigest()[:16]


def _locate_archive(tree: Path) -> Path:
    return SHIPPED / f"{tree.name}.tar.gz"


def list_machine_trees(environment: Environment, *, is_master: bool) -> list[Path]:
    """Returns directories that together contain what the role `base` would install. Needs Linux.

    Returns no directory without bytecode, because each machine would write its own.
    """
    if not environment.compiled or environment.system.uncompiled:
        return []
    project, dependencies, for_masters = environment.trees
    venv = dependencies.with_name(f"venv-{environment.architecture}-{environment.dependencies_hash}")
    with cache_lock("environment"):
        if not venv.exists():
            with _new_tree(venv, f"{VENV}/bin") as (_, programs):
                for path, target in environment.links.items():
                    (programs.parent / path).symlink_to(target)
                (programs.parent / "pyvenv.cfg").write_text(f"{environment.configuration}\n")
                (programs.parent / "dependencies.stamp").write_text(f"{environment.dependencies_hash}\n")
            layers.prune(venv.parent, (venv,), _match_siblings(venv))
        layers.hold([venv])
    bundle = [node_bundle.unpack(layer) for layer in (environment.system, environment.runtime)]
    return [project, venv, dependencies, *([for_masters] if is_master else []), *bundle]


def _match_siblings(tree: Path) -> str:
    """Returns a pattern for the names that differ from the tree's only in the hash."""
    return tree.name.rpartition("-")[0] + "-*"


@contextmanager
def _new_tree(tree: Path, packages: str) -> Iterator[tuple[Path, Path]]:
    """Yields the root of the unfinished tree, and the directory `packages` in it. Afterwards, it makes all files readable
    for the users of the components, whatever this host's umask is.
    """
    with new_directory(tree) as root:
        site = root / packages[1:]
        site.mkdir(parents=True)
        yield root, site
        for path in (root, *root.rglob("*")):
            if not path.is_symlink():
                path.chmod(0o755 if path.stat().st_mode & 0o100 else 0o644)


def _build_dependencies(wheels: Wheelhouse, tree: Path, compiler: Compiler | None) -> None:
    with _new_tree(tree, SITE) as (root, site):
        files = [file for name, file in wheels.ensure().items() if name not in FOR_MASTERS]
        _install(files, wheels, root, site, compiler)
        (site / "masters.pth").write_text(f"{os.path.relpath(MASTER_PACKAGES, SITE)}\n")


def _build_for_masters(wheels: Wheelhouse, tree: Path, compiler: Compiler | None) -> None:
    with _new_tree(tree, MASTER_PACKAGES) as (root, site):
        _install([file for name, file in wheels.ensure().items() if name in FOR_MASTERS], wheels, root, site, compiler)
        site.with_suffix(".stamp").write_text(f"{wheels.hash}\n")


def _install(files: Sequence[Path], wheels: Wheelhouse, root: Path, site: Path, compiler: Compiler | None) -> None:
    """Unpacks wheel files into the directory `site` of a tree, and compiles them."""
    options = (
        *("--quiet", "--no-index", "--no-deps", "--no-compile", "--no-user"),
        *("--root-user-action=ignore", "--disable-pip-version-check"),
        # pip would compare the wheels' requirement with the Python that it runs on.
        "--ignore-requires-python",
    )
    run(
        [sys.executable, "-m", "pip", "install", *options, *wheels.pip_options, "--target", site, *files], timeout_s=600
    )
    shutil.rmtree(site / "bin", ignore_errors=True)  # scripts for this host's Python
    for pattern in UNUSED:
        for path in sorted(site.rglob(pattern), reverse=True):
            if path.is_dir():
                shutil.rmtree(path)
            else:
                path.unlink()
    for library in site.rglob("*.so"):
        library.write_bytes(elf.strip(library.read_bytes()))
    if compiler is not None:
        compile_files(compiler, root, sorted(site.rglob("*.py")))


def _build_project(code: Project, tree: Path, compiler: Compiler | None) -> None:
    """Copies the files. Files that the newest earlier tree has with the same content get its bytecode."""
    earlier = [
        sibling
        for sibling in tree.parent.glob(_match_siblings(tree))
        if not sibling.name.endswith((UNFINISHED, layers.USERS))
    ]
    newest = max(earlier, key=lambda sibling: sibling.stat().st_mtime, default=tree) / SITE[1:]
    with _new_tree(tree, SITE) as (root, site):
        changed = []
        for name, content in code.files.items():
            path = Path(name)
            (site / path.parent).mkdir(parents=True, exist_ok=True)
            (site / path).write_bytes(content)
            if path.suffix == ".py":
                bytecode = path.parent / "__pycache__" / f"{path.stem}.cpython-{NODE_PYTHON.replace('.', '')}.pyc"
                if os.path.exists(newest / bytecode) and (newest / path).read_bytes() == content:
                    (site / bytecode.parent).mkdir(exist_ok=True)
                    shutil.copyfile(newest / bytecode, site / bytecode)
                else:
                    changed.append(site / path)
        if compiler is not None:
            compile_files(compiler, root, changed)
        (root / VENV[1:] / "project.stamp").write_text(f"{code.hash}\n")
