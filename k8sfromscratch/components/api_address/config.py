"""Command line flags of api-address."""

from ipaddress import IPv4Address

from pydantic import Field

from k8sfromscratch.component_base.flags import Duration, Flags


class ApiAddressFlags(Flags):
    """api-address keeps one IP address on a master whose apiserver is ready."""

    address: IPv4Address = Field(description="the address that moves; a free one of the masters' network")
    node_name: str = Field(description="name of this master")
    node_ip: IPv4Address = Field(description="this master's own address, which selects the network interface")
    apiserver: str = Field("https://127.0.0.1:6443", description="URL of this master's apiserver")
    certificate_authority: str = Field(description="CA of the apiserver's certificate, for checks of /readyz")
    check_interval: Duration = Field(0.5, gt=0, description="time between checks of the apiserver")
    check_timeout: Duration = Field(3.0, gt=0, description="longest time for the answer to a check")
    port: int = Field(7948, ge=1, le=65535, description="UDP port of the masters' heartbeats")
