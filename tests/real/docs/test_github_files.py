"""The workflows run only commands that exist."""

import re
import subprocess
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).resolve().parents[3]
WORKFLOWS = sorted((ROOT / ".github" / "workflows").glob("*.yml"))


@pytest.mark.parametrize("path", WORKFLOWS, ids=lambda path: path.name)
def test_make_targets_and_test_folders_exist(path: Path) -> None:
    targets = set(re.findall(r"^([a-z0-9-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    commands = [
        step["run"]
        for job in yaml.safe_load(path.read_text())["jobs"].values()
        for step in job["steps"]
        if "run" in step
    ]
    assert commands
    for command in commands:
        assert set(re.findall(r"\bmake ([a-z0-9-]+)", command)) <= targets, command
        assert all((ROOT / path).exists() for path in re.findall(r"\btests/[\w/.]+", command)), command


@pytest.mark.parametrize("path", WORKFLOWS, ids=lambda path: path.name)
def test_uploads_include_hidden_folders(path: Path) -> None:
    """Since release 4.4, the action skips them by default."""
    for job in yaml.safe_load(path.read_text())["jobs"].values():
        uploads = [step["with"] for step in job["steps"] if "upload-artifact" in step.get("uses", "")]
        assert all(each.get("include-hidden-files") for each in uploads if re.search(r"(?m)^\.\w", each["path"]))


def test_the_update_proposes_every_lock() -> None:
    locks = subprocess.check_output(["git", "ls-files", "*.lock"], cwd=ROOT, text=True).split()
    jobs = yaml.safe_load((ROOT / ".github/workflows/dependencies.yml").read_text())["jobs"]
    assert jobs["lock"]["steps"][-1]["with"]["path"].split() == locks
    assert any(" ".join(locks) in step.get("run", "") for step in jobs["propose"]["steps"])
