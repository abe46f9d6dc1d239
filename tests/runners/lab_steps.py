"""Builds the steps that the gate, `make nightly` and `make soak` share: runs of pytest, and labs."""

from collections.abc import Sequence
from pathlib import Path

from tests.runners.steps import PYTHON, Group, Step

CI_LAB_TESTS = ("tests/real/provisioner/lab",)
LAB_TESTS = (*CI_LAB_TESTS, "tests/search/provisioner/lab")
KILLED = "tests/search/provisioner/lab/test_lab_killed.py"
"""It creates its own machines."""
EMULATED = "machine and not workers"
"""Selects the tests whose result depends on the machine's kernel, disk or network, and that need only one worker. An
emulated machine would need hours for the others, which have the same result on nspawn machines.
"""
LAB_DOWN = Step("make lab-down", ("make", "lab-down"), 1, "clean up")

_NFS = "tests/search/provisioner/lab/storage/test_lab_nfs.py"
"""It installs packages, for which emulated machines need over ten minutes. `make soak` runs it on libvirt."""


def run_pytest(
    name: str, minutes: float, *paths: str, ignored: Sequence[str] = (), options: Sequence[str] = ()
) -> Step:
    """A test without a limit of its own may use most of the step's limit."""
    command = (PYTHON, "-m", "pytest", "--verbose", "--durations=10", f"--timeout={minutes * 240:.0f}", *options)
    return Step(name, command, minutes, paths=paths, ignored=tuple(ignored))


def run_module(name: str, minutes: float, module: str, *words: str) -> Step:
    return Step(name, (PYTHON, "-m", module, *words), minutes)


def build_lab_variables(provider: str, name: str, cidr: str, checkout: Path) -> dict[str, str]:
    """Returns the variables of a lab that can exist beside the checkout's own one."""
    directory = checkout / ".cache" / "labs" / name
    return {"LAB_PROVIDER": provider, "LAB_NAME": name, "LAB_MACHINE_CIDR": cidr, "KFS_LAB_DIR": str(directory)}


def run_in_lab(*tests: Step, up_minutes: float = 3) -> tuple[Step, ...]:
    """Returns the steps that create a lab, run the tests, and remove it."""
    return (Step("make lab", ("make", "lab"), up_minutes, "prepare"), *tests, LAB_DOWN)


def run_lab_tests(
    minutes: float = 25, *, paths: Sequence[str] = LAB_TESTS, ignored: Sequence[str] = (), options: Sequence[str] = ()
) -> Step:
    return run_pytest("the lab's tests", minutes, *paths, ignored=(KILLED, *ignored), options=options)


def run_vm_lab_tests(
    driver: str, minutes: float, *, paths: Sequence[str] = LAB_TESTS, ignored_if_emulated: Sequence[str] = ()
) -> Step:
    """`driver` is that of libvirt's domains: `kvm` if it works, otherwise `qemu`. `minutes` applies to `qemu`."""
    if driver == "kvm":
        return run_lab_tests(20, paths=paths)
    return run_lab_tests(minutes, paths=paths, ignored=ignored_if_emulated, options=("-m", EMULATED))


def build_vm_variables(driver: str) -> dict[str, str]:
    """QEMU emulates one processor more efficiently than two, and a busy master then leaves a core to the worker."""
    sizes = {"LAB_WORKERS": "2"} if driver == "kvm" else {"LAB_WORKERS": "1", "LAB_CPUS": "1"}
    return {"LAB_DRIVER": driver, **sizes}


def build_vagrant_group(driver: str, checkout: Path, paths: Sequence[str] = LAB_TESTS) -> Group:
    """Returns the group that runs `vagrant up` with our box, and then the tests in `paths` on its cluster."""
    steps = (
        Step("vagrant up", ("vagrant", "up", "--provider=libvirt"), 9, "prepare"),
        run_vm_lab_tests(driver, 8, paths=paths, ignored_if_emulated=[_NFS]),
        Step("vagrant provision", ("vagrant", "provision"), 2),
        Step("vagrant destroy", ("vagrant", "destroy", "-f"), 1, "clean up"),
        Step("remove the box", (PYTHON, "-m", "k8sfromscratch.cli", "cluster", "box", "--remove"), 1, "clean up"),
    )
    variables = {
        **build_vm_variables(driver),
        "LAB_PROVIDER": "vagrant",
        "LAB_NAME": "kfsm",
        "LAB_MACHINE_CIDR": "10.84.0.0/24",
        "LAB_MANAGEMENT_CIDR": "10.84.1.0/24",
        "VAGRANT_HOME": str(checkout / ".cache" / "vagrant" / "home"),
        "VAGRANT_DOTFILE_PATH": str(checkout / ".cache" / "vagrant" / "state"),
        "VAGRANT_CHECKPOINT_DISABLE": "1",
    }
    return Group("vagrant", steps, variables, needs_libvirt=True)
