"""A cluster of `kfs cluster` on the user's own machines, which it reaches by SSH."""

import os
import shlex
import shutil
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines, parse_machines
from k8sfromscratch.provisioning.connections.openssh import build_command, select_options
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import MACHINES_VARIABLE, StateDirectory
from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster
from k8sfromscratch.provisioning.shell import require_programs

RESET = "k8sfromscratch.tasks.reset"


class OwnCluster(ManagedCluster):
    spec: OwnMachines

    def __init__(self, source: ClusterFile, state_directory: StateDirectory) -> None:
        self.spec = parse_machines(source)
        variables = {**os.environ, MACHINES_VARIABLE: str(source.path.absolute())}
        super().__init__(source, self.spec.name, state_directory, variables)

    @property
    def directory(self) -> Path:
        return self.spec.find_directory()

    @property
    def machine_names(self) -> list[str]:
        return [machine.name for machine in (*self.spec.masters, *self.spec.workers)]

    def build_host_data(self) -> dict[str, Any]:
        return self.spec.cluster_data()

    def build_ssh_command(self, machine: str, command: str) -> list[str]:
        return [*self._build_login(machine, is_interactive=True), *([command] if command else [])]

    def build_root_command(self, machine: str, command: str) -> list[str]:
        as_root = '[ "$(id -u)" = 0 ] && exec sh -c "$0"; exec sudo -n sh -c "$0"'
        return [*self._build_login(machine, is_interactive=False), shlex.join(("sh", "-c", as_root, command))]

    def _build_login(self, machine: str, *, is_interactive: bool) -> list[str]:
        self.check_host()
        (listed,) = (entry for entry in (*self.spec.masters, *self.spec.workers) if entry.name == machine)
        ssh = self.spec.ssh_of(listed)
        destination = ssh.host or str(listed.address)
        options = select_options(ssh.user, ssh.port, ssh.key, ssh.known_hosts)
        words = build_command(destination, options, ssh.config, is_interactive=is_interactive)
        return [*words, "--", destination]

    def check_host(self) -> None:
        require_programs({"ssh": "openssh-client"})

    def destroy(self, *, skips_unreachable: bool = False) -> int:
        self.check_host()
        directory = self.directory
        pyinfra = self.build_pyinfra()
        options = [*pyinfra.options, *([] if skips_unreachable else ["--fail-percent=0"])]
        self.outcome = replace(pyinfra, options=options, tolerates_unreachable=skips_unreachable).run([RESET], {})
        # The keys stay unless each machine is clean or unreachable. A killed pyinfra reports neither.
        unreachable = self.outcome.unreachable
        if self.outcome.status != 0 and not (skips_unreachable and unreachable >= set(self.machine_names)):
            return self.outcome.status
        # The directory can be one of the user's, with other files.
        self.state_directory.applied_file.unlink(missing_ok=True)
        for folder in (directory / "pki", *([] if self.state_directory.is_lab else [self.state_directory.path])):
            with suppress(FileNotFoundError):
                shutil.rmtree(folder)
        for name in ("admin.kubeconfig", "pki.machines.json", "pki.host.json"):
            (directory / name).unlink(missing_ok=True)
        with suppress(OSError):
            directory.rmdir()
        return 0
