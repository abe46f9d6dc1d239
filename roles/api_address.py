"""Role of the masters for `api_virtual_address`: one address of the API that moves to a master whose apiserver is ready.

Only clients outside the cluster use it. The components of the nodes connect to the masters' own addresses.
"""

from ipaddress import IPv4Address

from pyinfra.context import host

from k8sfromscratch.components.api_address.config import ApiAddressFlags
from k8sfromscratch.machine_tool.layout import (
    API_PORT,
)
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.facts import CommandSucceeds
from k8sfromscratch.provisioning.operations.services import removed_services, services
from k8sfromscratch.provisioning.operations.units import component


@role("API address")
def api_address(machine: Machine) -> None:
    """Runs or removes the service that moves the address. Call it on masters, after `control_plane`."""
    address = machine.settings.api_virtual_address
    authority = machine.pki.authority()
    if not address:
        removed_services("No address that moves", "api-address.service")
        return
    # A new machine may lack the program. A wrong address then fails the service's health check instead.
    is_in_network = f"ip route show scope link match {address} | grep -v ^default || ! command -v ip"
    if not host.get_fact(CommandSucceeds, check=is_in_network):
        raise StepFailed(
            f"api_virtual_address {address} is in no network of {machine.name}: choose a free address of a network that"
            " all masters share, or set api_address to a load balancer",
            code=Code.ADDRESS_MISSING,
        )
    flags = ApiAddressFlags(
        address=IPv4Address(str(address)),
        node_name=machine.name,
        node_ip=IPv4Address(machine.address),
        apiserver=f"https://127.0.0.1:{API_PORT}",
        certificate_authority=authority.path,
    )
    services("api-address", component(machine, "api-address", "Address of the API", flags, [authority]))
