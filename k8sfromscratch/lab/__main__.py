"""Command line of the lab. `make lab` and `make lab-down` call it.

`up` builds the machines' image and the packages for the nodes, then runs `deployment`, which does the same as `pyinfra
inventories/lab.py deploy.py`. It shows one line for each host and phase. The complete output is in `.lab/logs`.
"""

import fcntl
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from rich.console import Console

from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.lab import fixed_fields
from k8sfromscratch.lab.deployment.events import THIS_HOST, Event
from k8sfromscratch.lab.deployment.progress import Progress
from k8sfromscratch.lab.providers.base import Provider
from k8sfromscratch.lab.providers.table import provider_for
from k8sfromscratch.lab.record import LAB_DIR, LabRecord
from k8sfromscratch.lab.removal import remove_workers
from k8sfromscratch.lab.spec import ClusterSpec, load_spec
from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.artifacts import build as artifacts
from k8sfromscratch.provisioning.errors import LabError, SpecError, describe_os_error
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.permissions import ensure_private_directory

LOGS_KEPT = 10
INTERRUPTED = 130
"""Exit code that shells use for a program that Ctrl-C ended."""

USAGE = """usage: python -m k8sfromscratch.lab COMMAND

Creates and removes a Kubernetes cluster on machines of this host.

  up            create the machines and deploy the cluster, or apply a changed configuration
  down          remove the cluster, its machines and everything else that the lab created
  status        list the machines with their state and address
  stop NAME     power a machine off at once
  start NAME    start a stopped machine
  kubectl       print the path of kubectl; download it if it is not installed
  kubectl 1.34  the same for a certain release
  helm          print the path of helm; download it if it is not installed

inventories/lab.yaml and the variables LAB_* configure the lab, for example LAB_WORKERS=3.
"""


def up(spec: ClusterSpec) -> int:
    fixed_fields.check(spec)
    provider = provider_for(spec)
    console = Console(highlight=False, soft_wrap=True)
    with _lock_lab():
        console.print(
            f"Lab {spec.name!r}: {spec.masters} masters, {spec.workers} workers, {spec.provider} machines,"
            f" {spec.runtime}"
        )
        if provider.needs_image_build():
            console.print("This run first builds the image of the machines, which takes some minutes.")
        surplus = spec.surplus(provider.names())
        with Progress(_create_log_path(), console) as progress:
            status = _provision(provider, progress)
            took_s = time.monotonic() - progress.began_s
        progress.timings.save(LAB_DIR / "logs" / "phases.json", took_s)
        progress.summary()
        if status != 0:
            console.print(f"The deployment failed. Run the command again to continue. Complete log: {progress.log}")
            return status
        if surplus:
            console.print(f"Draining and removing {', '.join(surplus)}: no longer in the configuration")
        remove_workers(provider, surplus)
    config = LAB_DIR / "admin.kubeconfig"
    console.print(
        f"The cluster is ready after {took_s:.1f} s. Use it with:\n\n    {kubectl.ensure()} --kubeconfig {config} get"
        " nodes\n"
    )
    return 0


def _provision(provider: Provider, progress: Progress) -> int:
    """Starts the provisioner, prepares this host while it loads, and then displays its events. Returns its exit
    code.
    """
    read_fd, write_fd = os.pipe()
    command = [sys.executable, "-m", "k8sfromscratch.lab.deployment.main", provider.inventory, str(write_fd)]
    with progress.log.open("ab") as log, os.fdopen(read_fd) as events:
        child = subprocess.Popen(
            command,
            cwd=ROOT,
            env={**os.environ, "PYINFRA_PROGRESS": "off", "PYTHONUNBUFFERED": "1"},
            stdin=subprocess.PIPE,
            stdout=log,
            stderr=subprocess.STDOUT,
            pass_fds=[write_fd],
        )
        os.close(write_fd)
        try:
            progress.handle(Event("begin", THIS_HOST, "Prepare"))
            _prepare(provider)
            progress.handle(Event("done", THIS_HOST, "Prepare"))
            assert child.stdin is not None
            try:
                child.stdin.write(b"go\n")
                child.stdin.close()
            except BrokenPipeError:
                pass  # the provisioner has already ended: its log contains the reason
            for line in events:
                progress.handle(Event.from_line(line))
            return child.wait()
        finally:
            if child.stdin is not None and not child.stdin.closed:
                child.stdin.close()  # ends a provisioner that is still waiting
            child.wait()


def _prepare(provider: Provider) -> None:
    build = partial(artifacts.ensure, monitoring=provider.spec.monitoring)
    steps: tuple[Callable[[], object], ...] = (provider.prepare, build, kubectl.ensure)
    with ThreadPoolExecutor() as pool:
        for step in [pool.submit(work) for work in steps]:
            step.result()


@contextmanager
def _lock_lab() -> Iterator[None]:
    """Ensures that only one process creates or removes the lab. The kernel releases the lock if the process ends for
    any reason.
    """
    LAB_DIR.mkdir(parents=True, exist_ok=True)
    with (LAB_DIR / "up.lock").open("w") as handle:
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise LabError(
                "another `make lab` or `make lab-down` is running for this lab: wait until it has ended"
            ) from None
        yield


def _create_log_path() -> Path:
    """Returns the file for this run's log. Deletes all but the last few logs."""
    directory = LAB_DIR / "logs"
    ensure_private_directory(directory)
    for old in sorted(directory.glob("up-*.log"))[: -LOGS_KEPT + 1]:
        old.unlink()
    return directory / f"up-{time.strftime('%Y%m%d-%H%M%S')}.log"


def down(spec: ClusterSpec) -> int:
    with _lock_lab():
        if LabRecord.load().provider == "" and LabRecord.load().network is None:
            shutil.rmtree(LAB_DIR, ignore_errors=True)  # left by a run that ended before it created anything
            _print_now("No lab exists.")
            return 0
        provider_for(spec).tear_down()
        shutil.rmtree(LAB_DIR)
    _print_now("The lab is removed: machines, bridge, firewall rules, cgroups, keys and certificates.")
    return 0


def status(spec: ClusterSpec) -> int:
    for name, running in provider_for(spec).names().items():
        address = next(
            (str(machine.address) for machine in spec.machines if machine.name == name), "not in the cluster spec"
        )
        print(f"{name}\t{'running' if running else 'stopped'}\t{address}")
    return 0


def _reject_external_machines(spec: ClusterSpec) -> ClusterSpec:
    if commands := spec.provider_class.own_commands:
        raise SpecError(f"with the provider {spec.provider}, use {commands}")
    return spec


def _print_now(text: str) -> None:
    print(text, flush=True)


def main(argv: Sequence[str]) -> int:
    try:
        match list(argv):
            case ["up"]:
                return up(_reject_external_machines(load_spec()))
            case ["down"]:
                return down(_reject_external_machines(fixed_fields.load_existing_spec()))
            case [("kubectl" | "helm") as program]:
                print(kubectl.ensure(program))
                return 0
            case ["kubectl", release]:
                print(kubectl.ensure_release(release))
                return 0
            case ["status"]:
                return status(fixed_fields.load_existing_spec())
            case ["stop", name]:
                spec = fixed_fields.load_existing_spec()
                provider_for(spec).stop(spec.machine(name), power_off=True)
                return 0
            case ["start", name]:
                spec = fixed_fields.load_existing_spec()
                provider_for(spec).ensure(spec.machine(name))
                return 0
            case ["-h" | "--help" | "help"]:
                print(USAGE, end="")
                return 0
            case _:
                print(USAGE, end="", file=sys.stderr)
                return 2
    except LabError as error:
        print(f"lab: {error}", file=sys.stderr)
        return 1
    except OSError as error:
        print(f"lab: {describe_os_error(error, LAB_DIR)}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("lab: interrupted. Run the command again to continue", file=sys.stderr)
        return INTERRUPTED


if __name__ == "__main__":
    raise_on_signals()
    sys.exit(main(sys.argv[1:]))
