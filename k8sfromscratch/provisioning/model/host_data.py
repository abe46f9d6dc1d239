"""The typed form of the host data that are no settings: what an inventory derives, and the options of a run."""

from dataclasses import dataclass
from pathlib import Path

from pydantic import BaseModel, ConfigDict, Field


class HostData(BaseModel):
    model_config = ConfigDict(frozen=True, coerce_numbers_to_str=True)

    node_name: str = Field(description="the machine's host name, without its domain")
    node_address: str = Field(description="the address at which SSH reaches the machine")
    node_ips: tuple[str, ...] = Field((), description="`node_address`, and an IPv6 address of the same device")
    node_dns_name: str = ""
    cluster_name: str = Field(description="`kubernetes`")
    api_address: str = Field(description="`api_virtual_address`, or the address of the first master")
    api_service_address: str = Field(description="address 1 of `service_cidr`")
    dns_address: str = Field(description="address 10 of `service_cidr`")
    pki_directory: Path = Field(description="`pki` in the cluster's directory")
    admin_kubeconfig: Path = Field(description="`admin.kubeconfig` in the cluster's directory")
    timeout_factor: float = Field(1, gt=0, description="1; it multiplies most time limits, for slow machines")
    node_monitor_grace_period_s: float | None = Field(None, gt=0, description="40, or 50 without `fast_failover`")
    is_lab: bool = False
    shares_disk: bool = False
    lab_storage: str = ""
    """A directory that all machines of a lab share. It is the default of `shared_storage`."""
    published_api_ports: dict[str, int] = {}
    """The port of the control host's loopback address that leads to each master's apiserver, if there are any."""
    published_registry_port: int = 0
    """The port of that address that leads to the registry, if there is one."""
    host_addresses: tuple[str, ...] = ()
    """The addresses at which the pods of a lab reach the control host."""
    bundle: str = ""
    cluster_file: Path | None = None
    plan_file: Path | None = None
    prune: bool = False
    discard_volumes: bool = False
    skip_unreachable: bool = False
    allow_downgrade: bool = False
    allow_outdated: bool = False
    is_watch: bool = False
    """True if `kfs cluster watch` deploys the last applied file."""
    basis_file: Path | None = None
    """A dry run writes there what its plan is bound to."""
    reviewed_inputs: str = ""
    reviewed_deployment: int | None = None
    """The digest of the inputs and the number of the last deployment, for which a saved plan is valid."""
    deletes_machines: bool = False
    """True if the lab deletes the machines that leave, with their disks."""
    machine_resize: str = ""
    """The sizes of a virtual machine that differ from the cluster file."""
    machine_resize_command: tuple[str, ...] = ()
    """A command of the control host that restarts the machine with these sizes."""


@dataclass(eq=False)
class Node:
    """A machine of the cluster: the name of its node and the address at which the other machines reach it."""

    name: str
    address: str
    ips: tuple[str, ...]
    """The addresses that Kubernetes uses, one of each IP family of the cluster."""
    is_master: bool = False
    dns_name: str = ""
    """The name from which `address` was resolved, if there is one. The node's certificates contain it."""

    def find_ip(self, version: int) -> str:
        """Returns the address of an IP family, or an empty string if the cluster does not have this family."""
        return next((ip for ip in self.ips if (":" in ip) == (version == 6)), "")
