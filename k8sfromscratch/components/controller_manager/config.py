"""Command line flags of kube-controller-manager."""

from k8sfromscratch.component_base.flags import Duration, flag
from k8sfromscratch.component_base.leader_flags import LeaderFlags


def _check_longer_than_renewal(value: float) -> None:
    if value <= 10:
        raise ValueError("must exceed 10s, the interval at which kubelets renew their lease")


class ControllerManagerFlags(LeaderFlags):
    """kube-controller-manager runs the controllers, which change the cluster into its wanted state."""

    leader_elect_resource_name: str = flag("kube-controller-manager", description="name of the Lease")
    secure_port: int = flag(10257, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns them off")

    controllers: list[str] = flag(
        ["*"], description="controllers to run: * for all that are on by default, NAME to turn one on, -NAME off"
    )

    cluster_name: str = flag("kubernetes", description="no effect: no controller uses the name of the cluster")
    allocate_node_cidrs: bool = flag(False, description="assign each node a range of pod addresses from --cluster-cidr")
    cluster_cidr: list[str] = flag(
        [], description="range of pod addresses; for dual stack one range for each IP family"
    )
    node_cidr_mask_size: int = flag(
        0,
        ge=0,
        le=128,
        description="mask size of a node's range with one IP family; 0 means 24 for IPv4 and 64 for IPv6",
    )
    node_cidr_mask_size_ipv4: int = flag(24, ge=1, le=32, description="mask size of a node's IPv4 range")
    node_cidr_mask_size_ipv6: int = flag(64, ge=1, le=128, description="mask size of a node's IPv6 range")
    service_cluster_ip_range: list[str] = flag([], description="ranges of Services; no node's range overlaps them")

    node_monitor_period: Duration = flag(
        5.0, gt=0, description="time between checks of a node that is silent or not ready"
    )
    node_monitor_grace_period: Duration = flag(
        50.0,
        gt=0,
        check=_check_longer_than_renewal,
        description="time after which a node without reports counts as unreachable",
    )
    node_startup_grace_period: Duration = flag(
        60.0, gt=0, description="the same time for a node that has not reported yet"
    )
    node_eviction_rate: float = flag(
        0.1, ge=0, description="nodes per second from which pods are evicted, in a healthy zone"
    )
    secondary_node_eviction_rate: float = flag(
        0.01, ge=0, description="the same rate in an unhealthy zone of a large cluster"
    )
    unhealthy_zone_threshold: float = flag(
        0.55, ge=0, le=1, description="share of failed nodes from which a zone counts as unhealthy"
    )
    large_cluster_size_threshold: int = flag(
        50,
        ge=0,
        description="largest number of nodes of a small zone; an unhealthy small zone keeps its pods",
    )

    horizontal_pod_autoscaler_sync_period: Duration = flag(
        15.0, gt=0, description="time between checks of a HorizontalPodAutoscaler"
    )
    horizontal_pod_autoscaler_downscale_stabilization: Duration = flag(
        300.0, ge=0, description="time for which a target keeps its pods after the load has decreased"
    )
    horizontal_pod_autoscaler_tolerance: float = flag(
        0.1, ge=0, description="smallest difference between usage and target, as a share, that changes the size"
    )
    horizontal_pod_autoscaler_cpu_initialization_period: Duration = flag(
        300.0, ge=0, description="time after a pod's start in which its CPU usage counts only while it is ready"
    )
    horizontal_pod_autoscaler_initial_readiness_delay: Duration = flag(
        30.0, ge=0, description="time after a pod's start in which a change to unready belongs to its start"
    )

    service_sla_cpu_hour_price: float = flag(
        0.03, ge=0, description="price of one requested CPU for an hour, for the cost in ServiceSLAs"
    )
    service_sla_memory_gb_hour_price: float = flag(
        0.004, ge=0, description="price of one requested gigabyte of memory for an hour, for the cost in ServiceSLAs"
    )

    disable_force_detach_on_timeout: bool = flag(
        False, description="never detach volumes from a failed node that has not released them"
    )
    terminated_pod_gc_threshold: int = flag(
        12500, ge=0, description="number of finished pods from which the oldest ones are deleted; 0 keeps all"
    )
    root_ca_file: str = flag("", description="CA bundle published in every namespace as the ConfigMap kube-root-ca.crt")
    cluster_signing_cert_file: str = flag(
        "", description="CA certificate that signs approved certificate signing requests"
    )
    cluster_signing_key_file: str = flag("", description="key of --cluster-signing-cert-file")
    cluster_signing_duration: Duration = flag(
        365 * 24 * 3600.0, gt=0, description="longest lifetime of a signed certificate"
    )
    service_account_private_key_file: str = flag("", description="no effect: the apiserver signs tokens (TokenRequest)")
    use_service_account_credentials: bool = flag(
        False, description="each controller uses its own service account in kube-system"
    )

    concurrent_deployment_syncs: int = flag(
        5, ge=1, description="number of Deployments that are processed concurrently"
    )
    concurrent_replicaset_syncs: int = flag(
        5, ge=1, description="number of ReplicaSets that are processed concurrently"
    )
    concurrent_rc_syncs: int = flag(
        5, ge=1, description="number of ReplicationControllers that are processed concurrently"
    )
    concurrent_statefulset_syncs: int = flag(
        5, ge=1, description="number of StatefulSets that are processed concurrently"
    )
    concurrent_daemonset_syncs: int = flag(2, ge=1, description="number of DaemonSets that are processed concurrently")
    concurrent_job_syncs: int = flag(5, ge=1, description="number of Jobs that are processed concurrently")
    concurrent_cron_job_syncs: int = flag(5, ge=1, description="number of CronJobs that are processed concurrently")
    concurrent_endpoint_syncs: int = flag(
        5, ge=1, description="number of Services whose Endpoints are processed concurrently"
    )
    concurrent_service_endpoint_syncs: int = flag(
        5, ge=1, description="number of Services whose EndpointSlices are processed concurrently"
    )
    mirroring_concurrent_service_endpoint_syncs: int = flag(
        5, ge=1, description="number of Endpoints that are mirrored concurrently into EndpointSlices"
    )
    concurrent_namespace_syncs: int = flag(
        10, ge=1, description="number of deleted namespaces that are processed concurrently"
    )
    concurrent_gc_syncs: int = flag(
        20, ge=1, description="number of objects that the garbage collector processes concurrently"
    )
    concurrent_serviceaccount_token_syncs: int = flag(
        5, ge=1, description="number of namespaces and Secrets whose accounts and tokens are processed concurrently"
    )
    concurrent_horizontal_pod_autoscaler_syncs: int = flag(
        5, ge=1, description="number of HorizontalPodAutoscalers that are processed concurrently"
    )
    concurrent_service_sla_syncs: int = flag(
        20, ge=1, description="number of ServiceSLAs whose pods receive requests concurrently"
    )
    concurrent_ttl_after_finished_syncs: int = flag(
        5, ge=1, description="number of finished Jobs that are processed concurrently"
    )

    def check(self) -> None:
        if bool(self.cluster_signing_cert_file) != bool(self.cluster_signing_key_file):
            raise ValueError("--cluster-signing-cert-file and --cluster-signing-key-file belong together")
