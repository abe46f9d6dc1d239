"""Debian's mirror in the files of apt."""

import pytest

from k8sfromscratch.provisioning.artifacts import mirror
from k8sfromscratch.provisioning.errors import LabError

A, B = "http://a.example/debian", "https://b.example/debian-security"


@pytest.mark.parametrize(
    ("text", "found"),
    [
        (f"deb {A}/ bookworm main\ndeb {B} bookworm-security main", (A, B)),
        (f"deb https://vendor.example/debian stable main\nURIs: {A}\n# {B}\nURIs: {A}-security", (A, f"{A}-security")),
        ("deb https://vendor.example/linux/debian stable main\ndeb http://a.example/ubuntu noble main", None),
    ],
)
def test_sources(text: str, found: tuple[str, str] | None) -> None:
    assert mirror.parse_sources(text) == found


def test_a_host_without_apt_uses_the_mirror_of_a_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(mirror.VARIABLE, raising=False)
    monkeypatch.setattr(mirror, "SOURCES", ())
    monkeypatch.setattr(mirror, "_offered", [])
    with pytest.raises(LabError, match="set KFS_DEBIAN_MIRROR"):
        mirror.find_mirror()
    mirror.offer_sources(lambda: "")
    mirror.offer_sources(lambda: f"deb {A} trixie main")
    mirror.offer_sources(lambda: pytest.fail("a mirror is known already"))
    assert mirror.find_mirror().main == A
