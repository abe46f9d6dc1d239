"""Which groups of a long run share the host."""

from collections.abc import Mapping
from concurrent.futures import wait
from pathlib import Path
from typing import Any

import pytest

from tests.runners import long_run
from tests.runners.steps import Group


def test_a_group_that_runs_alone_has_no_neighbor(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    together = []

    def end_all(running: Mapping[Any, Group], **_: object) -> object:
        together.append("".join(group.key for group in running.values()))
        return wait(running)

    monkeypatch.setattr(long_run, "wait", end_all)
    list(long_run._run_groups([Group(key, key, (), runs_alone=key.isupper()) for key in "aBcdeFG"], tmp_path, 2))
    assert together == ["a", "B", "cd", "e", "F", "G"]
