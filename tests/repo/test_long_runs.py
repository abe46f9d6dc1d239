"""The plans of the gate, `make nightly` and `make soak`: they have all tests of their tiers, and fit their jobs."""

import re
from collections.abc import Iterable, Sequence
from datetime import date, timedelta
from importlib.util import find_spec
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.provisioning.paths import ROOT
from tests.runners import gate, nightly, soak
from tests.runners.long_run import list_groups
from tests.runners.steps import GRACE_S, PYTHON, Group, Step

GATE = gate.plan(gate.CLONE)
NIGHTLY = list_groups(nightly.plan("qemu"))
SOAK = list_groups(soak.plan("qemu"))
INSTALLATION_S = 1800
"""A job also installs its tools, and cleans up after an earlier run."""


def list_steps(groups: Iterable[Group]) -> list[Step]:
    return [step for group in groups for step in group.steps]


def add_limits_s(groups: Iterable[Group]) -> float:
    return INSTALLATION_S + sum(step.limit_s + GRACE_S for step in list_steps(groups))


def read_workflow(name: str) -> dict:
    return yaml.safe_load((ROOT / ".github" / "workflows" / f"{name}.yml").read_text())


@pytest.mark.parametrize(("tier", "groups"), [("release", GATE), ("search", SOAK), ("vm", [*NIGHTLY, *SOAK])])
def test_each_test_of_a_tier_belongs_to_a_step(tier: str, groups: Sequence[Group]) -> None:
    files = [str(file.relative_to(ROOT)) for file in (ROOT / "tests" / tier).rglob("test_*.py")]
    assert files
    assert [file for file in files if not any(step.has_tests_of(file) for step in list_steps(groups))] == []


def test_the_files_modules_and_targets_of_the_steps_exist() -> None:
    targets = re.findall(r"^([a-z0-9-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE)
    for step in list_steps([*GATE, *NIGHTLY, *SOAK]):
        assert [path for path in (*step.paths, *step.ignored) if not (ROOT / path).exists()] == []
        files = [str(file.relative_to(ROOT)) for path in step.paths for file in list_test_files(ROOT / path)]
        assert not step.paths or any(map(step.has_tests_of, files)), f"{step.name} runs no test"
        match step.command:
            case (program, "-m", module, *_) if program == PYTHON:
                assert find_spec(module), module
            case ("make", target):
                assert target in targets
            case (program, *_) if "/" in program:
                assert (ROOT / program).exists()


def list_test_files(path: Path) -> list[Path]:
    return list(path.rglob("test_*.py")) if path.is_dir() else [path]


@pytest.mark.parametrize("driver", ["qemu", "kvm"])
@pytest.mark.parametrize("search", [nightly, soak], ids=["nightly", "soak"])
def test_each_part_fits_its_job_even_if_all_steps_hang(search, driver: str) -> None:
    name = search.__name__.rpartition(".")[2]
    workflow = read_workflow(name)
    job = workflow["jobs"][name]
    (schedule,) = workflow[True]["schedule"]  # YAML reads `on` as true
    assert schedule["cron"].endswith(" * * *")
    limits_s = {part: add_limits_s(groups) for part, groups in search.plan(driver).items()}
    assert {part: limit_s for part, limit_s in limits_s.items() if limit_s > job["timeout-minutes"] * 60} == {}


def test_the_nightly_run_fits_its_service() -> None:
    service = (ROOT / "scripts/nightly/k8sfromscratch-nightly.service").read_text()
    (hours,) = re.findall(r"^TimeoutStartSec=(\d+)h$", service, re.MULTILINE)
    assert add_limits_s(NIGHTLY) <= int(hours) * 3600


def test_the_soak_job_has_the_history_with_the_last_release() -> None:
    assert read_workflow("soak")["jobs"]["soak"]["steps"][0]["with"]["fetch-depth"] == 0


def test_successive_nights_run_all_parts() -> None:
    parts = soak.plan("qemu")
    nights = [date(2027, 12, 25) + timedelta(days) for days in range(len(parts))]
    assert {soak.choose_part(parts, night) for night in nights} == parts.keys()


def test_each_name_selects_one_part_group_or_step() -> None:
    for parts in (nightly.plan("qemu"), soak.plan("qemu"), {"gate": GATE}):
        groups = list_groups(parts)
        for names in ([*parts, *(group.name for group in groups)], *([s.name for s in g.steps] for g in groups)):
            assert len(names) == len(set(names)), names


def test_each_group_that_creates_machines_removes_them() -> None:
    removals = {"make lab": "make lab-down", "vagrant up": "vagrant destroy", "start Docker": "stop Docker"}
    for group in (*GATE, *NIGHTLY, *SOAK):
        cleanup = {step.name for step in group.steps if step.role == "clean up"}
        assert {removals[step.name] for step in group.steps if step.name in removals} <= cleanup, group.name
