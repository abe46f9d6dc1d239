"""A cluster whose machines a provider creates on this host. `kfs cluster` and `make lab` both use this code."""

import os
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

from rich.console import Console

from k8sfromscratch.provisioning.cluster.cluster_file import ClusterFile
from k8sfromscratch.provisioning.cluster.home import LAB_VARIABLE, MACHINES_VARIABLE, ClusterHome
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.managed.cluster import DEPLOY, ManagedCluster
from k8sfromscratch.provisioning.paths import IS_CHECKOUT, PACKAGE, ROOT
from k8sfromscratch.provisioning.plan import AFTER_CONFIRMATION, Change, describe_absent
from k8sfromscratch.provisioning.providers import created, node_image
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.pools import Machine
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import FILE_VARIABLE, ClusterSpec, parse_spec
from k8sfromscratch.provisioning.providers.table import load_provider_class, provider_for
from k8sfromscratch.provisioning.runner.run import Outcome, Pyinfra
from k8sfromscratch.provisioning.shell import require_programs


class LabCluster(ManagedCluster):
    spec: ClusterSpec
    inventory = PACKAGE / "provisioning/providers/files/inventory.py"
    deploy = DEPLOY

    def __init__(self, source: ClusterFile, provider: Provider) -> None:
        super().__init__(source, provider.spec.name, provider.home, provider.variables)
        self.spec, self.provider = provider.spec, provider

    @staticmethod
    def from_file(source: ClusterFile, name: str, *, as_applied: bool = False) -> "LabCluster":
        """Returns the lab of a cluster file. It ignores LAB_*, which configure the checkout's lab."""
        home = ClusterHome.find(name)
        spec = parse_spec(source, {}, LabRecord.load(home).made_with if as_applied else None)
        provider_class = load_provider_class(spec)
        variables = {key: value for key, value in os.environ.items() if not key.startswith(("LAB_", MACHINES_VARIABLE))}
        variables |= {FILE_VARIABLE: str(source.path.absolute()), LAB_VARIABLE: str(home.path)}
        return LabCluster(source, provider_class(spec, home, variables | provider_class.build_variables(home)))

    @property
    def directory(self) -> Path:
        return self.provider.directory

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
        existing = self.provider.names() if self.home.path.exists() else {}
        absent = [each for each in self.spec.machines if not existing.get(each.name)]
        changes = [self._describe_absent(each, exists=each.name in existing) for each in absent]
        detail = "with its disk, after a drain" + ("" if prunes else f"; {AFTER_CONFIRMATION}")
        changes += [Change(name, "delete", "machine", detail) for name in self.spec.surplus(existing)]
        return changes, len(absent) < len(self.spec.machines)

    def _describe_absent(self, machine: Machine, *, exists: bool) -> Change:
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

    def require_machines(self) -> None:
        self.check_host()
        find_machines(self, ())

    def _deploy(self, pyinfra: Pyinfra, data: Mapping[str, Any]) -> Outcome:
        try:
            self.provider.check_changes()
            with self.home.lock():
                return self._deploy_machines(pyinfra, data)
        finally:
            if not self.provider.has_state():
                self.home.applied_file.unlink(missing_ok=True)  # the user may still choose another provider

    def _deploy_machines(self, pyinfra: Pyinfra, data: Mapping[str, Any]) -> Outcome:
        """With `prune` in `data`, the deployment removes surplus machines from the cluster. They are then deleted."""
        spec, console, existing = self.spec, pyinfra.console, self.provider.names()
        console.print(
            f"Lab {spec.name!r}: {spec.masters} masters, {len(spec.machines) - spec.masters} workers,"
            f" {spec.provider} machines, {spec.runtime}"
        )
        for warning in self.list_warnings():
            console.print(f"Warning: {warning}", markup=False)
        if self.provider.needs_image_build():
            console.print("This run first builds the image of the machines, which takes some minutes.")
        surplus = spec.surplus(existing)
        is_running = all(existing.get(name) for name in self.machine_names)
        data = {**data, "deletes_machines": True} if surplus else data
        outcome = pyinfra.run([self.deploy], data, None if is_running else self._prepare)
        if outcome.status != 0 or pyinfra.has_limit:
            return outcome
        if not data.get("prune"):
            outcome.removals += [each for name in surplus if (each := f"machine {name}") not in outcome.removals]
            return outcome
        if data.get("skip_unreachable"):
            self.provider.forget_unreachable()
        for name in surplus:
            console.print(f"Deleting {name}: no longer in the configuration")
            self.provider.remove(name)
        return outcome

    def _prepare(self) -> None:
        """Builds what the machines need at their start. pyinfra's process would build one part after the other."""
        from k8sfromscratch.provisioning.artifacts import build  # loads slowly

        with ThreadPoolExecutor() as pool:
            built = pool.submit(build.ensure, node_image.PYTHONS[self.spec.debian], monitoring=self.spec.monitoring)
            pool.submit(self.provider.prepare_deployment).result()
            built.result()

    def destroy(self, *, skips_unreachable: bool = False) -> int:
        with self.home.lock():
            try:
                if skips_unreachable:
                    self.provider.forget_unreachable()
                if not self.provider.has_state():
                    self.provider.recover()
                self.provider.tear_down()
            except BaseException:
                if not self.provider.has_state() and [file.name for file in self.home.path.iterdir()] == ["up.lock"]:
                    self.home.remove()
                raise
            self.home.remove()
        return 0


class CheckoutLab(LabCluster):
    """The lab of `make lab`. LAB_* configure it, and it runs the checkout's `deploy.py`, which the user may have changed."""

    deploy = "deploy.py"

    def __init__(self, spec: ClusterSpec, home: ClusterHome) -> None:
        if commands := spec.traits.own_commands:
            raise SpecError(f"with the provider {spec.provider}, use {commands}")
        super().__init__(ClusterFile(home.applied_file), provider_for(spec, home))

    def build_pyinfra(self, *, limit: Sequence[str] = ()) -> Pyinfra:
        if not IS_CHECKOUT:
            raise ProvisioningError(
                "this command needs the project's checkout: use `kfs cluster init` and `kfs cluster apply`"
            )
        return Pyinfra(ROOT / self.provider.inventory, ROOT, self.home.logs, Console(highlight=False, soft_wrap=True))

    def _save_file(self) -> None:
        """No file has all settings of this lab. The deployment writes one (`provisioning.cluster.recording`)."""


def find_machines(cluster: ManagedCluster, names: Sequence[str]) -> tuple[Provider, list[Machine]]:
    """Returns the provider and its existing machines with these names, or all. Raises ProvisioningError for own machines."""
    if not isinstance(cluster, LabCluster):
        raise ProvisioningError(
            f"the cluster {cluster.name} runs on your own machines, which kfs cannot start or stop. Shut them down and"
            " start them as usual: the cluster starts with them"
        )
    existing = cluster.provider.list_existing()
    if not existing:
        raise ProvisioningError(f"the cluster {cluster.name} has no machines: `kfs cluster apply` creates them")
    if unknown := [name for name in names if name not in existing]:
        raise SpecError(f"the cluster {cluster.name} has no machine {unknown[0]!r}; it has {', '.join(existing)}")
    machines = map(cluster.provider.find_machine, {*(names or existing)})
    return cluster.provider, sorted(machines, key=lambda machine: machine.address)
