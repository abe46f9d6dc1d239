"""Command line flags of components of which only the leader works: kube-controller-manager and kube-scheduler."""

from k8sfromscratch.component_base.flags import Duration, Flags, flag


class LeaderFlags(Flags):
    """A subclass sets the defaults of `leader_elect_resource_name` and `secure_port`."""

    kubeconfig: str = flag(description="kubeconfig file with the apiserver's address and credentials")

    leader_elect: bool = flag(True, description="take part in leader election before starting to work")
    leader_elect_lease_duration: Duration = flag(
        15.0, gt=0, description="time after which another process replaces a leader that does not renew its lease"
    )
    leader_elect_renew_deadline: Duration = flag(
        10.0, gt=0, description="time after which a leader stops if it cannot renew its lease"
    )
    leader_elect_retry_period: Duration = flag(2.0, gt=0, description="time between attempts to get or renew the lease")
    leader_elect_resource_name: str = flag(description="name of the Lease")
    leader_elect_resource_namespace: str = flag("kube-system", description="namespace of the Lease")

    bind_address: str = flag("0.0.0.0", description="address of /healthz and /metrics")
    secure_port: int = flag(ge=0, le=65535, description="port of /healthz and /metrics; 0 turns them off")
    tls_cert_file: str = flag("", description="certificate of the secure port; by default a self-signed one")
    tls_private_key_file: str = flag("", description="key of --tls-cert-file")
    client_ca_file: str = flag(
        "", description="CA of client certificates for /metrics; without it, clients need tokens"
    )
    profiling: bool = flag(False, description="serve /debug/pprof to authorized users")
