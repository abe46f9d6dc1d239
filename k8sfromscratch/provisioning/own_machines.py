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
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from pathlib import Path
from typing import Annotated, Any

import yaml
from pydantic import AfterValidator, BaseModel, ConfigDict, Field, ValidationError, model_validator

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.ip_families import (
    POD_CIDR_IPV6,
    SERVICE_CIDR_IPV6,
    IpFamilies,
    build_cluster_data,
    check_ipv6_ranges,
    check_room_for_nodes,
    select_versions,
)
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.registries import check_registries
from k8sfromscratch.provisioning.settings import (
    Backend,
    CgroupDriver,
    ContainerRuntime,
    ControlPlane,
    check_authentication,
    check_kubelet_flags,
    check_odd,
    check_ranges,
    check_scheduler,
)

VARIABLE = "KFS_MACHINES"
PASSWORD_VARIABLE = "KFS_SUDO_PASSWORD"
"""Read from the environment and not from the file, because it is a secret."""

Name = Annotated[str, Field(pattern=r"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$")]


class Ssh(BaseModel):
    """SSH access to a machine. OpenSSH's configuration applies to all missing values: its agent, keys, ~/.ssh/config
    and ~/.ssh/known_hosts.
    """

    model_config = ConfigDict(extra="forbid", frozen=True)

    host: str = ""
    """Address for SSH, if it differs from the machine's address."""
    port: Annotated[int, Field(ge=1, le=65535)] = 22
    user: str = "root"
    key: str = ""
    known_hosts: str = ""
    sudo: bool | None = None
    """By default, sudo is used unless the user is root."""


class OwnMachine(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)

    name: Name
    """Also the name of the node in the cluster."""
    address: IPv4Address
    """Address at which the other machines and this host reach it."""
    address_ipv6: IPv6Address | None = None
    """Needed if the cluster has IPv6."""
    ssh: dict[str, Any] = Field(default_factory=dict)
    kubelet_flags: Annotated[str, AfterValidator(check_kubelet_flags)] = ""
    """Flags of this machine's kubelet, which override those of all machines."""


class OwnMachines(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)

    cluster: Name = "own"
    masters: Annotated[list[OwnMachine], Field(min_length=1)]
    workers: list[OwnMachine] = Field(default_factory=list)
    ssh: dict[str, Any] = Field(default_factory=dict)
    api_address: IPv4Address | None = None
    """Address at which clients reach the apiserver. By default the first master's."""
    pod_cidr: IPv4Network = IPv4Network("10.244.0.0/16")
    service_cidr: IPv4Network = IPv4Network("10.96.0.0/16")
    ip_families: IpFamilies = "ipv4"
    """`ipv4,ipv6` for dual stack. Services have the first family by default."""
    pod_cidr_ipv6: IPv6Network = POD_CIDR_IPV6
    service_cidr_ipv6: IPv6Network = SERVICE_CIDR_IPV6
    node_port_range: Annotated[str, Field(pattern=r"^\d{1,5}-\d{1,5}$")] = "30000-32767"
    cluster_domain: Annotated[str, Field(pattern=r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$")] = "cluster.local"
    backend: Backend = "vxlan"
    """How packets travel to pods on other machines: in a tunnel, by routes (`host-gw`), or encrypted (`wireguard`)."""
    direct_routing: bool = False
    """With `vxlan`: machines in the same network use routes instead of the tunnel."""
    control_plane: ControlPlane = "separate"
    """`single` runs apiserver, controller manager and scheduler of a master in one process."""
    runtime: ContainerRuntime = "containerd"
    cgroup_driver: CgroupDriver = "cgroupfs"
    """`systemd` creates the cgroups of pods as slices. Drain the nodes before you change it."""
    kubelet_flags: Annotated[str, AfterValidator(check_kubelet_flags)] = ""
    """More flags of all kubelets, such as `--cpu-manager-policy=static --kube-reserved=cpu=200m`."""
    load_balancer_addresses: Annotated[str, AfterValidator(check_ranges)] = ""
    """Free addresses of the machines' network for Services of type LoadBalancer. If empty, they get none."""
    shutdown_grace_s: Annotated[float, Field(ge=0)] = 0.0
    """Time in which all pods of a machine end before it stops. If 0, they run until the end."""
    metrics_address: IPv4Address = IPv4Address("127.0.0.1")
    """Address on which scheduler and controller manager serve /metrics."""
    history_minutes: Annotated[int, Field(ge=1)] = 5
    """Time for which etcd keeps earlier versions of objects, for `kfs history`."""
    log_endpoint: Annotated[str, Field(pattern=r"^(https?://[^/]+/.+)?$")] = ""
    """URL of Loki's push API or of an OpenTelemetry collector, which receives the logs of all nodes."""
    monitoring: bool = False
    """Whether Prometheus runs in the cluster."""
    monitoring_disk_gb: Annotated[int, Field(ge=0)] = 0
    """Persistent volume of Prometheus. If 0, its data are deleted with its pod."""
    authentication_config: Annotated[str, AfterValidator(check_authentication)] = ""
    """File with an AuthenticationConfiguration, on this host."""
    scheduler_config: Annotated[str, AfterValidator(check_scheduler)] = ""
    """File with a KubeSchedulerConfiguration, on this host."""
    registry: bool = False
    """Whether the first master runs a registry for images, port 5000."""
    registries: Annotated[str, AfterValidator(check_registries)] = ""
    """Directory on this host with mirrors and certificates of registries, in the format of /etc/containerd/certs.d."""
    node_monitor_grace_period_s: Annotated[float, Field(gt=0)] = 40.0
    patience: Annotated[float, Field(gt=0)] = 1.0
    """Factor for the time limits of health checks, for slow machines."""
    directory: str = ""
    """Directory on this host for certificates and the kubeconfig. It contains the private keys of the CAs. By default
    .clusters/CLUSTER in the checkout.
    """

    @model_validator(mode="after")
    def _consistent(self) -> "OwnMachines":
        check_odd(len(self.masters))
        machines = [*self.masters, *self.workers]
        for what in ("name", "address", "address_ipv6"):
            values = [value for machine in machines if (value := getattr(machine, what)) is not None]
            twice = sorted({str(value) for value in values if values.count(value) > 1})
            if twice:
                raise ValueError(f"{what} {', '.join(twice)} is used twice")
        for setting in ("pod_cidr", "service_cidr"):
            network: IPv4Network = getattr(self, setting)
            if network.prefixlen > 20:
                raise ValueError(f"{setting} {network} is too small: a /20 or larger is needed")
            inside = [f"{machine.name} ({machine.address})" for machine in machines if machine.address in network]
            if inside:
                raise ValueError(f"{setting} {network} contains machines: {', '.join(inside)}")
        if self.pod_cidr.overlaps(self.service_cidr):
            raise ValueError(f"pod_cidr {self.pod_cidr} and service_cidr {self.service_cidr} overlap")
        check_room_for_nodes(self.ip_families, self.pod_cidr, self.pod_cidr_ipv6, len(machines))
        self._check_ipv6(machines)
        low, high = map(int, self.node_port_range.split("-"))
        if not 1 <= low <= high <= 65535:
            raise ValueError(f"node_port_range {self.node_port_range} is not a range of ports")
        for machine in machines:
            self.ssh_of(machine)
        return self

    def _check_ipv6(self, machines: Iterable[OwnMachine]) -> None:
        if "ipv6" not in self.ip_families:
            return
        check_ipv6_ranges(self.pod_cidr_ipv6, self.service_cidr_ipv6)
        if without := [machine.name for machine in machines if machine.address_ipv6 is None]:
            raise ValueError(f"ip_families {self.ip_families} needs the address_ipv6 of {', '.join(without)}")
        for setting in ("pod_cidr_ipv6", "service_cidr_ipv6"):
            network: IPv6Network = getattr(self, setting)
            if inside := [machine.name for machine in machines if machine.address_ipv6 in network]:
                raise ValueError(f"{setting} {network} contains machines: {', '.join(inside)}")

    def ssh_of(self, machine: OwnMachine) -> Ssh:
        try:
            return Ssh.model_validate({**self.ssh, **machine.ssh})
        except ValidationError as error:
            problem = error.errors()[0]
            raise ValueError(
                f"ssh of {machine.name}: {'.'.join(map(str, problem['loc']))}: {problem['msg']} (got"
                f" {problem['input']!r})"
            ) from None

    def hosts(
        self, machines: list[OwnMachine], environ: Mapping[str, str] = os.environ
    ) -> list[tuple[str, dict[str, Any]]]:
        """Returns pyinfra's hosts: name and data. The data contains everything that the roles read, so that no group
        data of another inventory applies.
        """
        return [
            (
                f"@own/{machine.name}",
                {**self._ssh_data(machine, environ), **self.cluster_data(), **self._node_data(machine)},
            )
            for machine in machines
        ]

    def cluster_data(self) -> dict[str, Any]:
        directory = Path(self.directory).expanduser() if self.directory else ROOT / ".clusters" / self.cluster
        return {
            **build_cluster_data(
                self.ip_families, (self.pod_cidr, self.pod_cidr_ipv6), (self.service_cidr, self.service_cidr_ipv6)
            ),
            "cluster_name": self.cluster,
            "cluster_domain": self.cluster_domain,
            "node_port_range": self.node_port_range,
            "backend": self.backend,
            "direct_routing": self.direct_routing,
            "control_plane": self.control_plane,
            "container_runtime": self.runtime,
            "cgroup_driver": self.cgroup_driver,
            "load_balancer_addresses": self.load_balancer_addresses,
            "shutdown_grace_s": self.shutdown_grace_s,
            "metrics_address": str(self.metrics_address),
            "history_minutes": self.history_minutes,
            "log_endpoint": self.log_endpoint,
            "monitoring": self.monitoring,
            "monitoring_disk_gb": self.monitoring_disk_gb,
            "authentication_config": self.authentication_config,
            "scheduler_config": self.scheduler_config,
            "registry": self.registry,
            "registries": self.registries,
            "api_address": str(self.api_address or self.masters[0].address),
            "shares_disk": False,
            "pki_directory": str(directory / "pki"),
            "admin_kubeconfig": str(directory / "admin.kubeconfig"),
            "node_monitor_grace_period_s": self.node_monitor_grace_period_s,
            "patience": self.patience,
        }

    def _node_data(self, machine: OwnMachine) -> dict[str, Any]:
        addresses = select_versions(self.ip_families, str(machine.address), str(machine.address_ipv6))
        return {
            "node_name": machine.name,
            "node_address": str(machine.address),
            "node_ips": addresses,
            "kubelet_flags": f"{self.kubelet_flags} {machine.kubelet_flags}".strip(),
        }

    def _ssh_data(self, machine: OwnMachine, environ: Mapping[str, str]) -> dict[str, Any]:
        ssh = self.ssh_of(machine)
        sudo = ssh.user != "root" if ssh.sudo is None else ssh.sudo
        data: dict[str, Any] = {
            "ssh_hostname": ssh.host or str(machine.address),
            "ssh_port": ssh.port,
            "ssh_user": ssh.user,
            "_sudo": sudo,
        }
        if ssh.key:
            data |= {"ssh_key": str(Path(ssh.key).expanduser()), "ssh_look_for_keys": False, "ssh_allow_agent": False}
        if ssh.known_hosts:
            data["ssh_known_hosts_file"] = str(Path(ssh.known_hosts).expanduser())
        if sudo and environ.get(PASSWORD_VARIABLE):
            data["_sudo_password"] = environ[PASSWORD_VARIABLE]
        return data


def load_machines(environ: Mapping[str, str] = os.environ) -> OwnMachines:
    """Reads the file in KFS_MACHINES. It has no side effects, because pyinfra evaluates inventories more than once."""
    if not environ.get(VARIABLE):
        raise SpecError(
            f"set {VARIABLE} to the file that lists your machines: docs/howto/clusters/machines.md contains an example"
        )
    file = Path(environ[VARIABLE]).expanduser()
    try:
        return OwnMachines.model_validate(yaml_limits.load(file.read_text()))
    except (OSError, yaml.YAMLError) as error:
        raise SpecError(f"{file}: {error}") from error
    except ValidationError as error:
        problems = [(".".join(map(str, problem["loc"])), problem) for problem in error.errors()]
        said = [
            f"{file}: {f'{place}: ' if place else ''}{str(problem['msg']).removeprefix('Value error, ')}"
            for place, problem in problems
        ]
        raise SpecError("\n".join(said)) from error
