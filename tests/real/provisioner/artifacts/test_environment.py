"""The machines' Python environment, installed by pip."""

from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import environment
from k8sfromscratch.provisioning.artifacts.project import Project
from k8sfromscratch.provisioning.artifacts.wheelhouse import Wheelhouse
from tests.fast.provisioner.artifacts.test_environment import THIS, use_cache
from tests.fast.provisioner.artifacts.test_environment import cache as cache


def test_builds_in_two_directories_have_the_same_bytes(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    first = environment.ensure(Wheelhouse(THIS), code := Project({"p/a.py": b"x = 1\n"}))
    use_cache(cache / "elsewhere", cache / "index", monkeypatch)
    second = environment.ensure(Wheelhouse(THIS), code)
    assert [file.read_bytes() for file in first.archives] == [file.read_bytes() for file in second.archives]
