"""The gate (`make gate`): tests one commit in one run, and records the result that `make release` requires.

    clean commit ─► fresh clone ─► all groups, each once ─► .gate/COMMIT/{result, report.md, logs/}

The clone has none of the checkout's ignored files, and the steps get no variable that selects or changes tests.
An interrupted run has no result, and the next one starts from the beginning. A commit with a result does not run again.
"""

import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.provisioning.paths import ROOT
from scripts.release import clone_commit, find_last_release, locate_gate_result, read_clean_commit
from tests.runners.lab_steps import (
    CI_LAB_TESTS,
    LAB_DOWN,
    build_lab_variables,
    build_vagrant_group,
    run_in_lab,
    run_pytest,
)
from tests.runners.steps import Group, Runner, Step, format_table, has_passed

CLONE = Path("/var/tmp/k8sfromscratch-gate")
"""The same in each run, so that a run can remove the machines of a killed one."""
PROGRAMS = ("git", "make", "micromamba", "npm", "setpriv")
"""The steps install all others."""
DROPPED_PREFIXES = ("KFS_", "LAB_", "VAGRANT_", "PYTEST_", "HYPOTHESIS_", "MAKE")
DROPPED_NAMES = ("TEST_FLAGS", "MFLAGS", "PYTHONPATH", "PYTHONOPTIMIZE", "VIRTUAL_ENV", "KUBECONFIG")
KEPT_NAMES = ("KFS_DEBIAN_MIRROR",)


def plan(clone: Path) -> tuple[Group, ...]:
    """Returns the groups. Vagrant's machines are emulated on every host, so that each host runs the same tests.

    They depend most on the host's speed, so they run early, when a failure has cost little time.
    """
    applications = run_pytest("their tasks", 20, "tests/release/applications")
    three_masters = build_lab_variables("nspawn", "kfsap", "10.70.0.0/24", clone) | {"LAB_MASTERS": "3"}
    upgrade = run_pytest("from earlier releases", 20, "tests/release/upgrade")
    wheel = run_pytest("builds and installations", 6, "tests/release/install")
    in_parallel = ("--numprocesses=3",)
    console = run_pytest("in a browser", 2, "tests/release/console", options=(*in_parallel, "--dist=loadfile"))
    examples = run_pytest("their own tests", 2, "tests/release/examples", options=in_parallel)
    shop = run_pytest("its nightly tests, from the wheel", 5, "tests/release/shop")
    losses = run_pytest("a namespace and a machine", 5, "tests/release/user_data")
    return (
        Group("ci", (Step(".ci/run", (".ci/run",), 25), LAB_DOWN)),
        Group("tools", (Step("make long-test-tools", ("make", "long-test-tools"), 1),)),
        build_vagrant_group("qemu", clone, CI_LAB_TESTS),
        Group("console", (console,)),
        Group("examples", (examples,)),
        Group("shop", (shop,), {"LAB_NAME": "kfsh", "LAB_MACHINE_CIDR": "10.94.0.0/24"}),
        Group("wheel", (wheel,)),
        Group("upgrade", (upgrade,)),
        Group("restores", (losses,)),
        Group("applications", run_in_lab(applications), three_masters),
    )


def build_environment(variables: Mapping[str, str]) -> dict[str, str]:
    """Returns the variables of the steps. With KFS_REQUIRE, a test that lacks a program fails instead of being skipped."""
    kept = {
        name: value
        for name, value in variables.items()
        if name in KEPT_NAMES or not (name.startswith(DROPPED_PREFIXES) or name in DROPPED_NAMES)
    }
    return kept | {"KFS_REQUIRE": "all", "DEBIAN_FRONTEND": "noninteractive"}


def run_gate(root: Path, clone: Path, groups: Sequence[Group]) -> bool:
    """Returns whether the commit of the checkout `root` has passed. Exits if the gate cannot start."""
    commit = read_clean_commit(root)
    find_last_release(root)  # the upgrade would fail for its lack only after half an hour
    result = locate_gate_result(root, commit)
    report = result.with_name("report.md")
    if result.exists():
        print(f"This commit has {result.read_text().strip()} the gate, which tests a commit once. See {report}.")
        return result.read_text().strip() == "passed"
    with _lock(clone):
        runner = Runner(clone, result.with_name("logs"), build_environment(os.environ))
        runner.remove_leftovers(groups)
        _remove_clone(runner, groups)
        shutil.rmtree(result.parent, ignore_errors=True)
        clone_commit(root, commit, clone)
        outcomes = runner.run(groups)
        verdict = "passed" if has_passed(outcomes) else "failed"
        minutes = sum(outcome.seconds for outcome in outcomes) / 60
        title = f"The gate has {verdict} in {minutes:.0f} minutes"
        report.write_text(f"# {title}\n\nCommit {commit}\n\n{format_table(outcomes)}")
        result.write_text(f"{verdict}\n")
        print(f"\n{report.read_text()}\nThis report is in {report}.")
        if verdict == "passed":
            _remove_clone(runner, groups)
        else:
            print(f"The clone remains in {clone} until the next run.")
    return verdict == "passed"


@contextmanager
def _lock(clone: Path) -> Iterator[None]:
    with clone.with_suffix(".lock").open("w") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise SystemExit(f"another gate runs in {clone}: wait for its end") from None
        yield


def _remove_clone(runner: Runner, groups: Sequence[Group]) -> None:
    """Exits if machines may still use the clone, because it has the only record of them."""
    clone = runner.checkout
    if unclean := ", ".join(group.name for group in runner.list_unclean(groups)):
        raise SystemExit(f"the cleanup of {unclean} has failed: see {runner.logs}, complete it, and delete {clone}")
    if f" {clone}/" in Path("/proc/self/mounts").read_text():
        raise SystemExit(f"{clone} contains mounts: unmount them, and delete it")
    if clone.exists():
        subprocess.run(["rm", "-rf", "--one-file-system", clone], check=True)


def main() -> int:
    if os.geteuid() != 0:
        raise SystemExit("the gate needs root for its machines: run `sudo make gate`")
    if missing := [program for program in PROGRAMS if not shutil.which(program)]:
        raise SystemExit(f"the gate needs these programs in PATH: {', '.join(missing)}")
    raise_on_signals()
    try:
        return 0 if run_gate(ROOT, CLONE, plan(CLONE)) else 1
    except KeyboardInterrupt:
        print("Interrupted. The commit has no result, and the next run starts from the beginning.", file=sys.stderr)
        return 130


if __name__ == "__main__":
    sys.exit(main())
