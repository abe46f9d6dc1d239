"""Command line flags of apiserver-balancer."""

from k8sfromscratch.component_base.flags import Duration, Flags, flag


def _check_host_and_port(value: list[str]) -> None:
    if not value:
        raise ValueError("at least one apiserver is needed")
    for backend in value:
        host, colon, port = backend.rpartition(":")
        if not (host and colon and port.isdigit() and 0 < int(port) < 65536):
            raise ValueError(f"{backend!r} is not of the form host:port")
    if len(set(value)) != len(value):
        raise ValueError("an apiserver is named twice")


class BalancerFlags(Flags):
    """apiserver-balancer forwards connections from this machine to a ready apiserver."""

    bind_address: str = flag(
        "127.0.0.1", description="address to listen on; the apiservers' certificates are valid for 127.0.0.1"
    )
    port: int = flag(6444, ge=0, le=65535, description="port to listen on; 0 lets the system choose")
    backends: list[str] = flag(check=_check_host_and_port, description="apiservers as host:port")
    certificate_authority: str = flag(description="CA of the apiservers' certificates, for checks of /readyz")
    check_interval: Duration = flag(2.0, gt=0, description="time between checks of an apiserver")
    check_timeout: Duration = flag(
        3.0, gt=0, description="longest time for the answer to a check, and for a new connection"
    )
    healthz_bind_address: str = flag("127.0.0.1", description="address of /healthz and /metrics")
    healthz_port: int = flag(10246, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns them off")
