"""Runs the end-to-end tests on virtual machines of libvirt and Vagrant (`make nightly`).

`tests.runners.long_run` runs the groups, continues an interrupted run and writes the report. `tests.runners.soak` has all other
long tests.
"""

import shutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from k8sfromscratch.lab.providers.libvirt import box
from k8sfromscratch.provisioning.paths import ROOT
from tests.runners import long_run
from tests.runners.lab_steps import PLAIN_CLUSTERS, build_lab_variables, run_in_lab, run_lab_tests, run_pytest
from tests.runners.steps import Group, Step
from tests.support.programs import libvirtd

DIRECTORY = ROOT / ".nightly"

VAGRANT_HOME = Path("/var/tmp/k8sfromscratch-nightly")
"""Outside of root's home, because libvirt runs QEMU as another user, which must read the box's kernel."""

MAX_JOBS = 2
"""An emulated master uses one core. The groups have their own names and addresses, so two can run at a time."""

MACHINE = "machine"
"""The mark of tests whose result depends on the machine's kernel, disk or network."""

EMULATED = f"{MACHINE} and not workers"
"""Selects the lab's tests on emulated machines. Python runs 13 times slower there, so that labs have only one worker."""

_OWN = "tests/e2e/vm/test_vm_own_machines.py"
_DAY_TWO = "tests/e2e/vm/test_vm_day_two.py"
_VAGRANT = "tests/e2e/vm/test_vm_vagrant.py"
_POOLS = "tests/e2e/vm/test_vm_pools.py"
_MEMORY = "tests/e2e/vm/test_vm_memory.py"
_BOX = (sys.executable, "-m", "k8sfromscratch.lab.providers.libvirt.box")


def plan(driver: str) -> tuple[Group, ...]:
    """Returns all groups. `driver` is the driver of libvirt's domains: `kvm` if it works, otherwise `qemu`."""
    # An emulated machine needs hours for all tests. Those without the mark have the same result on nspawn machines.
    is_fast = driver == "kvm"
    suite = run_lab_tests(5400, "--timeout=2700", *(() if is_fast else (f"-m={EMULATED}",)))
    # Vagrant's machines have the same kernel and disk as those of libvirt, but another network.
    network = run_pytest(
        "the lab's network", 3600, "tests/e2e/lab/network/test_lab_network.py", "--timeout=1800", f"-m={EMULATED}"
    )
    # QEMU emulates one processor more efficiently than two, and a busy master then leaves a core to the worker.
    size = {"LAB_WORKERS": "2"} if is_fast else {"LAB_WORKERS": "1", "LAB_CPUS": "1"}
    libvirt = {**build_lab_variables("libvirt", "kfsn", "10.83.0.0/24", DIRECTORY / "lab"), **size}
    vagrant = {
        **size,
        "LAB_PROVIDER": "vagrant",
        "LAB_NAME": "kfsm",
        "LAB_MACHINE_CIDR": "10.84.0.0/24",
        "LAB_MANAGEMENT_CIDR": "10.84.1.0/24",
        "LAB_BOX": box.name(),
        "LAB_DRIVER": driver,
        "VAGRANT_HOME": str(VAGRANT_HOME),
        "VAGRANT_DOTFILE_PATH": str(DIRECTORY / "vagrant"),
        "VAGRANT_CHECKPOINT_DISABLE": "1",
    }
    pools, memory = ({"LAB_NAME": f"kfsa{n}", "LAB_MACHINE_CIDR": f"10.85.{10 * n}.0/24"} for n in range(2))
    elsewhere = [f"--ignore={file}" for file in (_OWN, _DAY_TWO, _VAGRANT, _POOLS, _MEMORY, *PLAIN_CLUSTERS.values())]
    # The longest group is the first, so that both cores have work until the end.
    return (
        Group(
            "vagrant",
            "A lab on Vagrant",
            (
                # In this group, because all users of Vagrant share one pool of libvirt.
                run_pytest("bare machines", 2400, _VAGRANT),
                run_pytest("day two from the wheel", 5400, _DAY_TWO),
                Step("make box", _BOX, 1200),
                Step("vagrant up", ("vagrant", "up", "--provider=libvirt"), 3600, deploys=True),
                suite if is_fast else network,
                Step("vagrant provision", ("vagrant", "provision"), 1200),
                Step("vagrant destroy", ("vagrant", "destroy", "-f"), 600, cleans_up=True),
                Step("remove the box", (*_BOX, "remove"), 300, cleans_up=True),
            ),
            vagrant,
        ),
        Group(
            "pools", "Pools, sizes and a snapshot on two hosts", (run_pytest("from the wheel", 5400, _POOLS),), pools
        ),
        Group("libvirt", "A lab on libvirt", run_in_lab(suite, DIRECTORY / "lab", up_s=3600), libvirt),
        Group("machines", "Single machines", (run_pytest("roles and images", 3600, "tests/e2e/vm", *elsewhere),)),
        Group("memory", "A small machine", (run_pytest("a hungry pod", 2400, _MEMORY),), memory),
        Group("own-machines", "A cluster on Debian 13 over SSH", (run_pytest("the guide", 2400, _OWN),)),
    )


@contextmanager
def _prepare(keys: Sequence[str]) -> Iterator[Sequence[Group]]:
    """Runs libvirt while the block runs, and yields the groups for the driver that works on this host."""
    if "vagrant" in keys:
        VAGRANT_HOME.mkdir(mode=0o755, exist_ok=True)
    try:
        with libvirtd.running(DIRECTORY / "logs"):
            yield plan(libvirtd.driver())
    finally:
        if "vagrant" in keys:  # otherwise another run with other groups may use it
            shutil.rmtree(VAGRANT_HOME, ignore_errors=True)


def main(argv: Sequence[str]) -> int:
    keys = [group.key for group in plan("qemu")]
    return long_run.main(argv, "nightly", DIRECTORY, keys, _prepare, MAX_JOBS)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
