"""Command line flags of api-address."""

from ipaddress import IPv4Address

from k8sfromscratch.component_base.flags import Duration, Flags, flag


class ApiAddressFlags(Flags):
    """api-address keeps one IP address on a master whose apiserver is ready."""

    address: IPv4Address = flag(description="the address that moves; a free one of the masters' network")
    node_name: str = flag(description="name of this master")
    node_ip: IPv4Address = flag(description="this master's own address, which selects the network interface")
    apiserver: str = flag("https://127.0.0.1:6443", description="URL of this master's apiserver")
    certificate_authority: str = flag(description="CA of the apiserver's certificate, for checks of /readyz")
    check_interval: Duration = flag(0.5, gt=0, description="time between checks of the apiserver")
    check_timeout: Duration = flag(3.0, gt=0, description="longest time for the answer to a check")
    port: int = flag(7948, ge=1, le=65535, description="UDP port of the masters' heartbeats")
