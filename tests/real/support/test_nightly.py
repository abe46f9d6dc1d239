"""The nightly run: a failed step ends its group but not the run, cleanup steps always run, and the report contains all
results.
"""

import re
import shutil
import subprocess
from collections.abc import Callable
from datetime import datetime
from pathlib import Path

import yaml

from k8sfromscratch.provisioning.paths import ROOT
from tests.runners.nightly import plan

UNITS = ROOT / "tools" / "nightly"


def test_the_timer_starts_the_run_every_night_with_enough_time(needs: Callable[..., None]) -> None:
    steps_s = sum(step.timeout_s for group in plan("qemu") for step in group.steps)
    service = (UNITS / "k8sfromscratch-nightly.service").read_text()
    assert "ExecStart=/usr/bin/make nightly\n" in service
    (hours,) = re.findall(r"^TimeoutStartSec=(\d+)h$", service, re.MULTILINE)
    assert steps_s < int(hours) * 3600
    workflow = yaml.safe_load((ROOT / ".github" / "workflows" / "nightly.yml").read_text())
    (job,) = workflow["jobs"].values()
    assert steps_s < job["timeout-minutes"] * 60
    assert [step["run"] for step in job["steps"] if "run" in step] == ["sudo make nightly"]
    # YAML reads `on` as true.
    (schedule,) = workflow[True]["schedule"]
    minute, hour, *days = schedule["cron"].split()
    assert minute.isdigit() and hour.isdigit() and days == ["*", "*", "*"]
    (when,) = re.findall("^OnCalendar=(.*)$", (UNITS / "k8sfromscratch-nightly.timer").read_text(), re.MULTILINE)
    needs("systemd-analyze")
    said = subprocess.run(
        ["systemd-analyze", "calendar", "--iterations=2", when], capture_output=True, text=True, check=True
    ).stdout
    first, second = (
        datetime.strptime(found, "%Y-%m-%d %H:%M")
        for found in re.findall(r"(\d{4}-\d\d-\d\d \d\d:\d\d):\d\d", said.partition("Next")[2])[:2]
    )
    assert (second - first).days == 1


def test_systemd_accepts_the_units(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("systemd-analyze")
    for file in UNITS.iterdir():
        shutil.copy(file, tmp_path)
    units = sorted(str(file) for file in tmp_path.iterdir())
    done = subprocess.run(
        ["systemd-analyze", "verify", "--recursive-errors=no", *units], capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")
