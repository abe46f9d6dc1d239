"""Hooks that the Vagrantfile runs when machines start and stop. They run `kfs cluster apply`, so that `vagrant up`
is sufficient.

    before up, reload or resume       check      checks the host and the configuration, and builds the box
                                      starting   marks the machine as not running
    after them                        booted     grows its disks, and notes its sizes
    after them, and after provision   started    marks it as running; deploys the cluster if all machines are running
    after destroy                     gone       deletes its files, and with the last machine those of the cluster

Vagrant starts machines in parallel and has no hook that runs after the last one. Therefore each hook checks the other
machines under a lock, and the one that finds all running deploys. The file `up/NAME` contains the ID of the started
machine. Each machine must also respond to SSH, because the host may have been restarted in between. A run of Vagrant
(KFS_VAGRANT_RUN) deploys only once, regardless of the number of machines.
"""

import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.errors import NotReady, SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import created
from k8sfromscratch.provisioning.providers.base import answers_ssh
from k8sfromscratch.provisioning.providers.command import run_command
from k8sfromscratch.provisioning.providers.loader import find_lab_file
from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.vagrant import boxes, hypervisor
from k8sfromscratch.provisioning.providers.vagrant import machines as vagrant
from k8sfromscratch.provisioning.providers.vagrant.provider import AS_VAGRANT, VagrantProvider

NOT_CONFIRMED = 3
"""The exit code of `kfs cluster apply` if it has applied everything except removals."""


def _apply() -> int:
    """Runs `kfs cluster apply` on the lab's file, with the terminal for its questions. Returns its exit code."""
    command = [sys.executable, "-m", "k8sfromscratch.cli", "cluster", "apply", f"--file={find_lab_file()}"]
    return subprocess.run(command, env={**os.environ, **AS_VAGRANT}, check=False).returncode


def check(provider: VagrantProvider, hypervisor_name: str, vagrant_home: Path) -> None:
    """Raises ProvisioningError before Vagrant creates or changes anything. Builds the default box if a machine needs it."""
    provider.check_changes()
    if hypervisor_name == "libvirt":
        hypervisor.check_libvirt(provider.spec)
        hypervisor.check_own_box(provider.spec.box, vagrant_home)
        boxes.ensure_default(provider, vagrant_home)
    elif hypervisor_name == "virtualbox":
        boxes.require_named_box(provider)
        hypervisor.check_virtualbox(provider.spec)
    else:
        raise SpecError(f"Vagrant's provider {hypervisor_name} is not supported: use libvirt or virtualbox")
    for warning in provider.list_warnings():
        print(f"Warning: {warning}", file=sys.stderr)
    existing = provider.list_existing()
    for machine in provider.spec.machines:
        if machine.name not in existing:
            created.save(provider.directory, machine)


def apply_sizes(provider: VagrantProvider, name: str) -> None:
    wanted = provider.spec.machine(name)
    actual = wanted
    if vagrant.is_libvirt_machine(provider.variables, name):
        actual = hypervisor.grow_disks(provider.spec, wanted, vagrant.machine_id(provider.variables, name))
    created.save(provider.directory, actual)
    if sizes := created.describe_resize(actual, wanted):
        print(f"{name} needs a restart for {sizes}: `vagrant reload {name}`, or with a drain `kfs cluster apply`")


def mark_stopped(name: str) -> None:
    with _lock_directory() as directory:
        (directory / "up" / name).unlink(missing_ok=True)


def deploy_if_all_run(name: str, spec: ClusterSpec) -> int:
    """Returns the exit code of the deployment, or 0 if no deployment was necessary."""
    with _lock_directory() as directory:
        (directory / "up" / name).write_text(vagrant.machine_id(os.environ, name))
        missing = [machine.name for machine in spec.machines if not _is_up(directory, machine)]
        if missing:
            print(f"{name} is running. Waiting for {', '.join(missing)} before the cluster is deployed")
            return 0
        run = os.environ.get("KFS_VAGRANT_RUN", "")
        last = directory / "deployed-by"
        if run and last.exists() and last.read_text() == run:
            return 0
        last.unlink(missing_ok=True)
        print(f"All {len(spec.machines)} machines are running: deploying the cluster", flush=True)
        status = _apply()
        if status in (0, NOT_CONFIRMED):  # the hook of the next machine must not repeat the question
            last.write_text(run)
        return status


def remove_machine_files(name: str) -> None:
    with _lock_directory() as directory:
        (directory / "up" / name).unlink(missing_ok=True)
        for file in directory.glob(f"known_hosts-{name}-*"):
            file.unlink()
        if not any((vagrant.dotfile(os.environ) / "machines").glob("*/*/id")):
            StateDirectory(directory.absolute()).remove()


def _is_up(directory: Path, machine: MachineSpec) -> bool:
    stamp = directory / "up" / machine.name
    try:
        return (
            stamp.exists()
            and stamp.read_text() == vagrant.machine_id(os.environ, machine.name)
            and answers_ssh(str(machine.address), timeout_factor=VagrantProvider.default_timeout_factor)
        )
    except NotReady:
        return False  # removed without the hooks


@contextmanager
def _lock_directory() -> Iterator[Path]:
    """Yields the directory of the cluster. Only one process can use it at a time."""
    directory = vagrant.directory(os.environ)
    with cache_lock("cluster", directory.parent):
        (directory / "up").mkdir(parents=True, exist_ok=True)
        yield directory


def _run(argv: Sequence[str]) -> int:
    match list(argv):
        case ["check", hypervisor_name, vagrant_home]:
            check(VagrantProvider.load(), hypervisor_name, Path(vagrant_home))
        case ["booted", name]:
            apply_sizes(VagrantProvider.load(), name)
        case ["starting", name]:
            mark_stopped(name)
        case ["started", name]:
            return deploy_if_all_run(name, VagrantProvider.load().spec)
        case ["gone", name]:
            remove_machine_files(name)
        case _:
            print(__doc__, file=sys.stderr)
            return 2
    return 0


def main(argv: Sequence[str]) -> int:
    return run_command(lambda: _run(argv), vagrant.directory(os.environ))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
