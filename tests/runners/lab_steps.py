"""Builds the steps that `make nightly` and `make soak` share: a lab's creation and removal, and runs of pytest."""

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.runners.steps import Step

KILLED = "tests/real/provisioner/lab/test_lab_killed.py"
SLOW_CLUSTERS = {
    key: f"tests/vm/test_vm_{key.replace('-', '_')}.py" for key in ("fresh-host", "arm64", "day-two", "tiny")
}
"""Each takes half an hour or more on emulated machines, which is too long for `make nightly`."""
EMULATED = "machine and not workers"
"""Selects the tests whose result depends on the machine's kernel, disk or network, and that need only one worker. An
emulated machine would need hours for the others, which have the same result on nspawn machines.
"""
_LAB = (sys.executable, "-m", "k8sfromscratch.provisioning.providers")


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
    return run_pytest("the lab's tests", timeout_s, "tests/real/provisioner/lab", f"--ignore={KILLED}", *words)


def run_vm_lab_tests(driver: str, *emulated_words: str) -> Step:
    """`driver` is that of libvirt's domains: `kvm` if it works, otherwise `qemu`."""
    return run_lab_tests(5400, "--timeout=2700", *(() if driver == "kvm" else (f"-m={EMULATED}", *emulated_words)))


def build_vm_sizes(driver: str) -> Mapping[str, str]:
    """QEMU emulates one processor more efficiently than two, and a busy master then leaves a core to the worker."""
    return {"LAB_WORKERS": "2"} if driver == "kvm" else {"LAB_WORKERS": "1", "LAB_CPUS": "1"}
