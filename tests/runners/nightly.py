"""The groups of `make nightly`: tests on virtual machines of libvirt and Vagrant. `tests.runners.long_run` runs them."""

import sys

from k8sfromscratch.provisioning.paths import ROOT
from tests.runners.lab_steps import build_vagrant_group, run_pytest
from tests.runners.long_run import Parts, Search
from tests.runners.steps import Group

SLOW_FILES = {
    "fresh-host": ("tests/vm/test_vm_fresh_host.py", 24),
    "day-two": ("tests/vm/test_vm_day_two.py", 30),
    "arm64": ("tests/vm/test_vm_arm64.py", 52),
    "tiny": ("tests/vm/test_vm_tiny.py", 27),
    "shop": ("tests/vm/test_vm_shop.py", 15),
}
"""The file and the minutes of each group that is too long for every night. `make soak` runs them."""
ENGINES, NFS = "tests/vm/test_vm_engines.py", "tests/vm/test_vm_nfs.py"
"""`make soak` runs them."""


def plan(driver: str) -> Parts:
    vagrant = run_pytest("bare machines", 8, "tests/vm/test_vm_vagrant.py")
    small = run_pytest("a small cluster from the wheel", 12, "tests/vm/test_vm_small.py")
    own = run_pytest("a cluster on Debian 13 over SSH", 5, "tests/vm/test_vm_own_machines.py")
    pools = run_pytest("pools, sizes and a snapshot on two hosts", 17, "tests/vm/test_vm_pools.py")
    host = run_pytest("README's lab on an ordinary host", 25, "tests/vm/test_vm_ordinary_host.py")
    fence = run_pytest("a fence with a real agent", 20, "tests/vm/test_vm_fence.py")
    elsewhere = [
        *fence.paths,
        *host.paths,
        *vagrant.paths,
        *small.paths,
        *own.paths,
        *pools.paths,
        *(file for file, _ in SLOW_FILES.values()),
    ]
    others = run_pytest("roles and images", 14, "tests/vm", ignored=[*elsewhere, ENGINES, NFS])
    groups = (
        Group("pools", (pools,), {"LAB_NAME": "kfsa", "LAB_MACHINE_CIDR": "10.85.0.0/24"}, needs_libvirt=True),
        build_vagrant_group(driver, ROOT),
        Group("machines", (others,), needs_libvirt=True),
        Group("own-machines", (own,), needs_libvirt=True),
        Group("fence", (fence,), {"LAB_NAME": "kfsf", "LAB_MACHINE_CIDR": "10.92.0.0/24"}, needs_libvirt=True),
        Group("ordinary-host", (host,)),
        Group("vagrant-small", (vagrant, small), needs_libvirt=True),
    )
    return {"all": groups}


if __name__ == "__main__":
    sys.exit(Search("nightly", plan, "all").main(sys.argv[1:]))
