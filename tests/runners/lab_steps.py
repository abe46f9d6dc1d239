"""Builds the steps that `make nightly` and `make soak` share: a lab's creation and removal, and runs of pytest."""

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.runners.steps import Step

KILLED = "tests/e2e/lab/test_lab_killed.py"
SLOW_CLUSTERS = {key: f"tests/e2e/vm/test_vm_{key.replace('-', '_')}.py" for key in ("fresh-host", "arm64", "day-two")}
"""Each takes almost an hour on emulated machines, which is too long for `make nightly`."""
_LAB = (sys.executable, "-m", "k8sfromscratch.lab")


def build_lab_variables(provider: str, name: str, cidr: str, directory: Path) -> Mapping[str, str]:
    return {"LAB_PROVIDER": provider, "LAB_NAME": name, "LAB_MACHINE_CIDR": cidr, "KFS_LAB_DIR": str(directory)}


def run_in_lab(tests: Step, directory: Path, up_s: float = 1200, *, after: Sequence[Step] = ()) -> tuple[Step, ...]:
    """Returns the steps that create a lab, run the tests and the steps `after`, and remove it."""
    return (
        Step("make lab", (*_LAB, "up"), up_s, deploys=True, phases=directory / "logs" / "phases.json"),
        tests,
        *after,
        Step("make lab-down", (*_LAB, "down"), 300, cleans_up=True),
    )


def run_pytest(name: str, timeout_s: float, *words: str) -> Step:
    return Step(name, (sys.executable, "-m", "pytest", "-v", *words), timeout_s, junit=True)


def run_lab_tests(timeout_s: float, *words: str) -> Step:
    # The ignored test creates its own machines. It has a group of its own.
    return run_pytest("the lab's tests", timeout_s, "tests/e2e/lab", f"--ignore={KILLED}", *words)
