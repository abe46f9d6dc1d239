"""Hooks that the Vagrantfile runs when machines start and stop. They deploy the cluster, so that `vagrant up` is
sufficient.

    before up NAME    starting   marks the machine as not running
    after up NAME     started    marks it as running; deploys the cluster if all machines are running
    after destroy     gone       deletes its files, and with the last machine the certificates and the kubeconfig

Vagrant starts machines in parallel and has no hook that runs after the last one. Therefore each hook checks the other
machines under a lock, and the one that finds all running deploys. The file `up/NAME` contains the ID of the started
machine. Each machine must also respond to SSH, because the host may have been restarted in between. A run of Vagrant
(KFS_VAGRANT_RUN) deploys only once, regardless of the number of machines.
"""

import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from k8sfromscratch.lab.providers.base import answers_ssh
from k8sfromscratch.lab.providers.vagrant import machines as vagrant
from k8sfromscratch.lab.spec import ClusterSpec, Machine, load_spec
from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.errors import LabError, NotReady, describe_os_error
from k8sfromscratch.provisioning.paths import ROOT

DEPLOY = (sys.executable, "-m", "pyinfra", "inventories/vagrant.py", "deploy.py", "-y", "--fail-percent=0")


def mark_stopped(name: str) -> None:
    with _lock_directory() as directory:
        (directory / "up" / name).unlink(missing_ok=True)


def deploy_if_all_run(
    name: str, spec: ClusterSpec, responds: Callable[[str], bool] = answers_ssh, deploy: Sequence[str] = DEPLOY
) -> int:
    """Returns the exit code of the deployment, or 0 if no deployment was necessary."""
    with _lock_directory() as directory:
        (directory / "up" / name).write_text(vagrant.machine_id(os.environ, name))
        missing = [machine.name for machine in spec.machines if not _is_up(directory, machine, responds)]
        if missing:
            _print_now(f"{name} is running. Waiting for {', '.join(missing)} before the cluster is deployed")
            return 0
        run, last = os.environ.get("KFS_VAGRANT_RUN", ""), directory / "deployed-by"
        if run and last.exists() and last.read_text() == run:
            return 0
        last.unlink(missing_ok=True)
        _print_now(f"All {len(spec.machines)} machines are running: deploying the cluster")
        result = subprocess.run(deploy, cwd=ROOT, stdin=subprocess.DEVNULL, check=False)
        if result.returncode != 0:
            _print_now(
                "The deployment failed with the error above. To continue, run `vagrant up` or `pyinfra"
                " inventories/vagrant.py deploy.py`"
            )
            return result.returncode
        last.write_text(run)
    _print_now(
        f"The cluster is ready. Use it with: {kubectl.ensure()} --kubeconfig {directory / 'admin.kubeconfig'} get nodes"
    )
    return 0


def remove_machine_files(name: str) -> None:
    with _lock_directory() as directory:
        (directory / "up" / name).unlink(missing_ok=True)
        for file in directory.glob(f"known_hosts-{name}-*"):
            file.unlink()
        if not any((vagrant.dotfile(os.environ) / "machines").glob("*/*/id")):
            shutil.rmtree(directory)


def _is_up(directory: Path, machine: Machine, responds: Callable[[str], bool]) -> bool:
    stamp = directory / "up" / machine.name
    try:
        return (
            stamp.exists()
            and stamp.read_text() == vagrant.machine_id(os.environ, machine.name)
            and responds(str(machine.address))
        )
    except NotReady:
        return False  # removed without the hooks


@contextmanager
def _lock_directory() -> Iterator[Path]:
    """Yields the directory of the cluster. Only one process can use it at a time."""
    directory = vagrant.directory(os.environ)
    directory.parent.mkdir(parents=True, exist_ok=True)
    with (directory.parent / "cluster.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        (directory / "up").mkdir(parents=True, exist_ok=True)
        yield directory


def _print_now(text: str) -> None:
    print(text, flush=True)


def main(argv: Sequence[str]) -> int:
    try:
        match list(argv):
            case ["starting", name]:
                load_spec().machine(name)  # an invalid configuration is reported before Vagrant creates the machine
                mark_stopped(name)
                return 0
            case ["started", name]:
                return deploy_if_all_run(name, load_spec())
            case ["gone", name]:
                remove_machine_files(name)
                return 0
            case _:
                print(__doc__, file=sys.stderr)
                return 2
    except LabError as error:
        print(f"lab: {error}", file=sys.stderr)
        return 1
    except OSError as error:
        print(f"lab: {describe_os_error(error, vagrant.directory(os.environ))}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
