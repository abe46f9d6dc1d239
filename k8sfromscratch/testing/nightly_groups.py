"""Lists the groups of the nightly run, with the programs, time limits and variables of each."""

import os
import sys
from collections.abc import Mapping
from pathlib import Path

from k8sfromscratch.lab import box
from k8sfromscratch.lab.spec import ROOT
from k8sfromscratch.testing.steps import Group, Step

DIRECTORY = ROOT / ".nightly"

VAGRANT_HOME = Path("/var/tmp/k8sfromscratch-nightly")
"""Outside of root's home, because libvirt runs QEMU as another user, which must read the box's kernel."""

MACHINE = "machine"
"""The mark of tests whose result depends on the machine's kernel, disk or network."""

EMULATED = f"{MACHINE} and not workers"
"""Selects the lab's tests on emulated machines. Python runs 13 times slower there, so that labs have only one worker."""

_KILLED = "tests/lab/test_lab_killed.py"
_PYTHON = sys.executable
_LAB = (_PYTHON, "-m", "k8sfromscratch.lab")
_BOX = (_PYTHON, "-m", "k8sfromscratch.lab.box")


def plan(driver: str) -> tuple[Group, ...]:
    """Returns all groups. `driver` is the driver of libvirt's domains: `kvm` if it works, otherwise `qemu`."""
    return (*_virtual_machines(driver), *_nspawn_labs(), *_SLOW_TESTS)


def _virtual_machines(driver: str) -> tuple[Group, ...]:
    # An emulated machine needs hours for all tests. Those without the mark have the same result on nspawn machines.
    is_fast = driver == "kvm"
    suite = _lab_tests(5400, "--timeout=2700", *(() if is_fast else (f"-m={EMULATED}",)))
    # Vagrant's machines have the same kernel and disk as those of libvirt, but another network.
    network = _pytest("the lab's network", 3600, "tests/lab/test_lab_network.py", "--timeout=1800", f"-m={EMULATED}")
    # QEMU emulates one processor more efficiently than two, and a busy master then leaves a core to the worker.
    size = {"LAB_WORKERS": "2"} if is_fast else {"LAB_WORKERS": "1", "LAB_CPUS": "1"}
    libvirt = {**_lab_variables("libvirt", "kfsn", "10.83.0.0/24", DIRECTORY / "lab"), **size}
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
    return (
        Group("machines", "Virtual machines", (_pytest("roles, libvirt, Vagrant", 5400, "tests/vm"),)),
        Group("libvirt", "A lab on libvirt", _in_lab(suite, DIRECTORY / "lab", up_s=2400), libvirt),
        Group(
            "vagrant",
            "A lab on Vagrant",
            (
                Step("make box", _BOX, 1200),
                Step("vagrant up", ("vagrant", "up", "--provider=libvirt"), 3600, deploys=True),
                suite if is_fast else network,
                Step("vagrant destroy", ("vagrant", "destroy", "-f"), 600, cleans_up=True),
                Step("remove the box", (*_BOX, "remove"), 300, cleans_up=True),
            ),
            vagrant,
        ),
    )


def _nspawn_labs() -> tuple[Group, ...]:
    masters, docker, newer = DIRECTORY / "masters", DIRECTORY / "docker", DIRECTORY / "containerd2"
    containers = _pytest(
        "the tests with containers",
        3600,
        "tests/runtime",
        "tests/components/kubelet",
        "tests/components/apiserver_streaming",
        "tests/kubectl/containers",
    )
    return (
        Group(
            "masters",
            "A lab of three masters",
            _in_lab(_lab_tests(3600), masters),
            {
                **_lab_variables("nspawn", "kfs3", "10.82.0.0/24", masters),
                "LAB_MASTERS": "3",
                "LAB_WORKERS": "2",
                "LAB_MONITORING": "1",
                "LAB_LOG_ENDPOINT": "http://10.82.0.1:3182/loki/api/v1/push",
                "KFS_POWER_OFFS": "3",
                "KFS_PRESSURE": "1",
            },
        ),
        Group(
            "docker",
            "Pods with Docker",
            (containers, *_in_lab(_lab_tests(3600), docker)),
            {
                **_lab_variables("nspawn", "kfsd", "10.81.0.0/24", docker),
                "LAB_RUNTIME": "docker",
                "KFS_RUNTIME": "docker",
            },
        ),
        Group(
            "native",
            "Pods without a container daemon",
            (containers, _pytest("kfs up --runtime native", 600, "tests/embedded/test_native_node.py")),
            {"KFS_RUNTIME": "native"},
        ),
        Group(
            "containerd2",
            "Pods with containerd 2",
            (Step("download", (str(ROOT / "tools" / "containerd-2"), str(newer)), 600), containers),
            {"PATH": f"{newer / 'bin'}{os.pathsep}{os.environ['PATH']}", "KFS_RUNTIME_FEATURES": "all"},
        ),
        _lab_with_families("dual", "A dual-stack lab", "ipv4,ipv6", "kfs46", "10.80.0.0/24"),
        _lab_with_families("ipv6", "An IPv6-only lab", "ipv6", "kfs6", "10.79.0.0/24"),
    )


def _lab_with_families(name: str, title: str, families: str, lab: str, cidr: str) -> Group:
    directory = DIRECTORY / name
    variables = {**_lab_variables("nspawn", lab, cidr, directory), "LAB_IP_FAMILIES": families}
    return Group(name, title, _in_lab(_lab_tests(3600), directory), variables)


def _lab_variables(provider: str, name: str, cidr: str, directory: Path) -> Mapping[str, str]:
    return {"LAB_PROVIDER": provider, "LAB_NAME": name, "LAB_MACHINE_CIDR": cidr, "KFS_LAB_DIR": str(directory)}


def _in_lab(tests: Step, directory: Path, up_s: float = 1200) -> tuple[Step, ...]:
    """Returns the steps that create a lab, run the tests, and remove it."""
    return (
        Step("make lab", (*_LAB, "up"), up_s, deploys=True, phases=directory / "logs" / "phases.json"),
        tests,
        Step("make lab-down", (*_LAB, "down"), 300, cleans_up=True),
    )


def _pytest(name: str, timeout_s: float, *words: str) -> Step:
    return Step(name, (_PYTHON, "-m", "pytest", "-v", *words), timeout_s, junit=True)


def _lab_tests(timeout_s: float, *words: str) -> Step:
    # The ignored test creates its own machines. It has a group of its own.
    return _pytest("the lab's tests", timeout_s, "tests/lab", f"--ignore={_KILLED}", *words)


_SLOW_TESTS = (
    Group(
        "killed",
        "The provisioner killed",
        (_pytest("20 seeds", 7200, _KILLED, "--timeout=7000"),),
        {"KFS_KILL_SEEDS": "20"},
    ),
    Group(
        "newcomers",
        "README and the tutorial on a new machine",
        (_pytest("first steps", 7200, "tests/newcomers", "--timeout=3600"),),
    ),
    Group(
        "simulation",
        "Simulation",
        (
            _pytest("10,000 seeds of Raft", 7200, "tests/sim/test_raft_seeds.py", "--timeout=7000"),
            _pytest("every planted bug", 3600, "tests/sim/test_raft_mutants.py"),
        ),
        {"KFS_SEEDS": "10000", "KFS_MUTANTS": "all"},
    ),
    Group(
        "differential",
        "etcd beside upstream's",
        (_pytest("10,000 histories", 7200, "tests/differential", "--timeout=7000"),),
        {"KFS_HISTORIES": "10000"},
    ),
    Group(
        "checker",
        "etcd's members under faults",
        (_pytest("3 rounds of 5 seeds", 7200, "tests/checker", "--timeout=7000"),),
        {"KFS_CHECKER_ROUNDS": "3", "KFS_CHECKER_SEEDS": "5"},
    ),
    Group(
        "kubectl",
        "kubectl 1.34 to 1.37",
        (_pytest("the tests of kubectl", 3600, "tests/kubectl"),),
        {"KFS_KUBECTL": "1.34,1.35,1.36,1.37"},
    ),
    Group(
        "clients",
        "Releases of Helm and the Python clients",
        (Step("7 releases", (_PYTHON, "-m", "k8sfromscratch.testing.client_releases"), 1800),),
    ),
    Group(
        "leader",
        "A leader that is paused",
        (
            _pytest(
                "20, 65 and 300 s",
                1800,
                "tests/components/controller_manager/test_paused_leader_process.py",
                "--timeout=900",
            ),
        ),
        {"KFS_PAUSES_S": "20,65,300"},
    ),
    Group(
        "fuzz",
        "Fuzzing",
        (
            _pytest("every operation and patch", 3600, "tests/fuzz"),
            _pytest(
                "odd values at every place",
                3600,
                "tests/components/apiserver/test_odd_objects.py",
                "--timeout=1800",
            ),
        ),
        {"KFS_FUZZ": "all", "KFS_ODD_VALUES": "all"},
    ),
)
