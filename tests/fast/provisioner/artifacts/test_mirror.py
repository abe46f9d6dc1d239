"""Debian's mirror in the files of apt."""

from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import mirror

A, B = "http://a.example/debian", "https://b.example/debian-security"
UBUNTU = "Types: deb\nURIs: http://a.example/ubuntu/\nSuites: noble noble-updates noble-security\n"
VENDOR = "deb [arch=amd64 signed-by=/key] https://vendor.example/debian/ trixie main\n"
SECURITY = f"Types: deb\nURIs: {B}\nSuites: trixie-security\n"


@pytest.mark.parametrize(
    ("text", "found"),
    [
        (f"deb {A}/ bookworm main # ours\ndeb-src http://c.example bookworm\ndeb {B} bookworm-security main", (A, B)),
        (f"deb {A} trixie main\ndeb http://b.example trixie-security main", (A, "http://b.example")),
        (f"{VENDOR}\nTypes: deb\n# old\nURIs: {A}\nSuites: trixie trixie-updates\n\n{SECURITY}", (A, B)),
        (f"{VENDOR}deb {A} trixie main\ndeb {A}-security trixie-security main", (A, f"{A}-security")),
        (f"{VENDOR}deb {A} trixie main\n\n{SECURITY}", None),
        (f"deb {A} trixie main\n\n{SECURITY}Enabled: no\n", None),
        (f"deb {A} sid main\n# deb {B} trixie-security main", None),
        (f"{VENDOR}\n{UBUNTU}", None),
        (f"deb http://kali.example/kali kali-rolling main\n{VENDOR}", None),
    ],
)
def test_sources(text: str, found: tuple[str, str] | None) -> None:
    assert mirror.parse_sources(text) == found


def test_the_order_of_the_mirrors(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "own.list").write_text(f"deb {A} trixie main\ndeb {B} trixie-security main")
    monkeypatch.delenv(mirror.VARIABLE, raising=False)
    monkeypatch.setattr(mirror, "SOURCES", (f"{tmp_path}/*.list",))
    monkeypatch.setattr(mirror, "_offered", [])
    mirror.offer_sources(lambda: UBUNTU)
    mirror.offer_sources(lambda: f"deb http://machine.example trixie main\n\n{SECURITY}")
    assert list(mirror.list_main_urls()) == [A, "http://machine.example", mirror.PUBLIC.main]
    mirror.offer_sources(lambda: pytest.fail("an earlier mirror may work"))
    assert next(mirror.list_security_urls()) == B
    monkeypatch.setenv(mirror.VARIABLE, "http://own.example/debian/")
    assert list(mirror.list_main_urls()) == ["http://own.example/debian"]
    assert next(mirror.list_security_urls()) == "http://own.example/debian-security"
