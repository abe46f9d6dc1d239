"""Decisions of `reset.sh`. Its PATH has only programs that read, and shell functions replace the others."""

import shutil
import subprocess
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.connections.shell import build_script


def run_functions(directory: Path, commands: str, **variables: str) -> str:
    programs = directory / "bin"
    programs.mkdir()
    for name in ("cat", "grep", "xargs"):
        (programs / name).symlink_to(str(shutil.which(name)))
    script = build_script("reset", PATH=str(programs), RECORD=str(directory), **variables)
    script = script.replace("/var/lib/docker", str(directory / "docker"))
    return subprocess.check_output(["bash", "-efuc", f"{script}\n{commands}"], text=True)


@pytest.mark.parametrize("image", ["", "mine:1", "<none>:<none>"])
def test_dockers_data_remain_if_it_has_an_image_that_we_have_not_built(tmp_path: Path, image: str) -> None:
    recipes = Path(__file__).parents[4].glob("images/*.yaml")
    lines = [line for recipe in recipes for line in recipe.read_text().splitlines() if line.startswith("reference:")]
    images = [*(line.split()[1].removeprefix("docker.io/") for line in lines), image]
    (tmp_path / "units").write_text("docker.service\n")
    commands = r"""systemctl() { :; }; docker() { [ "$1" != images ] || printf '%s\n' $IMAGES; }; remove_pods"""
    run_functions(tmp_path, commands, IMAGES=" ".join(images))
    assert (tmp_path / "data").exists() == bool(image)
