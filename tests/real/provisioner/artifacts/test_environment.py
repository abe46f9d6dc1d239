"""The machines' Python environment, installed by pip."""

from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts.project import Project
from tests.support.provisioner.artifacts.environment import cache as cache
from tests.support.provisioner.artifacts.environment import ensure, use_cache


def test_builds_in_two_directories_have_the_same_bytes(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    first = ensure(code := Project({"p/a.py": b"x = 1\n"}))
    use_cache(cache / "elsewhere", cache / "index", monkeypatch)
    second = ensure(code)
    assert [file.read_bytes() for file in first.archives] == [file.read_bytes() for file in second.archives]
