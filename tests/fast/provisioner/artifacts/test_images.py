"""All recipes in images/ are valid. Errors name the field."""

import json
import os
import socket
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts.bytecode import compile_files, unpack_python
from k8sfromscratch.provisioning.artifacts.debian import Archive
from k8sfromscratch.provisioning.artifacts.images import LOCK, RECIPES, build_base, load_recipe
from k8sfromscratch.provisioning.errors import CommandFailed, MissingTool, SpecError
from k8sfromscratch.provisioning.providers import node_image


@pytest.mark.parametrize("file", sorted(RECIPES.rglob("*.yaml")), ids=lambda file: file.stem)
def test_recipes_are_valid_and_have_complete_names(file: Path) -> None:
    recipe = load_recipe(file)
    registry, _, rest = recipe.reference.partition("/")
    assert ("." in registry or registry == "localhost") and ":" in rest
    assert recipe.packages and json.loads(LOCK.read_text())[file.stem]


def test_an_image_that_changes_with_the_source_changes_its_name() -> None:
    for file in RECIPES.rglob("*.yaml"):
        recipe = load_recipe(file)
        assert not recipe.wheels or "{hash}" in recipe.reference


def test_a_wrong_recipe_names_the_field(tmp_path: Path) -> None:
    file = tmp_path / "wrong.yaml"
    file.write_text("reference: docker.io/library/x:1\npackages: []\nentrypiont: [sh]\n")
    with pytest.raises(SpecError, match="entrypiont"):
        load_recipe(file)


def test_busybox_has_all_its_programs_and_its_wget_takes_a_timeout(needs: Callable[..., None], tmp_path: Path) -> None:
    """Some releases of Debian have a wget that crashes."""
    needs("unshare", root=True)
    recipe, base = load_recipe(RECIPES / "busybox.yaml"), tmp_path
    subprocess.run(
        ["tar", "-x", "-C", base], input=build_base(recipe, Archive(recipe.debian, "amd64"))[0].pack(), check=True
    )
    programs = subprocess.run([base / "bin/busybox", "--list"], capture_output=True, text=True, check=True).stdout
    assert {*programs.split(), "busybox"} == {link.name for link in (base / "bin").iterdir()}
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = f"127.0.0.1:{server.getsockname()[1]}"
        wget = ["chroot", str(base), "wget", "-T", "60", "-q", "-O", "-", f"http://{address}/"]
        with subprocess.Popen(wget, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as client:
            server.settimeout(60)
            connection, _ = server.accept()
            with connection:
                connection.recv(4096)
                connection.sendall(b"HTTP/1.0 200 OK\r\n\r\nhere")
            assert client.communicate() == (b"here", b"") and client.returncode == 0


def test_a_user_without_root_gets_an_error_before_anything_is_built(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(
        node_image, "run_alone", lambda *_, **_more: pytest.fail("mmdebstrap's refusal names no remedy")
    )
    with pytest.raises(
        MissingTool, match=r"building a root file system \(mmdebstrap\) needs root: run the command with sudo"
    ):
        node_image.make_root("bookworm", tmp_path / "root", (), {}, "")
    assert list(tmp_path.iterdir()) == []


def test_a_build_that_ends_early_leaves_no_mounts(
    needs: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise, the next build deletes the files of the host that are mounted into the unfinished directory."""
    needs("unshare", root=True)
    host, root = tmp_path / "host", tmp_path / "root"
    host.mkdir()
    (host / "file").write_text("keep")
    program = tmp_path / "bin" / "mmdebstrap"
    program.parent.mkdir()
    program.write_text(
        f'#!/bin/sh\nfor root; do :; done\nmkdir -p "$root/dev"\nmount --bind {host} "$root/dev"\nexit 1\n'
    )
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{program.parent}:{os.environ['PATH']}")
    try:
        for _ in range(2):
            with pytest.raises(CommandFailed):
                node_image.make_root("bookworm", root, (), {"/etc/a": "b"}, "")
            assert not (root / "dev").is_mount()
        assert (host / "file").read_text() == "keep"
    finally:
        if (root / "dev").is_mount():
            subprocess.run(["umount", root / "dev"], check=True)


def test_debians_python_compiles_on_this_host(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("dpkg")
    (tmp_path / "a.py").write_text("type Pair = tuple[int, int]\n")
    compile_files(unpack_python("3.13"), tmp_path, [tmp_path / "a.py"])
    assert b"/a.py" in (tmp_path / "__pycache__" / "a.cpython-313.pyc").read_bytes()


def test_no_stranger_can_publish_an_image_with_one_of_our_names() -> None:
    names = {file.stem: load_recipe(file).reference for file in RECIPES.rglob("*.yaml")}
    assert [stem for stem, name in names.items() if not name.startswith(f"localhost/kfs-{stem}:")] == ["pause"]
