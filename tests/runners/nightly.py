"""Runs the end-to-end tests on virtual machines of libvirt and Vagrant (`make nightly`).

`tests.runners.long_run` runs the groups, continues an interrupted run and writes the report. `tests.runners.soak` has all other
long tests.
"""

import shutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.libvirt import box
from tests.runners import long_run
from tests.runners.lab_steps import SLOW_CLUSTERS, build_vm_sizes, run_pytest, run_vm_lab_tests
from tests.runners.steps import Group, Step
from tests.support.programs import libvirtd

DIRECTORY = ROOT / ".nightly"

VAGRANT_HOME = Path("/var/tmp/k8sfromscratch-nightly")
"""Outside of root's home, because libvirt runs QEMU as another user, which must read the box's kernel."""

MAX_JOBS = 2
"""Each emulated machine needs a core. With half of one, its idle load leaves almost nothing for a deployment.
So a cluster of two machines runs alone.
"""

_NFS = "tests/real/provisioner/lab/storage/test_lab_nfs.py"
"""It installs packages, for which emulated machines need over ten minutes. `make soak` runs it on libvirt."""
_OWN = "tests/vm/test_vm_own_machines.py"
_VAGRANT = "tests/vm/test_vm_vagrant.py"
_POOLS = "tests/vm/test_vm_pools.py"
_SMALL = "tests/vm/test_vm_small.py"
_BOX = (sys.executable, "-m", "k8sfromscratch.provisioning.providers.libvirt.box")


def plan(driver: str) -> tuple[Group, ...]:
    """Returns all groups. `driver` is the driver of libvirt's domains: `kvm` if it works, otherwise `qemu`."""
    vagrant = {
        **build_vm_sizes(driver),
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
    pools = {"LAB_NAME": "kfsa", "LAB_MACHINE_CIDR": "10.85.0.0/24"}
    elsewhere = [f"--ignore={file}" for file in (_OWN, _VAGRANT, _POOLS, _SMALL, *SLOW_CLUSTERS.values())]
    small = (run_pytest("bare machines", 2400, _VAGRANT), run_pytest("a small cluster from the wheel", 3600, _SMALL))
    return (
        Group("vagrant-small", "Single machines on Vagrant", small, vagrant),
        Group("machines", "Single machines", (run_pytest("roles and images", 3600, "tests/vm", *elsewhere),)),
        Group("own-machines", "A cluster on Debian 13 over SSH", (run_pytest("the guide", 2400, _OWN),)),
        Group(
            "pools",
            "Pools, sizes and a snapshot on two hosts",
            (run_pytest("from the wheel", 5400, _POOLS),),
            pools,
            runs_alone=True,
        ),
        Group(
            "vagrant",
            "A lab on Vagrant",
            (
                Step("make box", _BOX, 1200),
                Step("vagrant up", ("vagrant", "up", "--provider=libvirt"), 3600, deploys=True),
                run_vm_lab_tests(driver, f"--ignore={_NFS}"),
                Step("vagrant provision", ("vagrant", "provision"), 1200),
                Step("vagrant destroy", ("vagrant", "destroy", "-f"), 600, cleans_up=True),
                Step("remove the box", (*_BOX, "remove"), 300, cleans_up=True),
            ),
            vagrant,
            runs_alone=True,  # also because all users of Vagrant share one pool of libvirt
        ),
    )


@contextmanager
def _prepare(keys: Sequence[str]) -> Iterator[Sequence[Group]]:
    """Runs libvirt while the block runs, and yields the groups for the driver that works on this host."""
    if uses_vagrant := any(key.startswith("vagrant") for key in keys):
        VAGRANT_HOME.mkdir(mode=0o755, exist_ok=True)
    try:
        with libvirtd.running(DIRECTORY / "logs"):
            yield plan(libvirtd.driver())
    finally:
        if uses_vagrant:  # otherwise another run with other groups may use it
            shutil.rmtree(VAGRANT_HOME, ignore_errors=True)


def main(argv: Sequence[str]) -> int:
    keys = [group.key for group in plan("qemu")]
    return long_run.main(argv, "nightly", DIRECTORY, keys, _prepare, MAX_JOBS)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
