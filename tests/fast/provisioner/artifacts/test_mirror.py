"""Debian's mirror in the files of apt."""

from pathlib import Path
from unittest.mock import Mock

import pytest
from docker.errors import APIError

from k8sfromscratch.provisioning.artifacts import mirror
from k8sfromscratch.provisioning.providers.docker.image import read_sources

A, B = "http://a.example/debian", "https://b.example/debian-security"
UBUNTU = "Types: deb\nURIs: http://a.example/ubuntu/\nSuites: noble\n"
VENDOR = "deb https://vendor.example/debian/ stable main\n"


@pytest.mark.parametrize(
    ("text", "found"),
    [
        (f"deb {A}/ bookworm main\ndeb {B} bookworm-security main", (A, B)),
        (f"deb https://vendor.example/debian stable main\nURIs: {A}\n# {B}\nURIs: {A}-security", (A, f"{A}-security")),
        ("deb https://vendor.example/linux/debian stable main\ndeb http://a.example/ubuntu noble main", None),
        (f"{VENDOR}{UBUNTU}", None),
        (f"{VENDOR}{UBUNTU}\nURIs: {A}\nSuites: bookworm", (A, f"{A}-security")),
        (f"{VENDOR}deb {A} trixie main\ndeb {B} trixie-security main", (A, B)),
        (f"deb {A} stable main", (A, f"{A}-security")),
    ],
)
def test_sources(text: str, found: tuple[str, str] | None) -> None:
    assert mirror.parse_sources(text) == found


def test_a_host_without_apt_uses_the_mirror_of_a_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(mirror.VARIABLE, raising=False)
    monkeypatch.setattr(mirror, "SOURCES", ())
    monkeypatch.setattr(mirror, "_offered", [])
    mirror.offer_sources(lambda: "")
    mirror.offer_sources(lambda: f"deb {A} trixie main")
    mirror.offer_sources(lambda: pytest.fail("a mirror is known already"))
    assert mirror.find_mirror().main == A


def test_a_host_with_ubuntu_uses_the_public_mirror(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "ubuntu.sources").write_text(UBUNTU)
    monkeypatch.delenv(mirror.VARIABLE, raising=False)
    monkeypatch.setattr(mirror, "SOURCES", (f"{tmp_path}/*.sources",))
    monkeypatch.setattr(mirror, "_offered", [])
    assert mirror.find_mirror() == mirror.PUBLIC
    without_registry = Mock(**{"containers.run.side_effect": APIError("the registry does not respond")})
    mirror.offer_sources(lambda: read_sources(without_registry))
    mirror.offer_sources(lambda: UBUNTU)
    assert mirror.find_mirror() == mirror.PUBLIC
    monkeypatch.setenv(mirror.VARIABLE, A)
    assert mirror.find_mirror().main == A
