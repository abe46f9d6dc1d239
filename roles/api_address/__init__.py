"""Role of the masters for `api_virtual_address`: one address of the API that moves to a master whose apiserver is ready.

Only clients outside the cluster use it. The components of the nodes connect to the masters' own addresses.
"""

from pyinfra.api import DeployError
from pyinfra.context import host

from k8sfromscratch.components.api_address.config import ApiAddressFlags
from k8sfromscratch.roles.lib.cluster import API_PORT, get_setting, node_of
from k8sfromscratch.roles.lib.component import component_unit
from k8sfromscratch.roles.lib.facts import CommandSucceeds
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import removed_services, services
from k8sfromscratch.roles.pki import authority

UNIT = "api-address.service"


@role("API address", data_defaults=select_defaults("api_virtual_address"))
def api_address() -> None:
    """Runs or removes the service that moves the address. Call it on masters, after `control_plane`."""
    address, own_node = get_setting("api_virtual_address"), node_of(host)
    if not address:
        removed_services(name="No address that moves", units=[UNIT])
        return
    if not host.get_fact(CommandSucceeds, check=f"ip route show scope link match {address} | grep -v ^default"):
        raise DeployError(
            f"api_virtual_address {address} is in no network of {own_node.name}: choose a free address of a network that"
            " all masters share, or set api_address to a load balancer"
        )
    flags = ApiAddressFlags(
        address=address,
        node_name=own_node.name,
        node_ip=own_node.address,
        apiserver=f"https://127.0.0.1:{API_PORT}",
        certificate_authority=authority().path,
    )
    text = component_unit(
        "api-address", "api_address", argv=flags.argv(), reads=[authority()], description="Address of the API"
    )
    services(name="api-address", units={UNIT: text})
