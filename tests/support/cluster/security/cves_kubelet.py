"""Helpers that several tests share. Subject: security, cves kubelet."""

from collections.abc import Iterator
from pathlib import Path

import pytest

SECRET = "a file of the node"


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Path]:
    """A directory that no container may reach. The test fails if anything in it changes."""
    node = tmp_path / "node"
    (node / "etc").mkdir(parents=True)
    (node / "etc" / "passwd").write_text(SECRET)
    (node / "etc" / "0.log").write_text(SECRET)
    before = _describe(node)
    yield node
    assert _describe(node) == before


def _describe(directory: Path) -> list[tuple[object, ...]]:
    paths = sorted([directory, *directory.rglob("*")])
    found = [(path, path.stat()) for path in paths]
    return [(path, status.st_mode, status.st_uid, status.st_gid, status.st_mtime_ns) for path, status in found]
