"""The kubelet frees its spare space only for pods that must end on a full disk."""

import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from k8sfromscratch.components.kubelet.pressure.spare_space import SPARE_BYTES, STEP_BYTES, adjust_spare_space


def test_the_file_shrinks_in_steps_and_returns_with_room(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    disk = SimpleNamespace(free=0)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: disk)
    for free_bytes, has_ending_pods, freed_steps in [
        (2**30, True, 0),
        (0, False, 0),
        (0, True, 1),
        (0, True, 2),
        (SPARE_BYTES, True, 2),
        (2**30, False, 0),
    ]:
        disk.free = free_bytes
        adjust_spare_space(tmp_path, has_ending_pods=has_ending_pods)
        assert (tmp_path / "spare-space").stat().st_size == SPARE_BYTES - freed_steps * STEP_BYTES
