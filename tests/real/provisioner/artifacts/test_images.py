"""Builds images from the recipes in images/."""

import socket
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts.bytecode import compile_files, unpack_python
from k8sfromscratch.provisioning.artifacts.debian import Archive
from k8sfromscratch.provisioning.artifacts.images import RECIPES, build_base, load_recipe
from k8sfromscratch.provisioning.artifacts.tree import Tree
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.providers import debian_root, node_image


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


def test_a_build_that_ends_early_leaves_no_mounts(
    needs: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise, the next build deletes the files of the host that are mounted into the unfinished directory."""
    needs("unshare", root=True)
    host, root = tmp_path / "host", tmp_path / "root"
    host.mkdir()
    (host / "file").write_text("keep")
    failing = f'mkdir "$1/dev" && mount --bind {host} "$1/dev"; exit 1'
    monkeypatch.setattr(debian_root, "_CHROOT", failing)
    monkeypatch.setattr(debian_root, "download", lambda *_: debian_root.Bootstrap(Tree({}), {"/etc/a": (0o644, b"b")}))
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
    compile_files(unpack_python(), tmp_path, [tmp_path / "a.py"])
    assert b"/a.py" in (tmp_path / "__pycache__" / "a.cpython-313.pyc").read_bytes()
