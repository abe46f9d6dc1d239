"""Builds the images of `images.yaml` from packages, because the lab has no registry.

    base + Debian + PyPI + conda-forge + npm + links ─► archive in the format of `docker save` ─► the workers

Each layer is cached under the hash of its recipe. Nothing is compressed. Debian's package scripts do not run.
"""

import hashlib
import io
import json
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.machine_tool.layout import CTR
from k8sfromscratch.provisioning.artifacts.debian import Archive
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.providers.nspawn.provider import SHARED_INSIDE
from tests.support.provisioner.lab.fixtures import Lab

RECIPES: dict[str, dict[str, Any]] = yaml.safe_load(Path(__file__).with_name("images.yaml").read_text())
_BASE: list[str] = RECIPES.pop("base")["debian"]
_CACHE = CACHE_DIR / "applications"
_DEBIAN = Archive("bookworm", "amd64")
_PYTHON = "3.11"
"""The version in this release of Debian."""
_USERS = {"root": 0, "service": 999, "user": 1000, "nobody": 65534}
_PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def find_reference(name: str) -> str:
    """Returns an image's name with its tag, which is the version of the application."""
    (reference,) = [each for each in RECIPES if each.startswith(f"{name}:")]
    return reference


def build_layers(reference: str) -> list[Path]:
    """Returns the layers of an image. The name of each file is its SHA-256."""
    recipe = RECIPES[reference]
    layers = [_build_layer(_install_base, _BASE, _USERS)]
    if "debian" in recipe:
        layers.append(_build_layer(_install_debian, recipe["debian"], _BASE, recipe.get("without", [])))
    installers = {
        "pypi": _install_pypi,
        "conda": _install_conda,
        "npm": _install_npm,
        "links": _create_links,
        "writable": _create_writable_folders,
    }
    return layers + [_build_layer(install, recipe[key]) for key, install in installers.items() if key in recipe]


def load_image(lab: Lab, name: str) -> None:
    """Builds an image, and imports it on the workers that lack it. The shared directory is cheaper than SSH."""
    reference = find_reference(name)
    layers = build_layers(reference)
    config = _build_config(RECIPES[reference], layers)
    image_id = hashlib.sha256(config).hexdigest()
    if workers := [worker for worker in lab.workers if image_id not in lab.ssh(worker, f"{CTR} images list --quiet")]:
        shared = lab.spec.shared_directory or lab.provider.state_directory.path / "shared"
        with tempfile.NamedTemporaryFile(dir=shared) as file, ThreadPoolExecutor() as pool:
            _write_archive(Path(file.name), reference, config, layers)
            command = f"{CTR} images import {SHARED_INSIDE}/{Path(file.name).name}"
            list(pool.map(lambda worker: lab.ssh(worker, command, timeout_s=600), workers))


def save_image(name: str, file: Path) -> None:
    """Builds an image, and writes it like `docker save`."""
    reference = find_reference(name)
    layers = build_layers(reference)
    _write_archive(file, reference, _build_config(RECIPES[reference], layers), layers)


def _build_config(recipe: dict[str, Any], layers: list[Path]) -> bytes:
    path = f"{recipe['path']}:{_PATH}" if "path" in recipe else _PATH
    config = {
        "architecture": _DEBIAN.architecture,
        "os": "linux",
        "config": {
            "Env": [f"PATH={path}", "LANG=C.UTF-8", *recipe.get("variables", [])],
            "WorkingDir": recipe.get("directory", "/"),
            "Entrypoint": recipe.get("entrypoint"),
            "User": recipe.get("user", ""),
        },
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{layer.stem}" for layer in layers]},
    }
    return json.dumps(config).encode()


def _write_archive(file: Path, reference: str, config: bytes, layers: list[Path]) -> None:
    manifest = [{"Config": "config.json", "RepoTags": [reference], "Layers": [layer.name for layer in layers]}]
    with tarfile.open(file, "w") as archive:
        for name, content in (("config.json", config), ("manifest.json", json.dumps(manifest).encode())):
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
        for layer in layers:
            archive.add(layer, layer.name)


def _build_layer(install: Callable[..., None], *recipe: object) -> Path:
    link = _CACHE / hashlib.sha256(json.dumps([install.__name__, recipe]).encode()).hexdigest()[:16]
    if not link.exists():
        _CACHE.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=_CACHE) as directory:
            root, file = Path(directory, "root"), Path(directory, "layer.tar")
            root.mkdir()
            install(root, *recipe)
            unused = (f"--exclude=./usr/share/{name}" for name in ("doc", "info", "locale", "man"))
            _run("tar", "--create", f"--file={file}", f"--directory={root}", *unused, ".")
            with file.open("rb") as stream:
                name = f"{hashlib.file_digest(stream, 'sha256').hexdigest()}.tar"
            file.rename(_CACHE / name)
        link.symlink_to(name)
    return link.resolve()


def _run(*command: str | Path) -> None:
    subprocess.run(command, check=True, stdin=subprocess.DEVNULL)


def _install_base(root: Path, packages: list[str], users: dict[str, int]) -> None:
    _install_debian(root, [*packages, "libc-bin"])  # contains the locale C.UTF-8
    (root / "etc/passwd").write_text("".join(f"{name}:x:{uid}:{uid}::/tmp:/bin/sh\n" for name, uid in users.items()))
    (root / "etc/group").write_text("".join(f"{name}:x:{uid}:\n" for name, uid in users.items()))
    _create_links(root, {"usr/bin/awk": "gawk", "usr/bin/python": "python3"})
    _run("chroot", root, "/usr/bin/python3", "-m", "compileall", "-q", f"/usr/lib/python{_PYTHON}")


def _install_debian(root: Path, packages: list[str], present: Sequence[str] = (), without: Sequence[str] = ()) -> None:
    omitted = {*without, *(package["Package"] for package in _DEBIAN.index.resolve(present))}
    wanted = [package for package in _DEBIAN.index.resolve(packages) if package["Package"] not in omitted]
    for file in _DEBIAN.download_packages(wanted):
        _run("dpkg-deb", "--extract", file, root)


def _install_pypi(root: Path, packages: list[str]) -> None:
    target = root / f"usr/local/lib/python{_PYTHON}/dist-packages"
    options = ("--quiet", "--no-config", "--compile-bytecode", f"--python={_PYTHON}", f"--target={target}")
    _run(sys.executable, "-m", "uv", "pip", "install", "--python-platform=x86_64-manylinux_2_36", *options, *packages)
    for script in (target / "bin").rename(root / "usr/local/bin").iterdir():
        first, _, rest = script.read_bytes().partition(b"\n") if script.is_file() else (b"", b"", b"")
        if first.startswith(b"#!") and b"python" in first:
            script.write_bytes(b"#!/usr/bin/python3\n" + rest)
    if (target / "share").exists():
        (target / "share").rename(root / "usr/local/share")


def _install_conda(root: Path, packages: list[str]) -> None:
    """Copies the files of the packages without their dependencies."""
    assert shutil.which("micromamba"), f"install micromamba, with which the tests download {' and '.join(packages)}"
    prefix = root.with_name("conda")
    _run("micromamba", "create", "-qy", "--no-deps", "--no-pyc", f"--prefix={prefix}", "-c", "conda-forge", *packages)
    for record in prefix.glob("conda-meta/*.json"):
        source = json.loads(record.read_text())["extracted_package_dir"]
        shutil.copytree(source, root / "usr/local", symlinks=True, dirs_exist_ok=True)


def _install_npm(root: Path, packages: list[str]) -> None:
    _run("npm", "install", "--global", "--ignore-scripts", "--no-audit", f"--prefix={root}/usr/local", *packages)


def _create_links(root: Path, links: dict[str, str]) -> None:
    for name, target in links.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).symlink_to(target)


def _create_writable_folders(root: Path, names: list[str]) -> None:
    for name in names:
        (root / name).mkdir()
        (root / name).chmod(0o1777)
