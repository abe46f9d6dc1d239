"""Root starts libvirtd on hosts with and without systemd."""

import socket
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.providers.libvirt import host


@pytest.fixture
def root(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A host whose programs only append their command line to the file `calls`. Paths of sockets must be short."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "calls").touch()
        for program in ("systemctl", "virtlogd", "libvirtd"):
            (folder / program).write_text(f'#!/bin/sh\necho {program} "$@" >>{folder}/calls\n')
            (folder / program).chmod(0o755)
        monkeypatch.setenv("PATH", name)
        monkeypatch.setattr(host, "SOCKETS", folder)
        monkeypatch.setattr(host, "SYSTEMD", folder / "systemd")
        monkeypatch.setattr("os.geteuid", lambda: 0)
        yield folder


def start(root: Path, uri: str = host.SYSTEM_URI) -> list[str]:
    host.start_daemon(uri)
    return (root / "calls").read_text().splitlines()


def test_without_systemd_the_daemons_start_directly(root: Path) -> None:
    assert start(root) == ["virtlogd --daemon", "libvirtd --daemon"]
    assert "systemctl" not in host.describe_unreachable(host.SYSTEM_URI, "refused")


def test_systemd_starts_the_daemon(root: Path) -> None:
    (root / "systemd").mkdir()
    assert start(root) == ["systemctl start libvirtd"]


def test_only_a_socket_that_accepts_connections_counts(root: Path) -> None:
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(root / "libvirt-sock"))
        listener.listen()
        assert start(root) == []
    assert "libvirtd --daemon" in start(root)


def test_other_uris_and_users_start_nothing(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert start(root, "qemu+ssh://far/system") == []
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    assert start(root) == []
