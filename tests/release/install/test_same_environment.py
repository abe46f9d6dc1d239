"""Two builds of the nodes' environment and programs from the real lock have the same bytes."""

import hashlib
import shutil
import sys
from pathlib import Path

from tests.support.install.wheel import ROOT, run

BUILD = """
from k8sfromscratch.provisioning.artifacts import environment, node_bundle, project, wheelhouse
layers = [node_bundle.ensure(kind, "amd64") for kind in ("system", "runtime")]
assert environment.ensure(wheelhouse.Wheelhouse(), project.read_project(), *layers).compiled
"""


def build(folder: Path) -> dict[str, str]:
    """Builds with the package in this folder and empty caches. Returns the hash of each archive."""
    run(sys.executable, "-c", BUILD, folder=folder, KFS_CACHE_DIR=str(folder / "cache"), PIP_NO_CACHE_DIR="1")
    return {file.name: hashlib.sha256(file.read_bytes()).hexdigest() for file in folder.glob("cache/shipped/*")}


def test_two_directories_with_empty_caches_give_the_same_environment(tmp_path: Path) -> None:
    folders = tmp_path / "first", tmp_path / "another" / "place"
    for folder in folders:
        shutil.copytree(ROOT / "k8sfromscratch", folder / "k8sfromscratch")
    first, second = map(build, folders)
    assert len(first) == 5 and first == second
