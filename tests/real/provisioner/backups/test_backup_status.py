"""The result of a scheduled backup, from systemd to the diagnosis and the metrics."""

import time
from collections.abc import Callable

import pytest

from k8sfromscratch.components.backup.status import update
from k8sfromscratch.core.backup_status import BackupStatus


@pytest.mark.parametrize("zone", ["UTC", "JST-9"])
def test_a_killed_backup_keeps_the_last_success(
    needs: Callable[..., None], monkeypatch: pytest.MonkeyPatch, zone: str
) -> None:
    needs("systemd-analyze", "journalctl")
    monkeypatch.setenv("TZ", zone)
    before_s, status = time.time(), update(BackupStatus(succeeded_s=7), "hourly", "oom-kill")
    assert status.succeeded_s == 7 and "oom-kill" in status.error and before_s <= status.due_s <= time.time() + 3600
    assert update(status, "daily", "").error and not update(status, "daily", "success").error
