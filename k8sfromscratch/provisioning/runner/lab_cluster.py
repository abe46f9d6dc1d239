"""A cluster whose machines a provider creates on this host."""

import os
import sys
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import (
    LAB_VARIABLE,
    MACHINES_VARIABLE,
    NEW_MACHINES,
    StateDirectory,
)
from k8sfromscratch.provisioning.parallel import run_in_parallel
from k8sfromscratch.provisioning.plan import AFTER_CONFIRMATION, Change, describe_absent
from k8sfromscratch.provisioning.providers import created, loader
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.pool_sizes import keep_sizes
from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.provisioning.providers.spec import ClusterSpec, parse_spec
from k8sfromscratch.provisioning.providers.table import load_provider_class
from k8sfromscratch.provisioning.runner.managed_cluster import DEPLOY, ManagedCluster
from k8sfromscratch.provisioning.runner.run import Outcome, Pyinfra
from k8sfromscratch.provisioning.shell import require_programs


class LabCluster(ManagedCluster):
    spec: ClusterSpec

    def __init__(self, source: ClusterFile, provider: Provider) -> None:
        super().__init__(source, provider.spec.name, provider.state_directory, provider.variables)
        self.spec = provider.spec
        self.provider = provider

    @staticmethod
    def from_file(source: ClusterFile, state_directory: StateDirectory, *, as_applied: bool = False) -> "LabCluster":
        """Returns the lab of a cluster file. Other programs get a file with its overrides, instead of LAB_*."""
        if as_applied:
            spec = loader.parse_existing_spec(source, state_directory)
        else:
            spec = parse_spec(source)
            source = loader.resolve_overrides(source, spec)
        provider_class = load_provider_class(spec)
        variables = {key: value for key, value in os.environ.items() if not key.startswith(("LAB_", MACHINES_VARIABLE))}
        variables[loader.FILE_VARIABLE] = str(source.save_for_programs())
        variables[LAB_VARIABLE] = str(state_directory.path)
        return LabCluster(
            source, provider_class(spec, state_directory, variables | provider_class.build_variables(state_directory))
        )

    @property
    def directory(self) -> Path:
        return self.provider.directory

    @property
    def exists(self) -> bool:
        return self.provider.has_state() or (self.directory / "pki").exists()

    @property
    def machine_names(self) -> list[str]:
        return [machine.name for machine in self.spec.machines]

    def build_host_data(self) -> dict[str, Any]:
        return self.provider.build_host_data()

    def build_ssh_command(self, machine: str, command: str) -> list[str]:
        program, *words = self.build_root_command(machine, command or "exec bash --login")
        return [program, *([] if command else ["-t"]), *words]

    def build_root_command(self, machine: str, command: str) -> list[str]:
        require_programs({"ssh": "openssh-client"})
        return self.provider.access(self.spec.machine(machine)).argv(command)

    def check_host(self) -> None:
        self.provider.check_programs()

    def plan_machines(self, *, prunes: bool) -> tuple[list[Change], bool]:
        self.check_deployment()
        existing = self.provider.names() if self.state_directory.path.exists() else {}
        absent = [machine for machine in self.spec.machines if not existing.get(machine.name)]
        changes = [self._describe_absent(machine, exists=machine.name in existing) for machine in absent]
        detail = "with its disk, after a drain" + ("" if prunes else f"; {AFTER_CONFIRMATION}")
        changes += [Change(name, "delete", "machine", detail) for name in self.spec.surplus(existing)]
        changes += self.provider.plan_ports()
        return changes, len(absent) < len(self.spec.machines)

    def _describe_absent(self, machine: MachineSpec, *, exists: bool) -> Change:
        change = describe_absent(machine.name, machine.role, exists=exists)
        if exists or not self.spec.traits.is_resizable:
            sizes = self.provider.describe_resize(machine)
        else:
            sizes = ", ".join(f"{field} {size}" for field, size in created.list_sizes(machine).items())
            sizes += f", at {machine.address}" + (f" on {machine.libvirt_uri}" if len(self.spec.hosts) > 1 else "")
        return replace(change, detail=f"{change.detail}; {sizes}") if sizes else change

    def list_warnings(self) -> list[str]:
        return self.provider.list_warnings()

    def check_deployment(self) -> None:
        self.check_host()
        self.provider.check_changes()

    def require_machines(self, *names: str) -> None:
        self.check_host()
        find_machines(self, ())
        self.require_names(names, self.machine_names)

    def _deploy(self, pyinfra: Pyinfra, data: Mapping[str, Any]) -> Outcome:
        try:
            self.provider.check_changes()
            with self.state_directory.lock():
                kept = keep_sizes(self.source, self.state_directory)
                if kept is not self.source and parse_spec(kept).machines != self.spec.machines:
                    raise ProvisioningError(
                        "`kfs cluster watch` has just resized a pool: run the command again", code=Code.COMMAND_RUNNING
                    )
                return self._deploy_machines(pyinfra, data)
        finally:
            if not self.provider.has_state():
                self.state_directory.applied_file.unlink(missing_ok=True)  # the user may still choose another provider

    def _save_file(self) -> None:
        super()._save_file()
        self.register()

    def register(self) -> None:
        """Lets `--name` find a lab whose state directory is in another place, such as `.lab`."""
        try:
            self.state_directory.register(self.name)
        except (ProvisioningError, OSError) as error:
            print(f"Warning: --name cannot select this lab, so use -f {self.source.path}: {error}", file=sys.stderr)

    def boot(self, names: Sequence[str]) -> list[MachineSpec]:
        """Creates and starts these machines of the file, or all, and deploys nothing. Returns the machines."""
        machines = [self.spec.machine(name) for name in dict.fromkeys(names or self.machine_names)]
        self.check_deployment()
        with self.state_directory.lock(is_shared=True):
            with ThreadPoolExecutor() as pool:
                list(pool.map(self.provider.start, machines))
            # This does not register the name, which the user's cluster on these machines may have too.
            with cache_lock("file", self.state_directory.path):
                if not self.state_directory.applied_file.exists():
                    self.source.save(self.state_directory.applied_file)
        return machines

    def _deploy_machines(self, pyinfra: Pyinfra, data: Mapping[str, Any]) -> Outcome:
        """With `prune` in `data`, the deployment removes surplus machines from the cluster. They are then deleted."""
        spec = self.spec
        console = pyinfra.console
        existing = self.provider.names()
        console.print(
            f"Lab {spec.name!r}: {spec.provider} machines with {spec.runtime};"
            f" masters: {spec.masters}, workers: {len(spec.machines) - spec.masters}"
        )
        for warning in self.list_warnings():
            console.print(f"Warning: {warning}", markup=False)
        surplus = spec.surplus(existing)
        is_running = all(existing.get(name) for name in self.machine_names)
        data = {**data, "deletes_machines": True} if surplus else data
        ports = self.provider.plan_ports()
        new = [] if pyinfra.has_limit else [machine for machine in spec.machines if machine.name not in existing]
        data = {**data, NEW_MACHINES: [machine.name for machine in new]}
        outcome = pyinfra.run([DEPLOY], data, None if is_running else partial(self._prepare, new))
        if outcome.status == 0:
            outcome.applied = replace(outcome.applied, changes=(*ports, *outcome.applied.changes))
        if outcome.status != 0 or pyinfra.has_limit:
            return outcome
        if not data.get("prune"):
            subjects = [f"machine {name}" for name in surplus]
            outcome.removals += [subject for subject in subjects if subject not in outcome.removals]
            return outcome
        if data.get("skip_unreachable"):
            self.provider.forget_unreachable()
        for name in surplus:
            console.print(f"Deleting {name}: no longer in the configuration")
            self.provider.remove(name)
        return outcome

    def _prepare(self, new: Sequence[MachineSpec]) -> None:
        """Builds what the machines need at their start, and lets the new ones boot while pyinfra loads.

        pyinfra's process would build one part after the other.
        """
        from k8sfromscratch.provisioning.artifacts import build  # loads slowly

        build_artifacts = partial(
            build.ensure,
            self.provider.get_architecture(),
            monitoring=self.spec.monitoring,
            alerts=bool(self.spec.alerts),
        )
        run_in_parallel(self.provider.prepare_deployment, build_artifacts)
        if new:
            run_in_parallel(*(partial(self.provider.launch, machine) for machine in new))

    def destroy(self, *, skips_unreachable: bool = False) -> int:
        with self.state_directory.lock():
            try:
                if skips_unreachable:
                    self.provider.forget_unreachable()
                if not self.provider.has_state():
                    self.provider.recover()
                self.provider.tear_down()
            except BaseException:
                if not self.provider.has_state() and [file.name for file in self.state_directory.path.iterdir()] == [
                    "up.lock"
                ]:
                    self.state_directory.remove()
                raise
            self.state_directory.remove()
        return 0


def require_lab(cluster: ManagedCluster) -> LabCluster:
    """Raises ProvisioningError for own machines."""
    if not isinstance(cluster, LabCluster):
        raise ProvisioningError(
            f"the cluster {cluster.name} runs on your own machines, which kfs cannot start or stop. Shut them down and"
            " start them as usual: the cluster starts with them",
            code=Code.WRONG_KIND_OF_CLUSTER,
        )
    return cluster


def find_machines(cluster: ManagedCluster, names: Sequence[str]) -> tuple[Provider, list[MachineSpec]]:
    """Returns the provider and its existing machines with these names, or all. Raises ProvisioningError for own machines."""
    provider = require_lab(cluster).provider
    existing = provider.list_existing()
    if not existing:
        raise ProvisioningError(
            f"the cluster {cluster.name} has no machines in {cluster.directory}: `kfs cluster apply` creates them. If the lab"
            " belongs to another user or home folder, run the command there",
            code=Code.NOT_DEPLOYED,
        )
    cluster.require_names(names, existing)
    machines = map(provider.find_machine, {*(names or existing)})
    return provider, sorted(machines, key=lambda machine: machine.address)
