"""Reads and validates the file that lists the user's machines, and converts it to pyinfra hosts with all data that the
roles read.

    masters:
      - {name: master-1, address: 192.0.2.11}
    workers:
      - {name: worker-1, address: 192.0.2.21}
    ssh: {user: admin, key: ~/.ssh/id_ed25519}

The machines use `address` to reach each other. This host uses it, too, unless `ssh` contains another one. `ssh` at the
top level applies to all machines, and a machine's own `ssh` overrides it. An invalid value is reported with its
position in the file before any machine is changed.
"""

import os
from collections.abc import Iterator, Mapping
from ipaddress import IPv6Address
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import (
    AfterValidator,
    Field,
    ValidationInfo,
    WithJsonSchema,
    model_validator,
)

from k8sfromscratch.core.network.families import is_ip
from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.cluster.inventory import Group
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.decisions.collisions import Kind, Use
from k8sfromscratch.provisioning.model.ip_families import select_versions
from k8sfromscratch.provisioning.model.sections.addresses import Host, resolve_machine
from k8sfromscratch.provisioning.model.sections.containerd import join_patches
from k8sfromscratch.provisioning.model.sections.fence import Fence
from k8sfromscratch.provisioning.model.sections.flags import COMPONENTS
from k8sfromscratch.provisioning.model.sections.nodes import NodeSettings
from k8sfromscratch.provisioning.model.sections.section import STORED, OptionalPath, Section, is_stored
from k8sfromscratch.provisioning.model.settings import ClusterSettings, check_odd
from k8sfromscratch.provisioning.model.state_directory import MACHINES_VARIABLE

PASSWORD_VARIABLE = "KFS_SUDO_PASSWORD"
"""Read from the environment and not from the file, because it is a secret."""

Name = Annotated[str, Field(pattern=r"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$")]


class Ssh(Section):
    """SSH access to a machine. OpenSSH's configuration applies to all missing values: its agent, keys, ~/.ssh/config
    and ~/.ssh/known_hosts.
    """

    host: str = ""
    """Address for SSH, if it differs from the machine's address."""
    port: Annotated[int, Field(ge=1, le=65535)] | None = None
    user: str = ""
    """If OpenSSH's configuration names no user either, root logs in."""
    key: OptionalPath = ""
    known_hosts: OptionalPath = ""
    config: OptionalPath = ""
    """A file that replaces ~/.ssh/config, as with `ssh -F`."""
    sudo: bool | None = None
    """By default, sudo is used unless the user is root."""


def _check_ssh(values: dict[str, Any], info: ValidationInfo) -> dict[str, Any]:
    return Ssh.model_validate(values, context=info.context).model_dump(exclude_unset=True)


SshValues = Annotated[dict[str, Any], AfterValidator(_check_ssh), WithJsonSchema(Ssh.model_json_schema())]
"""Some fields of `Ssh`. Those of a machine override those of the cluster."""


class OwnMachine(NodeSettings):
    """A machine of the list. Its labels, taints and flags override those of all machines."""

    name: Name
    """Also the name of the node in the cluster."""
    address: Host
    """IPv4 address or DNS name at which the other machines and this host reach it."""
    address_ipv6: IPv6Address | None = None
    """Needed if the cluster has IPv6."""
    ssh: SshValues = Field(default_factory=dict)
    fence: Fence | None = None
    """How `kfs cluster watch` cuts its power."""

    def resolve(self) -> str:
        """Returns the IPv4 address. Raises SpecError if this host cannot resolve the name."""
        try:
            return resolve_machine(self.address)
        except ValueError as error:
            raise SpecError(f"address of {self.name}: {error}") from None


class OwnMachines(ClusterSettings):
    """The settings of every cluster, and the list of machines."""

    name: Name = Field("own", description="name of the cluster")
    provider: Literal["ssh"] = Field("ssh", description="the default if `masters` is a list")
    masters: list[OwnMachine] = Field(min_length=1, description="an odd number of machines")
    workers: list[OwnMachine] = Field(default_factory=list, description="the other machines")
    ssh: SshValues = Field(default_factory=dict, description="SSH access to all machines")
    node_monitor_grace_period_s: float | None = Field(
        None,
        gt=0,
        description="time without a heartbeat after which a node is not ready: 40, or 50 without `fast_failover`",
    )
    timeout_factor: float = Field(
        1.0,
        gt=0,
        description="factor for the time limits of health checks, for slow machines",
    )
    directory: OptionalPath = Field(
        "",
        description="directory for the kubeconfig, certificates and the CAs' private keys; by default in the state directory",
    )
    bundle: OptionalPath = Field(
        "", description="a file of `kfs cluster bundle`, from which all packages and images come"
    )

    @model_validator(mode="after")
    def _check_machines(self, info: ValidationInfo) -> "OwnMachines":
        check_odd(len(self.masters))
        machines = [*self.masters, *self.workers]
        for field in ("name", "address", "address_ipv6"):
            values = [getattr(machine, field) for machine in machines if getattr(machine, field) is not None]
            twice = sorted({str(value) for value in values if values.count(value) > 1})
            if twice:
                raise ValueError(f"{field} {', '.join(twice)} is used twice")
        if self.has_ipv6 and (without := [machine.name for machine in machines if machine.address_ipv6 is None]):
            raise ValueError(f"ip_families {self.ip_families} needs the address_ipv6 of {', '.join(without)}")
        if not is_stored(info):
            self.check_machines({machine.name: machine.address for machine in machines})
        return self

    def list_address_uses(self) -> Iterator[Use]:
        yield from super().list_address_uses()
        for machine in (*self.masters, *self.workers):
            if machine.address_ipv6:
                yield Use(Kind.HOST, f"the address_ipv6 of {machine.name}", str(machine.address_ipv6))
            if is_ip(host := self.ssh_of(machine).host):
                yield Use(Kind.TARGET, f"the ssh.host of {machine.name}", host)

    def ssh_of(self, machine: OwnMachine) -> Ssh:
        return Ssh.model_validate({**self.ssh, **machine.ssh}, context=STORED)

    def hosts(self, machines: list[OwnMachine], environ: Mapping[str, str] = os.environ) -> Group:
        """Returns pyinfra's hosts: name and data. The data contains everything that the roles read, so that no group
        data of another inventory applies.
        """
        shared = self.cluster_data()
        return [
            (f"@own/{machine.name}", self._ssh_data(machine, environ) | shared | self._node_data(machine))
            for machine in machines
        ]

    def list_hosts(self, role: Literal["master", "worker"]) -> Group:
        return self.hosts(self.masters if role == "master" else self.workers)

    def find_directory(self) -> Path:
        """Returns the directory of the keys and the kubeconfig."""
        return Path(self.directory) if self.directory else paths.CLUSTERS_DIR / self.name

    def cluster_data(self) -> dict[str, Any]:
        return self.build_host_data(
            self.name,
            self.masters[0].address,
            self.find_directory(),
            timeout_factor=self.timeout_factor,
            node_monitor_grace_period_s=self.node_monitor_grace_period_s,
        ) | {"bundle": self.bundle}

    def _node_data(self, machine: OwnMachine) -> dict[str, Any]:
        addresses = select_versions(self.ip_families, machine.resolve(), str(machine.address_ipv6))
        return {
            "node_name": machine.name,
            "node_address": machine.resolve(),
            "node_dns_name": "" if is_ip(machine.address) else machine.address,
            "node_ips": addresses,
            "node_labels": self.node_labels | machine.labels,
            "node_taints": [*self.node_taints, *machine.taints],
            "programs": {name: program.model_dump() for name, program in (self.programs | machine.programs).items()},
            "containerd_config": join_patches(self.containerd_config, machine.containerd_config),
            **{name: f"{getattr(self, name)} {getattr(machine, name)}".strip() for name in COMPONENTS},
        }

    def _ssh_data(self, machine: OwnMachine, environ: Mapping[str, str]) -> dict[str, Any]:
        ssh = self.ssh_of(machine)
        # The connector leaves out sudo if OpenSSH's configuration lets root log in.
        sudo = ssh.user != "root" if ssh.sudo is None else ssh.sudo
        data: dict[str, Any] = {
            "ssh_hostname": ssh.host or str(machine.address),
            "ssh_port": ssh.port,
            "ssh_user": ssh.user,
            "_sudo": sudo,
        }
        files = {"ssh_key": ssh.key, "ssh_known_hosts_file": ssh.known_hosts, "ssh_config_file": ssh.config}
        data |= {name: file for name, file in files.items() if file}
        if sudo and environ.get(PASSWORD_VARIABLE):
            data["_sudo_password"] = environ[PASSWORD_VARIABLE]
        return data


def load_machines(environ: Mapping[str, str] = os.environ) -> OwnMachines:
    """Reads the file in KFS_MACHINES. It has no side effects, because pyinfra evaluates inventories more than once."""
    if not environ.get(MACHINES_VARIABLE):
        raise SpecError(
            f"set {MACHINES_VARIABLE} to the file that lists your machines: docs/howto/clusters/machines.md contains an example"
        )
    file = ClusterFile.read(Path(environ[MACHINES_VARIABLE]).expanduser())
    machines = parse_machines(file)
    if not file.is_copy:
        try:  # again, because a DNS name can stand for an address that collides
            machines.check_machines({entry.name: entry.resolve() for entry in (*machines.masters, *machines.workers)})
        except ValueError as error:
            raise SpecError(f"{file.path}: {error}") from None
    return machines


def parse_machines(file: ClusterFile) -> OwnMachines:
    """Validates the file. Raises SpecError with the line of each error."""
    return file.parse(OwnMachines, [file.original.parent])
