"""A cluster file and the state of its cluster on this host. Subclasses know how to reach the machines.

pyinfra gets the file and the state directory (`model.state_directory`) in environment variables.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from fnmatch import filter as filter_names
from pathlib import Path
from typing import Any

from rich.console import Console

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import IS_MANAGED, KEEPS_STOPPED, StateDirectory
from k8sfromscratch.provisioning.paths import PACKAGE
from k8sfromscratch.provisioning.plan import Change, Plan
from k8sfromscratch.provisioning.runner.contexts import refresh_contexts
from k8sfromscratch.provisioning.runner.run import Outcome, Pyinfra, build_call

DEPLOY = "k8sfromscratch.deploy.cluster"
INVENTORY = PACKAGE / "provisioning/providers/files/inventory.py"


class ManagedCluster(ABC):
    """Methods raise ProvisioningError."""

    spec: Any
    """The validated file: a `ClusterSpec` or `OwnMachines`."""
    outcome: Outcome
    """The result of the last run of pyinfra."""

    def __init__(
        self, source: ClusterFile, name: str, state_directory: StateDirectory, variables: Mapping[str, str]
    ) -> None:
        """`variables` is the environment in which pyinfra's inventory finds this cluster."""
        self.source = source
        self.name = name
        self.state_directory = state_directory
        self.variables = dict(variables)
        self.context = f"kfs-{name}"
        """The name of the cluster in the user's kubeconfig."""

    @property
    @abstractmethod
    def directory(self) -> Path:
        """The directory that contains `pki` and `admin.kubeconfig`."""

    @property
    def kubeconfig(self) -> Path:
        return self.directory / "admin.kubeconfig"

    @property
    def exists(self) -> bool:
        """Whether this host has keys or records of the cluster."""
        return self.state_directory.path.exists() or (self.directory / "pki").exists()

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
        from k8sfromscratch.provisioning.cluster.key_directory import renew_kubeconfig  # loads slowly

        if not self.kubeconfig.exists():
            raise ProvisioningError(
                f"the cluster {self.name} has no kubeconfig in {self.directory}: run `kfs cluster apply`",
                code=Code.NOT_DEPLOYED,
            )
        renew_kubeconfig(self.kubeconfig, self.directory / "pki")
        return self.kubeconfig

    @property
    @abstractmethod
    def machine_names(self) -> list[str]:
        """The names of the machines in the file, masters first."""

    def require_names(self, names: Iterable[str], known: Collection[str]) -> None:
        """Raises SpecError if the user has named a machine that is not among the `known` ones."""
        if unknown := [name for name in names if name not in known]:
            raise SpecError(
                f"the cluster {self.name} has no machine {unknown[0]!r}; it has {', '.join(known)}",
                code=Code.UNKNOWN_MACHINE,
            )

    @abstractmethod
    def build_ssh_command(self, machine: str, command: str) -> list[str]:
        """Returns the command line that runs a shell command on a machine, or a login shell if it is empty."""

    @abstractmethod
    def build_root_command(self, machine: str, command: str) -> list[str]:
        """Returns the command line that runs a shell command as root. It never asks a question."""

    @abstractmethod
    def destroy(self, *, skips_unreachable: bool = False) -> int:
        """Removes the cluster from the machines, and its keys from this host. Returns the exit code."""

    def build_pyinfra(self, *, limit: Sequence[str] = ()) -> Pyinfra:
        """Returns pyinfra with this cluster's inventory. `limit` contains names of machines or groups, or patterns.

        It runs in the directory of the file. The progress goes to the standard error.
        """
        cwd = next(directory for directory in self.source.original.parents if directory.is_dir())
        console = Console(stderr=True, highlight=False, soft_wrap=True)
        options = [f"--data=cluster_file={self.source.save_for_programs()}", f"--data={IS_MANAGED}=true"]
        options += [f"--limit={host}" for host in self._match_hosts(limit)]
        return Pyinfra(INVENTORY, cwd, self.state_directory.logs, console, options, self.variables)

    def _match_hosts(self, patterns: Sequence[str]) -> list[str]:
        hosts = []
        for pattern in [part for option in patterns for part in option.split(",")]:
            if pattern in ("masters", "workers"):
                hosts.append(pattern)
            elif names := filter_names(self.machine_names, pattern):
                hosts += [f"@*/{name}" for name in names]
            else:
                raise SpecError(
                    f"--limit: no machine matches {pattern!r}; the file has {', '.join(self.machine_names)}",
                    code=Code.UNKNOWN_MACHINE,
                )
        return hosts

    def apply(self, *, limit: Sequence[str] = (), shows_timings: bool = False, **data: Any) -> int:
        """Deploys the file with more host data, such as `prune=True`. Returns the exit code."""
        pyinfra = replace(self.build_pyinfra(limit=limit), shows_timings=shows_timings)
        pyinfra = replace(pyinfra, tolerates_unreachable=bool(data.get("skip_unreachable")))
        self.check_host()
        if not (self.state_directory.applied_file.exists() and self.kubeconfig.exists()):
            self._save_file()
        outcome = self._deploy(pyinfra, data)
        # The copy keeps the machines that still wait for their removal, so that `destroy` finds them.
        if outcome.status == 0 and not limit and not outcome.removals:
            self._save_file()
        return self._finish(outcome)

    def _save_file(self) -> None:
        self.source.save(self.state_directory.applied_file)

    def plan_machines(self, *, prunes: bool) -> tuple[list[Change], bool]:
        """Returns the machines that `apply` would create, start or remove, and whether any other machine runs."""
        self.check_host()
        return [], True

    def list_warnings(self) -> list[str]:
        """Returns what the hosts of a lab lack for its machines."""
        return []

    def run_deploy(self, function: str, /, **arguments: Any) -> int:
        """Runs a deploy function on all machines. Arguments are JSON values or paths. Returns the exit code."""
        return self._finish(self.build_pyinfra().run(build_call(function, arguments), {}))

    def run_task(self, function: str, /, *, host_data: Mapping[str, Any] | None = None, **arguments: Any) -> int:
        """The same as `run_deploy`, but the function decides which machines it needs: others may be unreachable."""
        pyinfra = replace(self.build_pyinfra(), tolerates_unreachable=True)
        return self._finish(pyinfra.run(build_call(function, arguments), host_data or {}))

    def plan_task(self, function: str, /, **arguments: Any) -> Plan:
        """Returns what `run_task` would change."""
        return self.build_pyinfra().plan(build_call(function, arguments), {"skip_unreachable": True})

    def run_on_running(self, function: str, /, **arguments: Any) -> int:
        """The same as `run_task`, but it neither starts nor creates a machine of a lab."""
        return self.run_task(function, host_data={KEEPS_STOPPED: True}, **arguments)

    def check_deployment(self) -> None:
        """Raises the ProvisioningError with which `apply` would end before it connects to a machine."""
        self.check_host()

    def require_machines(self, *names: str) -> None:
        """Raises ProvisioningError if the cluster's machines do not exist, or if the file lacks one of these names.

        Connecting to the machines of a lab would create them.
        """
        self.check_host()
        self.require_names(names, self.machine_names)

    @abstractmethod
    def check_host(self) -> None:
        """Raises MissingTool if this host lacks a program."""

    def _deploy(self, pyinfra: Pyinfra, data: Mapping[str, Any]) -> Outcome:
        return pyinfra.run([DEPLOY], data)

    def _finish(self, outcome: Outcome) -> int:
        self.outcome = outcome
        refresh_contexts(self)
        return outcome.status

    def describe_outcome(self) -> dict[str, Any]:
        """Returns the last run for `--json`."""
        outcome = self.outcome
        return {
            "name": self.name,
            "succeeded": outcome.status == 0,
            "took_s": round(outcome.took_s, 1),
            "changes": [
                {"machine": event.host, "role": event.phase, "operation": event.operation} for event in outcome.changes
            ],
            "applied": [asdict(change) for change in outcome.applied.changes],
            "failures": [
                {
                    "machine": event.host,
                    "role": event.phase,
                    "operation": event.operation,
                    "cause": event.cause,
                    "remedy": event.remedy,
                }
                for event in outcome.failures
            ],
            "notices": outcome.notices,
            "pending_removals": outcome.removals,
            "log": outcome.log and str(outcome.log),
        }
