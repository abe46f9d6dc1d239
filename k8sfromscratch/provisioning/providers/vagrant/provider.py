"""Provider for machines that `vagrant up` has created. It uses Vagrant's commands to list, stop and start them.

The Vagrantfile creates the machines and deploys the cluster (`provisioning.providers.vagrant.hooks`). With this provider, code for the
lab's machines, such as the end-to-end tests, also works with Vagrant's machines.
"""

import os
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from k8sfromscratch.machine_tool.waiting import repeat
from k8sfromscratch.provisioning.errors import NotReady, SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.paths import IS_CHECKOUT, PACKAGE, ROOT
from k8sfromscratch.provisioning.providers import created
from k8sfromscratch.provisioning.providers.base import Access, Provider, answers_ssh
from k8sfromscratch.provisioning.providers.inventory import LabInventory, open_lab
from k8sfromscratch.provisioning.providers.libvirt.guests import list_shortages
from k8sfromscratch.provisioning.providers.libvirt.host import SYSTEM_URI
from k8sfromscratch.provisioning.providers.libvirt.storage import read_local_free_bytes
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.pools import MachineSpec, Role
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.vagrant import hypervisor
from k8sfromscratch.provisioning.providers.vagrant import machines as vagrant
from k8sfromscratch.provisioning.shell import run

COMMAND_TIMEOUT_S = 900
BOOT_TIMEOUT_S = 300
POLL_S = 0.5
AS_VAGRANT = {"LAB_PROVIDER": "vagrant"}
"""The Vagrantfile ignores the field `provider`."""


class VagrantProvider(Provider):
    programs = {"vagrant": "vagrant vagrant-libvirt"}

    def __init__(
        self, spec: ClusterSpec, state_directory: StateDirectory, variables: Mapping[str, str] = os.environ
    ) -> None:
        # vagrant-libvirt reads this variable. With another daemon, Vagrant would forget its machines.
        if (uri := variables.get("LIBVIRT_DEFAULT_URI")) and spec.libvirt_uri == SYSTEM_URI:
            spec = spec.model_copy(update={"libvirt_uri": uri})
        super().__init__(spec, state_directory, variables)

    @classmethod
    def load(cls) -> "VagrantProvider":
        """Returns the provider of the Vagrantfile."""
        return cls(load_spec(environ={**os.environ, **AS_VAGRANT}), StateDirectory.of_vagrant())

    @property
    def directory(self) -> Path:
        return vagrant.directory(self.variables)

    def has_state(self) -> bool:
        return vagrant.dotfile(self.variables).exists()

    def list_existing(self) -> list[str]:
        return sorted(file.parts[-3] for file in vagrant.dotfile(self.variables).glob("machines/*-[0-9]*/*/id"))

    def check_changes(self) -> None:
        """Vagrant's machines have no record with fixed fields."""
        existing = {name: self.find_machine(name) for name in self.list_existing()}
        created.check(existing, self.spec.machines, self.spec.traits)

    def list_warnings(self) -> list[str]:
        memory_mb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20
        free_bytes = read_local_free_bytes(Path(self.spec.libvirt_images))
        return list(list_shortages("this host", self.spec.machines, memory_mb, free_bytes))

    @classmethod
    def build_variables(cls, state_directory: StateDirectory) -> dict[str, str]:
        is_ours = state_directory.is_in_default_place
        return {
            "VAGRANT_CWD": str(PACKAGE if is_ours or not IS_CHECKOUT else ROOT),
            "VAGRANT_DOTFILE_PATH": str(state_directory.path / "vagrant" if is_ours else state_directory.path.parent),
            "KFS_PYTHON": sys.executable,
            "KFS_VAGRANT_HOOKS": "off",
        }

    def list_hosts(self, role: Role) -> list[Any]:
        """Returns the running machines. Raises NotReady if no machine runs."""
        if not (running := vagrant.list_running_machines(self.variables)):
            raise NotReady("Vagrant has no running machine: run `vagrant up` or `kfs cluster apply` first")
        return [
            self._build_host(machine)
            for machine in self.spec.machines
            if machine.role == role and machine.name in running
        ]

    def _build_host(self, machine: MachineSpec) -> tuple[str, dict[str, Any]]:
        data = {
            **self.build_host_data(),
            **self.access(machine).build_host_data(),
            "ssh_strict_host_key_checking": "accept-new",
            "node_name": machine.name,
            "node_address": str(machine.address),
            "_sudo": True,
        }
        if "KFS_VAGRANT_RUN" not in self.variables:  # a command of Vagrant keeps others from restarting its machines
            data |= self._build_resize_data(machine)
        # This connector detects machines that end during the deployment, and explains why a machine cannot be reached.
        return f"@own/{machine.name}", data

    def prepare_deployment(self) -> None:
        """Creates and starts the machines. Vagrant reports their addresses only afterwards."""
        self._start(timeout_s=COMMAND_TIMEOUT_S * len(self.spec.machines))

    def access(self, machine: MachineSpec) -> Access:
        if access := vagrant.list_running_machines(self.variables).get(machine.name):
            return access
        raise NotReady(f"machine {machine.name} does not run: `vagrant up {machine.name}`")

    def _prepare(self) -> None:
        raise SpecError(
            "use `vagrant up` to create and deploy the cluster, and `pyinfra inventories/vagrant.py deploy.py`"
            " to deploy it again"
        )

    def ensure(self, machine: MachineSpec) -> bool:
        if self.is_running(machine.name):
            return False
        self._start(machine.name)
        # `_wait_for_ssh` would ask Vagrant again and again, which locks the machines that other threads start.
        for _ in repeat(BOOT_TIMEOUT_S, POLL_S):
            if answers_ssh(str(machine.address), timeout_factor=self.timeout_factor):
                return True
        raise NotReady(
            f"machine {machine.name} did not respond to SSH at {machine.address} within {BOOT_TIMEOUT_S} s;"
            f" {self._describe_console(machine.name)}"
        )

    def _describe_console(self, name: str) -> str:
        return f"see `vagrant ssh {name}`"

    def stop(self, machine: MachineSpec, *, power_off: bool = False) -> None:
        if power_off and vagrant.is_libvirt_machine(self.variables, machine.name):
            # vagrant-libvirt's `halt --force` does the same as `halt`, and fails if the shutdown takes a minute.
            hypervisor.power_off(self.spec, vagrant.machine_id(self.variables, machine.name))
        else:
            self._run("halt", *(["--force"] if power_off else []), machine.name)

    def pause(self, machine: MachineSpec) -> None:
        self._run("suspend", machine.name)

    def remove(self, name: str) -> None:
        self._run("destroy", "--force", name)

    def names(self) -> dict[str, bool]:
        return {
            name: state == "running"
            for name, state in vagrant.read_states(self.variables).items()
            if state != "not_created"
        }

    def is_suspended(self, name: str) -> bool:
        return vagrant.read_states(self.variables).get(name) in ("paused", "saved", "suspended")

    def tear_down(self) -> None:
        self._run("destroy", "--force")

    def _start(self, *names: str, timeout_s: float = COMMAND_TIMEOUT_S) -> None:
        """Starts these machines, or all. The hooks would also deploy the cluster."""
        run(
            ["vagrant", "up", *names], cwd=ROOT, timeout_s=timeout_s, env={**self.variables, "KFS_VAGRANT_HOOKS": "off"}
        )

    def _run(self, *words: str) -> None:
        run(["vagrant", *words], cwd=ROOT, timeout_s=COMMAND_TIMEOUT_S, env=self.variables)


def open_vagrant_lab() -> LabInventory:
    """Returns the inventory of the Vagrantfile's machines."""
    return open_lab({**os.environ, **AS_VAGRANT})
