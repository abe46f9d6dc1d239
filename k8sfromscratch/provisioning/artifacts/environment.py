"""Builds the Python environment of the nodes once on this host, instead of installing it on each machine.

    wheels ─► pip install --target, compileall ─► dependencies-HASH/, project-HASH/
                  directories ─► lower layers of nspawn machines, layers of container images
                  .tar.gz     ─► unpacked on other machines

Installing on the machines took longer than all other steps, and minutes on a virtual machine without KVM. If this host
has the nodes' Python version, the bytecode is also compiled here. It depends only on that version. Modification times
do not matter, because the directories are always replaced as a whole. There is one environment for each Python version
of the machines.
"""

import shutil
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.provisioning.artifacts import layers, wheelhouse
from k8sfromscratch.provisioning.artifacts.wheelhouse import Wheelhouse
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.shell import attempt, is_installed, run

VENV = "/opt/k8sfromscratch"
"""Path of the environment on the machines."""

SHIPPED = CACHE_DIR / "shipped"
"""Archives that are sent to the machines."""


@dataclass(frozen=True)
class Environment:
    """Two archives with the contents of site-packages for the Python version `python` ("3.11"): the dependencies and
    the project. The hashes identify their sources.
    """

    python: str
    dependencies: Path
    dependencies_hash: str
    project: Path
    project_hash: str
    compiled: bool
    """False if the machines must compile the bytecode."""
    trees: tuple[Path, ...] = ()
    """The project and the dependencies as directory trees, with their stamps and with paths relative to a machine's
    root.
    """

    @property
    def interpreter(self) -> str:
        """Path of the distribution's Python. The complete name is used, because `python3` can be another version on the
        user's machines.
        """
        return f"/usr/bin/python{self.python}"

    @property
    def site(self) -> str:
        return f"{VENV}/lib/python{self.python}/site-packages"

    @property
    def identity(self) -> str:
        """Identifies the code that a service runs. The service restarts if it changes."""
        return f"{self.dependencies_hash} {self.project_hash}"


def ensure(wheels: Wheelhouse) -> Environment:
    compiler = _find_interpreter(wheels.python)
    directory = CACHE_DIR / "environment"
    directory.mkdir(parents=True, exist_ok=True)
    dependencies = directory / f"dependencies-{wheels.python}-{wheels.dependencies_hash}"
    project = directory / f"project-{wheels.python}-{wheels.project_hash}"
    environment = Environment(
        wheels.python,
        SHIPPED / f"{dependencies.name}.tar.gz",
        wheels.dependencies_hash,
        SHIPPED / f"{project.name}.tar.gz",
        wheels.project_hash,
        compiler is not None,
        (project, dependencies),
    )
    if not dependencies.exists():
        gathered = directory / f"wheels-{wheels.python}"
        shutil.rmtree(gathered, ignore_errors=True)
        gathered.mkdir()
        run(["tar", "-xf", wheels.dependencies, "-C", gathered])
        # The wheels include pip, which the machines do not need.
        chosen = sorted(file for file in gathered.iterdir() if not file.name.startswith("pip-"))
        fresh = _install(chosen, environment, dependencies, compiler)
        _make_venv(environment, fresh)
        (fresh / VENV[1:] / "dependencies.stamp").write_text(f"{environment.dependencies_hash}\n")
        fresh.rename(dependencies)
        shutil.rmtree(gathered)
    if not project.exists():
        fresh = _install([wheels.project], environment, project, compiler)
        (fresh / VENV[1:] / "project.stamp").write_text(f"{environment.project_hash}\n")
        fresh.rename(project)
    _write_archive(environment, dependencies, environment.dependencies)
    _write_archive(environment, project, environment.project)
    layers.prune(directory, environment.trees, f"*-{wheels.python}-*")
    for old in SHIPPED.glob(f"*-{wheels.python}-*.tar.gz"):
        if old not in (environment.dependencies, environment.project):
            old.unlink()
    return environment


def _find_interpreter(version: str) -> str | None:
    """Returns a Python of this version on this host, or None. The program is tested, because a program on PATH may
    start another version or fail.
    """
    if f"{sys.version_info.major}.{sys.version_info.minor}" == version:
        return sys.executable
    name = f"python{version}"
    is_usable = (
        is_installed(name)
        and attempt([name, "-c", "import sys; print('%d.%d' % sys.version_info[:2])"]).stdout.strip() == version
    )
    return name if is_usable else None


def _install(wheels: Sequence[Path], environment: Environment, tree: Path, compiler: str | None) -> Path:
    """Installs the wheels into a temporary directory next to `tree` and returns it."""
    fresh = tree.with_name(tree.name + ".new")
    shutil.rmtree(fresh, ignore_errors=True)
    site = fresh / environment.site[1:]
    site.mkdir(parents=True)
    quiet = [
        "--quiet",
        "--no-index",
        "--no-deps",
        "--no-compile",
        "--root-user-action=ignore",
        "--disable-pip-version-check",
    ]
    # The wheels were chosen for the machines' Python. pip would compare their requirement with the Python that it runs
    # on.
    quiet.append("--ignore-requires-python")
    run(
        [
            sys.executable,
            "-m",
            "pip",
            "install",
            *quiet,
            *wheelhouse.for_nodes(environment.python),
            "--target",
            site,
            *wheels,
        ],
        timeout_s=600,
    )
    shutil.rmtree(site / "bin", ignore_errors=True)  # scripts for this host's Python
    if compiler is not None:
        # Compiled with the paths on the machine, because tracebacks contain them.
        run(
            [
                compiler,
                "-m",
                "compileall",
                "-q",
                "-j",
                "0",
                "--invalidation-mode=unchecked-hash",
                "-s",
                fresh,
                "-p",
                "/",
                site,
            ],
            timeout_s=600,
        )
    return fresh


def _make_venv(environment: Environment, root: Path) -> None:
    """Creates the files that `python3 -m venv --without-pip` would create on a machine."""
    venv = root / VENV[1:]
    (venv / "bin").mkdir()
    (venv / "bin/python").symlink_to(environment.interpreter)
    for name in ("python3", f"python{environment.python}"):
        (venv / "bin" / name).symlink_to("python")
    (venv / "lib64").symlink_to("lib")
    (venv / "pyvenv.cfg").write_text(
        f"home = /usr/bin\ninclude-system-site-packages = false\nversion = {environment.python}\n"
    )


def _write_archive(environment: Environment, tree: Path, archive: Path) -> None:
    if not archive.exists():
        SHIPPED.mkdir(parents=True, exist_ok=True)
        fresh = archive.with_suffix(".new")
        run(
            [
                "tar",
                "--owner=0",
                "--group=0",
                "--use-compress-program=gzip -1",
                "-cf",
                fresh,
                "-C",
                tree / environment.site[1:],
                ".",
            ],
            timeout_s=300,
        )
        fresh.replace(archive)
