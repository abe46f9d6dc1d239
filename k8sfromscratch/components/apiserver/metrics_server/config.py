"""Command line flags of the separate server for metrics.k8s.io."""

from k8sfromscratch.component_base.flags import Flags, flag


class MetricsServerFlags(Flags):
    kubeconfig: str = flag("", description="kubeconfig file; without one, the pod's service account is used")
    bind_address: str = flag("0.0.0.0", description="address of the API and of /healthz")
    secure_port: int = flag(10250, ge=1, le=65535, description="port of the API and of /healthz")
    requestheader_client_ca_file: str = flag(
        min_length=1,
        description="CA of the apiservers' proxy certificate; each of its certificates can read all metrics",
    )
    kubelet_certificate_authority: str = flag(min_length=1, description="CA of the kubelets' serving certificates")
    kubelet_token_file: str = flag(
        "/var/run/secrets/kubernetes.io/serviceaccount/token",
        description="bearer token for the kubelets; it needs the right to get `nodes/metrics`",
    )
