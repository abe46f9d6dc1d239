"""Interface that each provider of machines implements.

Call `prepare` once, then `ensure` for each machine, in parallel. All calls can be repeated and do only what is missing.
A machine is *ready* when it responds to SSH at its address with the host key from `keys`.
"""

import math
import os
import shlex
import socket
import sys
import threading
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar

from k8sfromscratch.machine_tool.waiting import repeat
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import NotReady, ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.ip_families import select_versions
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.provisioning.providers import created, fixed_fields, keys
from k8sfromscratch.provisioning.providers.pools import MachineSpec, Role
from k8sfromscratch.provisioning.providers.private import protect_lab
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.shell import require_programs

MACHINES_PER_CORE = 2
"""A lab with more machines gets more time for each boot, because the first machines already start their pods."""
RESPONSE_S = 6
"""Time limit for SSH on a machine that has booted earlier. The provider's `timeout_factor` multiplies it."""
SSH_POLL_S = 0.05
LAB_STORAGE = "/mnt/volumes"
"""The default of `shared_storage` in a lab of containers."""
CONTROL_PLANE_WEIGHT = 8
"""Processor weight of a master compared with a worker on a busy host. With equal weights, etcd and the apiserver would
be too slow to renew the leases of controllers, scheduler and nodes.

Virtual machines have equal weights: their leases last longer, and a starved emulated worker cannot stop its containers.
"""


@dataclass(frozen=True)
class Access:
    """SSH access to a machine. A user that is not root has sudo."""

    address: str
    key: Path
    known_hosts: Path
    user: str = "root"
    port: int = 22

    @property
    def known_name(self) -> str:
        """The machine's name in known_hosts."""
        return self.address if self.port == 22 else f"[{self.address}]:{self.port}"

    def argv(self, command: str) -> list[str]:
        """Returns the ssh command line that runs this shell command as root."""
        options = [
            f'-oUserKnownHostsFile="{self.known_hosts}"',  # without quotes, a space separates two files
            "-oStrictHostKeyChecking=yes",
            "-oBatchMode=yes",
            "-oLogLevel=ERROR",
            "-oIdentitiesOnly=yes",  # the server ends the login after six keys of the user's agent
            # paramiko deploys a lab with this exchange too. The default of OpenSSH 9.2 needs five times as long.
            "-oKexAlgorithms=^curve25519-sha256",
            "-oCiphers=^aes128-gcm@openssh.com",  # most processors compute it in hardware
            f"-i{self.key}",
        ]
        as_root = command if self.user == "root" else f"sudo sh -c {shlex.quote(command)}"
        return ["ssh", *options, f"-p{self.port}", f"{self.user}@{self.address}", as_root]

    def build_host_data(self) -> dict[str, Any]:
        """Returns the data with which pyinfra logs in."""
        return {
            "ssh_hostname": self.address,
            "ssh_port": self.port,
            "ssh_user": self.user,
            "ssh_key": str(self.key),
            "ssh_known_hosts_file": str(self.known_hosts),
        }


Part = tuple[str, Iterable[bytes]]
"""Name and content of a file in an exported snapshot."""


class MachineStore(ABC):
    """Keeps copies of stopped machines for `provisioning.providers.snapshots`. Each snapshot has its own `directory` with a unique name.

    All methods raise ProvisioningError. Several threads call `save` and `restore`, each for one machine.
    """

    @abstractmethod
    def get_architecture(self) -> str:
        """Returns the processor of the machines, as `uname -m` prints it."""

    @abstractmethod
    def save(self, machine: str, directory: Path) -> None:
        """Copies a stopped machine."""

    @abstractmethod
    def check(self, directory: Path) -> None:
        """Raises ProvisioningError if something is missing that `restore` needs."""

    @abstractmethod
    def restore(self, machine: str, directory: Path) -> None:
        """Creates a machine from its copy, and does not start it."""

    @abstractmethod
    def export_parts(self, directory: Path) -> Iterator[Part]:
        """Yields everything that another host needs to restore the machines."""

    @abstractmethod
    def import_part(self, directory: Path, name: str, chunks: Iterable[bytes]) -> None:
        """Stores a part. The parts arrive in the order of `export_parts`."""

    @abstractmethod
    def delete(self, directory: Path) -> None:
        """Deletes what the snapshot has outside its directory, also if it is incomplete."""


class MemoryStore(MachineStore):
    """Also copies paused machines with their memory. They continue at their next start, instead of booting."""

    @abstractmethod
    def is_suspended(self, machine: str) -> bool:
        """Returns whether the machine is paused, or has been saved by its hypervisor."""

    @abstractmethod
    def pause(self, machine: str) -> None:
        """Halts the processors of a running machine until `Provider.ensure`."""


class Provider(ABC):
    """Creates machines of one type. The defaults of the class attributes are those of virtual machines."""

    programs: ClassVar[Mapping[str, str]] = {}
    """The programs that this host needs, and the Debian package of each."""
    default_timeout_factor: ClassVar[int] = 6
    """Virtual machines may run without KVM and are then ten times slower."""
    shares_kernel: ClassVar[bool] = False
    """Whether the machines are containers."""

    def __init__(
        self, spec: ClusterSpec, state_directory: StateDirectory, variables: Mapping[str, str] = os.environ
    ) -> None:
        """`variables` is the environment of the programs that read the lab's configuration."""
        self.spec = spec
        self.state_directory = state_directory
        self.variables = variables
        self._preparing = threading.RLock()
        self._is_prepared = False

    @property
    def timeout_factor(self) -> int:
        return self.spec.timeout_factor or self.default_timeout_factor

    @property
    def node_monitor_grace_period_s(self) -> float:
        """The leases of slow machines get twice as much time."""
        return min(self.timeout_factor, 2) * self.spec.default_grace_period_s

    @property
    def directory(self) -> Path:
        """The directory to which the deployment writes the certificates and the administrator's kubeconfig."""
        return self.state_directory.path

    @property
    def kubeconfig(self) -> Path:
        return self.directory / "admin.kubeconfig"

    def build_host_data(self) -> dict[str, Any]:
        """Returns the data that the roles read for each machine."""
        return self.spec.build_host_data(
            self.spec.name,
            self.spec.machines[0].address,
            self.directory,
            timeout_factor=self.timeout_factor,
            node_monitor_grace_period_s=self.node_monitor_grace_period_s,
            shares_disk=self.shares_disk(),
        ) | {
            "is_lab": True,
            "published_api_ports": self.get_api_ports(),
            "host_addresses": self.list_host_addresses(),
            "lab_storage": LAB_STORAGE if self.has_shared_storage() else "",
        }

    def has_shared_storage(self) -> bool:
        """Returns whether all machines have, or will have, one file system at `LAB_STORAGE`."""
        return False

    def list_host_addresses(self) -> list[str]:
        """Returns the addresses at which pods reach this host, one of each IP family."""
        return select_versions(self.spec.ip_families, str(self.spec.gateway), str(self.spec.gateway_ipv6))

    def get_api_ports(self) -> dict[str, int]:
        """Returns the port of this host's loopback address that leads to each master's apiserver, if there are any."""
        return {}

    @classmethod
    def build_variables(cls, state_directory: StateDirectory) -> dict[str, str]:
        """Returns the environment variables that make other programs keep the lab's state in this directory."""
        return {}

    def has_state(self) -> bool:
        """Returns whether the state directory contains something that the provider has created."""
        return LabRecord.load(self.state_directory) != LabRecord()

    def list_hosts(self, role: Role) -> list[Any]:
        """Returns the hosts of a group of pyinfra's inventory, with the data for the roles. Has no side effects."""
        data = self.build_host_data()
        machines = [machine for machine in self.spec.machines if machine.role == role]
        return [(f"@lab/{machine.name}", data | self._build_resize_data(machine)) for machine in machines]

    def _build_resize_data(self, machine: MachineSpec) -> dict[str, Any]:
        """Returns the host data with which the deployment applies a new size, if the machine has another one."""
        if change := self.describe_resize(machine):
            command = [
                sys.executable,
                "-m",
                "k8sfromscratch.provisioning.providers.resize",
                self.spec.provider,
                machine.name,
            ]
            return {"machine_resize": change, "machine_resize_command": command}
        return {}

    def describe_resize(self, machine: MachineSpec) -> str:
        """Returns the sizes that the next start of the machine changes, or an empty string."""
        is_possible = self.spec.traits.is_resizable and machine.name in self.list_existing()
        return created.describe_resize(self.find_machine(machine.name), machine) if is_possible else ""

    def list_existing(self) -> list[str]:
        """Returns the keys of `names`. Providers whose machines are resizable only read files for it."""
        return list(self.names()) if self.state_directory.path.exists() else []

    def find_machine(self, name: str) -> MachineSpec:
        """Returns an existing machine as it is. The configuration may have another size, or lack it."""
        return created.load(self.directory, name) or self.spec.build_machine(name)

    def check_changes(self) -> None:
        """Raises SpecError if the existing lab cannot become the configured one."""
        fixed_fields.check(self.spec, self.state_directory)
        existing = {name: self.find_machine(name) for name in self.list_existing()}
        created.check(existing, self.spec.machines, self.spec.traits)

    def plan_ports(self) -> list[Change]:
        """Returns the changes of the published ports."""
        return []

    def list_warnings(self) -> list[str]:
        """Returns what the hosts lack for the configured machines. Changes nothing."""
        return []

    def prepare_deployment(self) -> None:
        """Does everything that must happen before pyinfra reads the inventory, if a machine does not run."""
        self.prepare()

    def recover(self) -> None:
        """Writes the record again from what exists on this host, so that `tear_down` finds it. The lab's directory was
        lost. Raises ProvisioningError if the objects belong to another lab of the same name.
        """
        raise ProvisioningError(
            f"the state of the lab {self.spec.name!r} is not in {self.state_directory.path}, and {self.spec.provider} machines cannot be"
            f" found without it: if there are any, remove those whose names begin with {self.spec.name}- by hand",
            code=Code.UNKNOWN_CLUSTER,
        )

    def get_architecture(self) -> str:
        """Returns Debian's name for the processor of the first master."""
        return self.spec.machines[0].architecture

    def shares_disk(self) -> bool:
        """Returns whether the machines use the disk of this host, which others can fill."""
        return False

    def leads_to_machines(self, device: str | None) -> bool:
        """Returns whether a route of this host to a device that the lab did not create may contain the machines."""
        return False

    def qualify(self, name: str) -> str:
        """Returns the name that a machine has on this host, as a container, a domain or a cgroup."""
        return f"{self.spec.name}-{name}"

    def access(self, machine: MachineSpec) -> Access:
        return Access(str(machine.address), self.state_directory.ssh_key, self.state_directory.known_hosts)

    def _ensure_keys(self) -> None:
        protect_lab(self.state_directory)
        keys.ensure(
            self.state_directory, {machine.name: self.access(machine).known_name for machine in self.spec.machines}
        )

    def _get_boot_marker(self, name: str) -> Path:
        return self.state_directory.known_hosts.with_name(f"booting_{name}")

    def _wait_for_ssh(self, machine: MachineSpec, boot_timeout_s: float, *, is_started: bool) -> None:
        """Raises NotReady if the machine ends, or does not respond in time.

        Only a machine that boots gets the whole time. A file marks it, because an interrupted command may have started it.
        """
        name = machine.name
        access = self.access(machine)
        booting = self._get_boot_marker(name)
        if is_started:
            booting.touch(0o600)
        is_booting = booting.exists()
        crowding = math.ceil(len(self.spec.machines) / (MACHINES_PER_CORE * (os.cpu_count() or 1)))
        timeout_s = boot_timeout_s * crowding if is_booting else RESPONSE_S * self.timeout_factor
        pause_s = SSH_POLL_S * (self.spec.timeout_factor or 1)  # a slow host needs its time for the boot
        for attempt in repeat(timeout_s, pause_s):
            if answers_ssh(access.address, access.port, self.timeout_factor):
                break
            if not self.is_running(name):
                raise NotReady(f"machine {name} ended while it was booting; {self._describe_console(name)}")
            if attempt.is_last:
                hung = f"it runs, so first end it with `kfs cluster stop --power-off {name}`"
                hint = self._describe_console(name) if is_booting else hung
                raise NotReady(
                    f"machine {name} did not respond to SSH at {access.known_name} within {timeout_s} s; {hint}"
                )
        booting.unlink(missing_ok=True)

    @abstractmethod
    def _describe_console(self, name: str) -> str:
        """Returns the end of a machine's console output, or how the user can read it."""

    def get_store(self) -> MachineStore:
        """Returns the store of snapshots. Raises SpecError if this provider has none."""
        raise SpecError(
            f"snapshots are not supported for {self.spec.provider} machines, only for containers and libvirt: use `kfs"
            " cluster backup` to save the cluster's objects",
            code=Code.WRONG_KIND_OF_CLUSTER,
        )

    def check_programs(self) -> None:
        """Raises MissingTool if this host lacks a program, or the user a privilege."""
        require_programs(self.programs)

    def check_host(self) -> None:  # noqa: B027
        """Raises ProvisioningError if the machines conflict with something on this host. Changes nothing."""

    def check_restore(self) -> None:
        """Raises ProvisioningError if a snapshot's machines cannot replace those of the lab. Changes nothing."""
        self.check_host()

    def prepare(self) -> None:
        """Creates what all machines share: keys, node image and network. Raises ProvisioningError before any change if this host
        does not support the configuration. The first thread does the work, and the others wait for it.
        """
        with self._preparing:
            if not self._is_prepared:
                fixed_fields.check(self.spec, self.state_directory)
                self.check_host()
                existing = {name: self.find_machine(name) for name in self.list_existing()}
                for machine in ({machine.name: machine for machine in self.spec.machines} | existing).values():
                    if machine.name not in existing or created.load(self.directory, machine.name) is None:
                        created.save(self.directory, machine)
                self._prepare()
                self._is_prepared = True

    @abstractmethod
    def _prepare(self) -> None:
        """Does the work of `prepare`, after its checks."""

    def launch(self, machine: MachineSpec) -> None:  # noqa: B027
        """May create and start a new machine, without waiting for it. `ensure` does the rest."""

    @abstractmethod
    def ensure(self, machine: MachineSpec) -> bool:
        """Creates the machine if necessary and waits until it is ready. Returns whether it had to be started.

        A virtual machine that was off gets the sizes of `machine`.
        """

    @abstractmethod
    def stop(self, machine: MachineSpec, *, power_off: bool = False) -> None:
        """Shuts the machine down. Its disk remains. It may be off already.

        With `power_off`, it falls silent at once, also if it is paused. Unless `shares_disk`, it loses unsynced data.
        """

    def start(self, machine: MachineSpec) -> None:
        """The user's `ensure`. `kfs cluster watch` waits for this boot."""
        if machine.name in self.list_existing() and not self.is_running(machine.name):
            self.state_directory.write_power_mark(machine.name, "started")
        self.ensure(machine)

    def stop_on_purpose(self, machine: MachineSpec) -> None:
        """The user's `stop`. `kfs cluster watch` leaves the machine off, also if its kubelet has announced no shutdown."""
        self.state_directory.write_power_mark(machine.name, "stopped")
        self.stop(machine)
        self.state_directory.write_power_mark(machine.name, "stopped")  # later than the last renewal of its lease

    def is_suspended(self, name: str) -> bool:
        """Returns whether the machine is paused or saved with the commands of its engine."""
        return False

    @abstractmethod
    def pause(self, machine: MachineSpec) -> None:
        """Halts the programs of a running machine until `resume`. It keeps its memory."""

    def resume(self, machine: MachineSpec) -> None:
        """Lets a paused machine continue with the present time. Leaves any other machine as it is."""
        if self.is_suspended(machine.name):
            self.ensure(machine)

    def name_cable(self, name: str) -> str | None:
        """Returns the machine's port on a bridge whose packets this process can filter, if it has one."""
        return None

    @abstractmethod
    def remove(self, name: str) -> None:
        """Stops the machine and deletes its disk. The machine need not be in the current configuration."""

    def path_on_machine(self, file: Path) -> str | None:
        """Returns the path at which the machines can already read this file of the control host, or None."""
        return None

    @abstractmethod
    def names(self) -> dict[str, bool]:
        """Returns the existing machines and whether each is running."""

    def is_running(self, name: str) -> bool:
        return self.names().get(name, False)

    @abstractmethod
    def tear_down(self) -> None:
        """Removes all machines and then what they share on this host."""

    def forget_unreachable(self) -> None:  # noqa: B027
        """Lets `remove` and `tear_down` give up the machines of hosts that do not respond."""


def answers_ssh(address: str, port: int = 22, timeout_factor: int = 1) -> bool:
    """A slow machine needs `timeout_factor`, because each further connection starts another process there."""
    try:
        with socket.create_connection((address, port), timeout=timeout_factor) as connection:
            connection.settimeout(5 * timeout_factor)
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False
