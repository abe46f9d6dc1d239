"""Helpers that several tests share. Subject: artifacts, debian."""

import hashlib
import lzma
from pathlib import Path

import pysequoia
import pytest

from k8sfromscratch.provisioning.artifacts import debian
from k8sfromscratch.provisioning.artifacts import mirror as mirrors
from k8sfromscratch.provisioning.artifacts.tree import Tree, make_file, make_link

ASCENDING = (
    *("0.9", "1.0~~", "1.0~rc1", "1.0", "1.0-1~deb12u1", "1.0-1", "1.0-1+b1", "1.0-1+deb12u2", "1.0-1+deb12u10"),
    *("1.0-2", "1.0a", "1.0+ds-1", "1.0-beta-1", "1.0.0", "1.2", "1.10", "1:0.1"),
)


def make_deb(files: dict[str, bytes | str]) -> bytes:
    """Returns a package with these files. A text is the target of a link."""
    tree = Tree()
    for path, content in files.items():
        tree.add(path, make_link(content) if isinstance(content, str) else make_file(content, 0o755))
    members = {"debian-binary": b"2.0\n", "control.tar": b"odd", "data.tar.xz": lzma.compress(tree.pack())}
    return b"!<arch>\n" + b"".join(
        f"{name:<48}{len(content):<10}`\n".encode() + content + b"\n" * (len(content) % 2)
        for name, content in members.items()
    )


class Mirror:
    def __init__(self, directory: Path) -> None:
        self.directory, self.key = directory, pysequoia.Tsk.generate("Archive <archive@example.org>")

    def publish(self, suffix: str, packages: dict[str, dict[str, bytes | str]], fields: str = "") -> None:
        """`packages` contains the files of each package by the first lines of its paragraph."""
        root, index = self.directory / f"debian{suffix}", ""
        lists = root / f"dists/trixie{suffix}/main/binary-arm64"
        lists.mkdir(parents=True, exist_ok=True)
        for paragraph, files in packages.items():
            name, deb = f"{paragraph.split()[1]}.deb", make_deb(files)
            (root / name).write_bytes(deb)
            index += (
                f"{paragraph}\nArchitecture: arm64\nFilename: {name}\nSHA256: {hashlib.sha256(deb).hexdigest()}\n\n"
            )
        packed = lzma.compress(index.encode())
        (lists / "Packages.xz").write_bytes(packed)
        release = (
            f"Codename: trixie{suffix}\nDate: Sat, 02 Jan 2027 08:00:00 UTC\n{fields}SHA256:\n"
            f" {hashlib.sha256(packed).hexdigest()} {len(packed)} main/binary-arm64/Packages.xz\n"
        )
        signed = pysequoia.sign(self.key.signer(), release.encode(), mode=pysequoia.SignatureMode.CLEAR)
        (lists.parents[1] / "InRelease").write_bytes(signed)


@pytest.fixture
def mirror(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Mirror:
    made = Mirror(tmp_path)
    (tmp_path / "key.asc").write_text(str(made.key.extract_certificate()))
    monkeypatch.setattr(debian, "KEYS", tmp_path)
    monkeypatch.setattr(debian, "CACHE_DIR", tmp_path / "cache")
    monkeypatch.setenv("KFS_DEBIAN_MIRROR", (tmp_path / "debian").as_uri())
    monkeypatch.setattr(mirrors, "SOURCES", ())
    monkeypatch.setattr(mirrors, "_offered", [])
    public = mirrors.Mirror((tmp_path / "public").as_uri(), (tmp_path / "public-security").as_uri())
    monkeypatch.setattr(mirrors, "PUBLIC", public)
    made.publish(
        "",
        {
            "Package: tool\nVersion: 1\nDepends: libc (>= 1)": {
                "bin/tool": b"tool",
                "usr/bin/tool": "/bin/tool",
                "usr/share/doc/tool": b"",
                "usr/share/lua/A": b"upper",
                "usr/share/lua/a": b"lower",
            },
            "Package: libc\nVersion: 1": {"lib/libc.so": b"old"},
        },
    )
    made.publish("-security", {"Package: libc\nVersion: 1+deb12u1": {"lib/libc.so": b"fixed"}})
    return made
