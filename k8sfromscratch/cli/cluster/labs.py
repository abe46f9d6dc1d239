"""A cluster of `kfs cluster` whose machines a provider creates on this host."""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from k8sfromscratch.cli.cluster.selection import DEPLOY, ManagedCluster
from k8sfromscratch.lab import fixed_fields, lifecycle
from k8sfromscratch.lab.providers.base import Provider
from k8sfromscratch.lab.record import LabRecord
from k8sfromscratch.lab.spec import FILE_VARIABLE, ClusterSpec, Machine, parse_spec
from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.cluster.cluster_file import ClusterFile
from k8sfromscratch.provisioning.cluster.home import LAB_VARIABLE
from k8sfromscratch.provisioning.errors import LabError, MissingTool, SpecError
from k8sfromscratch.provisioning.plan import AFTER_CONFIRMATION, Change, describe_absent
from k8sfromscratch.provisioning.runner.run import FILES, Outcome, Pyinfra
from k8sfromscratch.provisioning.shell import require_programs


class LabCluster(ManagedCluster):
    spec: ClusterSpec
    inventory = FILES / "lab.py"

    def __init__(self, source: ClusterFile, name: str, *, as_applied: bool = False) -> None:
        super().__init__(source, name)
        self.spec = parse_spec(source, {}, fixed_fields.load(LabRecord.load(self.home)) if as_applied else None)
        self.provider = self.spec.provider_class(self.spec, self.home, self.build_variables())

    def build_variables(self) -> dict[str, str]:
        """Leaves out LAB_*, which configure the checkout's lab."""
        kept = {name: value for name, value in os.environ.items() if not name.startswith("LAB_")}
        own = {FILE_VARIABLE: str(self.file), LAB_VARIABLE: str(self.home.path)}
        return kept | own | self.spec.provider_class.build_variables(self.home.path)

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
        if self.provider.needs_root and os.geteuid() != 0:
            raise MissingTool(
                f"{self.spec.provider} machines need root: run the command with sudo, or choose another provider in"
                f" {self.source.path}. Docker's machines and your own need none"
            )
        require_programs(self.provider.programs)

    def plan_machines(self, *, prunes: bool) -> tuple[list[Change], bool]:
        self.check_host()
        fixed_fields.check(self.spec, self.home)
        existing = self.provider.names() if self.home.path.exists() else {}
        absent = [each for each in self.spec.machines if not existing.get(each.name)]
        changes = [describe_absent(each.name, each.role, exists=each.name in existing) for each in absent]
        detail = "with its disk, after a drain" + ("" if prunes else f"; {AFTER_CONFIRMATION}")
        changes += [Change(name, "delete", "machine", detail) for name in self.spec.surplus(existing)]
        return changes, len(absent) < len(self.spec.machines)

    def check_deployment(self) -> None:
        self.check_host()
        fixed_fields.check(self.spec, self.home)
        kubectl.ensure()

    def require_machines(self) -> None:
        self.check_host()
        find_machines(self, ())

    def _deploy(self, pyinfra: Pyinfra, data: Mapping[str, Any]) -> Outcome:
        try:
            return lifecycle.up(self.provider, pyinfra, [DEPLOY], data)
        finally:
            if not self._exists():
                self.home.applied_file.unlink(missing_ok=True)  # the user may still choose another provider

    def _exists(self) -> bool:
        """Returns whether the state directory contains something that the provider has created."""
        return LabRecord.load(self.home) != LabRecord() or (
            self.directory != self.home.path and self.directory.parent.exists()
        )

    def destroy(self, *, skips_unreachable: bool = False) -> int:
        with self.home.lock():
            try:
                if not self._exists():
                    self.provider.recover()
                self.provider.tear_down()
            except BaseException:
                if not self._exists() and [file.name for file in self.home.path.iterdir()] == ["up.lock"]:
                    self.home.remove()
                raise
            self.home.remove()
        return 0


def find_machines(cluster: ManagedCluster, names: Sequence[str]) -> tuple[Provider, list[Machine]]:
    """Returns the provider and its existing machines with these names, or all. Raises LabError for own machines."""
    if not isinstance(cluster, LabCluster):
        raise LabError(
            f"the cluster {cluster.name} runs on your own machines, which kfs cannot start or stop. Shut them down and"
            " start them as usual: the cluster starts with them"
        )
    existing = cluster.provider.names() if cluster.home.path.exists() else {}
    if not existing:
        raise LabError(f"the cluster {cluster.name} has no machines: `kfs cluster apply` creates them")
    if unknown := [name for name in names if name not in existing]:
        raise SpecError(f"the cluster {cluster.name} has no machine {unknown[0]!r}; it has {', '.join(existing)}")
    return cluster.provider, [machine for machine in cluster.spec.machines if machine.name in (names or existing)]
