"""Finds the cluster that a subcommand works on, and defines what subcommands can do with it.

    -f FILE, or ./cluster.yaml ─┐
                                ├─► ManagedCluster: `labs.LabCluster` or `own.OwnCluster`
    --name NAME ─► its copy ────┘
                └► `processes.ProcessCluster`, for some subcommands

Each cluster has a home (`provisioning.cluster.home`). pyinfra gets the file and the home in environment variables.
"""

import argparse
import atexit
import json
import os
import signal
import sys
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any

from k8sfromscratch.cli.cluster.processes import ProcessCluster, find_process
from k8sfromscratch.provisioning.cluster.home import FILE_NAME as FILE_NAME
from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.errors import LabError, SpecError

if TYPE_CHECKING:
    from k8sfromscratch.provisioning.cluster.cluster_file import ClusterFile
    from k8sfromscratch.provisioning.plan import Change
    from k8sfromscratch.provisioning.runner.run import Outcome, Pyinfra

FAILED, INVALID, NOT_CONFIRMED, INTERRUPTED = 1, 2, 3, 130
"""Exit codes. argparse also uses 2, and shells use 130 for Ctrl-C."""
DEPLOY = "k8sfromscratch.deploy.cluster"


class ManagedCluster(ABC):
    """A cluster file, and the state of its cluster on this host. Methods raise LabError."""

    spec: Any
    """The validated file: a `ClusterSpec` or `OwnMachines`."""
    inventory: Path
    outcome: "Outcome"
    """The result of the last run of pyinfra."""

    def __init__(self, source: "ClusterFile", name: str) -> None:
        self.source, self.name = source, name
        self.home = ClusterHome.find(name)

    @property
    def context(self) -> str:
        """The name of the cluster in the user's kubeconfig."""
        return f"kfs-{self.name}"

    @property
    def file(self) -> Path:
        return self.source.path.absolute()

    @abstractmethod
    def build_variables(self) -> dict[str, str]:
        """Returns the environment in which pyinfra's inventory finds this cluster."""

    @property
    @abstractmethod
    def directory(self) -> Path:
        """The directory that contains `pki` and `admin.kubeconfig`."""

    @property
    def kubeconfig(self) -> Path:
        return self.directory / "admin.kubeconfig"

    @abstractmethod
    def build_host_data(self) -> dict[str, Any]:
        """Returns the data that the roles read for each machine."""

    @property
    def api_url(self) -> str:
        """The server that the administrator's kubeconfig has, according to the file."""
        data = self.build_host_data()
        ports = list(data.get("published_api_ports", {}).values())
        return f"https://127.0.0.1:{ports[0]}" if ports else f"https://{data['api_address']}:6443"

    def require_kubeconfig(self) -> Path:
        """Returns the kubeconfig. Renews its certificate if it expires soon."""
        from k8sfromscratch.provisioning.keys import renew_kubeconfig

        if not self.kubeconfig.exists():
            raise LabError(f"the cluster {self.name} has no kubeconfig in {self.directory}: run `kfs cluster apply`")
        renew_kubeconfig(self.kubeconfig, self.directory / "pki")
        return self.kubeconfig

    @property
    @abstractmethod
    def machine_names(self) -> list[str]:
        """The names of the machines in the file, masters first."""

    @abstractmethod
    def build_ssh_command(self, machine: str, command: str) -> list[str]:
        """Returns the command line that runs a shell command on a machine, or a login shell if it is empty."""

    @abstractmethod
    def build_root_command(self, machine: str, command: str) -> list[str]:
        """Returns the command line that runs a shell command as root. It never asks a question."""

    @abstractmethod
    def destroy(self, *, skips_unreachable: bool = False) -> int:
        """Removes the cluster from the machines, and its keys from this host. Returns the exit code."""

    def build_pyinfra(self, *, limit: Sequence[str] = (), options: Sequence[str] = ()) -> "Pyinfra":
        """Returns pyinfra with this cluster's inventory. `limit` contains names of machines or groups, or patterns.

        It runs in the directory of the file. The progress goes to the standard error.
        """
        from rich.console import Console

        from k8sfromscratch.provisioning.runner.run import Pyinfra

        cwd = next(directory for directory in self.source.original.parents if directory.is_dir())
        console = Console(stderr=True, highlight=False, soft_wrap=True)
        options = [*options, f"--data=cluster_file={self.file}"]
        pyinfra = Pyinfra(self.inventory, cwd, self.home.logs, console, options, self.build_variables())
        return replace(pyinfra, options=[*options, *(f"--limit={each}" for each in self._match_hosts(limit))])

    def _match_hosts(self, patterns: Sequence[str]) -> list[str]:
        from fnmatch import filter as filter_names

        hosts = []
        for pattern in (part for each in patterns for part in each.split(",")):
            if pattern in ("masters", "workers"):
                hosts.append(pattern)
            elif names := filter_names(self.machine_names, pattern):
                hosts += [f"@*/{name}" for name in names]
            else:
                raise SpecError(
                    f"--limit: no machine matches {pattern!r}; the file has {', '.join(self.machine_names)}"
                )
        return hosts

    def apply(self, *, limit: Sequence[str] = (), shows_timings: bool = False, **data: Any) -> int:
        """Deploys the file with more host data, such as `prune=True`. Returns the exit code."""
        pyinfra = replace(self.build_pyinfra(limit=limit), shows_timings=shows_timings)
        self.check_host()
        if not (self.home.applied_file.exists() and self.kubeconfig.exists()):
            self.source.save(self.home.applied_file)
        self.outcome = self._deploy(pyinfra, data)
        # The copy keeps the machines that still wait for their removal, so that `destroy` finds them.
        if self.outcome.status == 0 and not limit and not self.outcome.removals:
            self.source.save(self.home.applied_file)
        return self._finish()

    def plan_machines(self, *, prunes: bool) -> "tuple[list[Change], bool]":
        """Returns the machines that `apply` would create, start or remove, and whether any other machine runs."""
        self.check_host()
        return [], True

    def run_deploy(self, function: str, /, *, host_data: Mapping[str, Any] | None = None, **arguments: Any) -> int:
        """Runs a deploy function on all machines. Arguments are JSON values or paths. Returns the exit code."""
        from k8sfromscratch.provisioning.runner.run import build_call

        self.outcome = self.build_pyinfra().run(build_call(function, arguments), host_data or {})
        return self._finish()

    def run_task(self, function: str, /, *, host_data: Mapping[str, Any] | None = None, **arguments: Any) -> int:
        """The same as `run_deploy`, but the function decides which machines it needs: others may be unreachable."""
        from k8sfromscratch.provisioning.runner.run import build_call

        pyinfra = replace(self.build_pyinfra(), tolerates_unreachable=True)
        self.outcome = pyinfra.run(build_call(function, arguments), host_data or {})
        return self._finish()

    def check_deployment(self) -> None:
        """Raises the LabError with which `apply` would end before it connects to a machine."""
        self.check_host()

    def require_machines(self) -> None:
        """Raises LabError if the cluster's machines do not exist. Connecting to those of a lab would create them."""
        self.check_host()

    @abstractmethod
    def check_host(self) -> None:
        """Raises MissingTool if this host lacks a program."""

    @abstractmethod
    def _deploy(self, pyinfra: "Pyinfra", data: Mapping[str, Any]) -> "Outcome": ...

    def _finish(self) -> int:
        from k8sfromscratch.cli.cluster.contexts import refresh_contexts

        refresh_contexts(self)
        return self.outcome.status

    def describe_outcome(self) -> dict[str, Any]:
        """Returns the last run for `--json`."""
        outcome = self.outcome
        return {
            "name": self.name,
            "succeeded": outcome.status == 0,
            "took_s": round(outcome.took_s, 1),
            "changes": [{"machine": e.host, "role": e.phase, "operation": e.operation} for e in outcome.changes],
            "applied": [asdict(change) for change in outcome.applied.changes],
            "failures": [
                {"machine": e.host, "role": e.phase, "operation": e.operation, "cause": e.cause, "remedy": e.remedy}
                for e in outcome.failures
            ],
            "notices": outcome.notices,
            "pending_removals": outcome.removals,
            "log": outcome.log and str(outcome.log),
        }


AnyCluster = ManagedCluster | ProcessCluster


def add_cluster_arguments(parser: argparse.ArgumentParser) -> None:
    group = parser.add_mutually_exclusive_group()
    file = group.add_argument("-f", "--file", type=Path, help=f"the cluster file (default: {FILE_NAME})")
    file.complete = {"bash": "_shtab_compgen_files", "zsh": "_files", "tcsh": "f"}  # type: ignore[attr-defined]
    group.add_argument("--name", type=parse_name, help="a cluster of `kfs cluster list`, instead of a file")


def parse_name(text: str) -> str:
    """Rejects an empty `--name`. It comes from a shell variable that is not set, and must not select the default."""
    if not text:
        raise argparse.ArgumentTypeError("the name is empty")
    return text


def add_node_arguments(parser: argparse.ArgumentParser) -> None:
    """Adds the arguments of a subcommand for some machines of a cluster."""
    add_cluster_arguments(parser)
    parser.add_argument("nodes", nargs="*", metavar="NODE", help="names of machines (default: all)")
    add_json(parser)


def add_limit(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--limit",
        action="append",
        default=[],
        metavar="NODE",
        help="change only these machines: names, patterns, masters or workers, separated by commas",
    )


def add_yes(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("-y", "--yes", action="store_true", help="answer all questions with yes")


def add_discard_volumes(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--discard-volumes",
        action="store_true",
        help="agree to lose the local volumes of nodes that leave; --yes and --prune do not include this",
    )


def add_bundle(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--bundle", type=Path, metavar="FILE", help="use a file of `kfs cluster bundle`, and download nothing"
    )


def read_bundle(arguments: argparse.Namespace, cluster: ManagedCluster) -> dict[str, Any]:
    """Returns the host data for `--bundle`. Raises SpecError."""
    if arguments.bundle is None:
        return {}
    if not cluster.source.lists_own_machines:
        raise SpecError("--bundle needs `provider: ssh`, because a lab downloads the system of its machines")
    if not arguments.bundle.is_file():
        raise SpecError(f"--bundle: {arguments.bundle} is not a file")
    return {"bundle": str(arguments.bundle.absolute())}


def add_json(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--json", action="store_true", help="print the result as JSON")


def print_json(value: Any) -> None:
    print(json.dumps(value, indent=2), flush=True)


def report(arguments: argparse.Namespace, message: str, status: int = 0, /, **details: Any) -> int:
    """Prints the details with `--json`, and otherwise the message if the command has succeeded. Returns `status`."""
    if arguments.json:
        print_json({"succeeded": status == 0, **details})
    elif status == 0:
        print(message)
    return status


def confirm(question: str, arguments: argparse.Namespace) -> bool:
    """Returns whether the user agrees, by `--yes` or on the terminal. Without both, it prints how to agree."""
    if getattr(arguments, "yes", False):
        return True
    if not sys.stdin.isatty():
        print(f"{question}\nThere is no terminal for the answer. To agree, add --yes.", file=sys.stderr)
        return False
    print(f"{question} [y/N] ", end="", file=sys.stderr, flush=True)
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def select_any(arguments: argparse.Namespace) -> AnyCluster:
    """Returns the cluster of `kfs up` with this name, or the cluster on machines as it exists."""
    return find_process(arguments.name) or select(arguments, as_applied=True)


def select_process(arguments: argparse.Namespace) -> ProcessCluster | None:
    """Returns the cluster of `kfs up` with this name, or None. Raises SpecError if the user has also named its nodes."""
    process = find_process(arguments.name)
    if process and arguments.nodes:
        raise SpecError(f"the cluster {process.name} is one process, so its nodes only run together: name no node")
    return process


def select(arguments: argparse.Namespace, *, as_applied: bool = False) -> ManagedCluster:
    """Returns the cluster of `-f` or `--name`. Raises SpecError if the file is missing or invalid.

    `as_applied` is for commands that only need the existing machines: see `sources.build_applied`.
    """
    from k8sfromscratch.cli.cluster import sources

    source = sources.read(arguments.file) if arguments.name is None else sources.find_by_name(arguments.name)
    name = sources.read_name(source)
    refuse_process(name)
    require_provisioner()
    if as_applied:
        source = sources.build_applied(source, name)
    else:
        sources.check_provider(source, name)
    if source.lists_own_machines:
        from k8sfromscratch.cli.cluster.own import OwnCluster

        return OwnCluster(source, name)
    from k8sfromscratch.cli.cluster.labs import LabCluster

    return LabCluster(source, name, as_applied=as_applied)


def refuse_process(name: str | None) -> None:
    """Raises SpecError if a cluster of `kfs up` has this name."""
    if find_process(name):
        raise SpecError(
            f"the cluster {name} is a process of `kfs up`, and has no machines: use list, stop, start, destroy, kubeconfig"
            f" or kubectl with --name {name}, or choose another name"
        )


def require_provisioner() -> None:
    """Raises ModuleNotFoundError without the extra `lab`."""
    if find_spec("pyinfra") is None:
        raise ModuleNotFoundError(name="pyinfra")


def drop_separator(words: list[str]) -> list[str]:
    """Returns the arguments for another program without a leading `--`."""
    return words[1:] if words[:1] == ["--"] else words


def run_in_foreground(command: Sequence[str], variables: Mapping[str, str]) -> int:
    """Replaces this process with a program, which then gets the terminal and all signals. Does not return."""
    atexit._run_exitfuncs()  # they delete temporary files
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execvpe(command[0], list(command), variables)
