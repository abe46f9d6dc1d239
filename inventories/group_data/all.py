"""Data that the roles read for each host of the lab: the defaults of `ClusterSpec`, the lab's file, and LAB_*."""

from k8sfromscratch.lab.providers.nspawn.disk import is_shared
from k8sfromscratch.lab.record import LAB_DIR
from k8sfromscratch.lab.spec import load_spec
from k8sfromscratch.provisioning.errors import SpecError

try:
    _spec = load_spec()
except SpecError as _error:
    raise SystemExit(str(_error)) from None

cluster_name = _spec.name
cluster_domain = _spec.cluster_domain
pod_cidr = _spec.cluster_data["pod_cidr"]
service_cidr = _spec.cluster_data["service_cidr"]
node_port_range = _spec.node_port_range
backend = _spec.backend
direct_routing = _spec.direct_routing
control_plane = _spec.control_plane
container_runtime = _spec.runtime
cgroup_driver = _spec.cgroup_driver
kubelet_flags = _spec.kubelet_flags
load_balancer_addresses = _spec.load_balancer_ranges
shutdown_grace_s = _spec.shutdown_grace_s
metrics_address = str(_spec.metrics_address)
history_minutes = _spec.history_minutes
log_endpoint = _spec.log_endpoint
monitoring = _spec.monitoring
monitoring_disk_gb = _spec.monitoring_disk_gb
authentication_config = _spec.authentication_config
scheduler_config = _spec.scheduler_config
registry = _spec.registry
registries = _spec.registries
api_address = str(_spec.api_address)
api_service_address = _spec.cluster_data["api_service_address"]
dns_address = _spec.cluster_data["dns_address"]
pki_directory = str(LAB_DIR / "pki")
admin_kubeconfig = str(LAB_DIR / "admin.kubeconfig")
shares_disk = is_shared(_spec)
# Virtual machines may run without KVM and are then ten times slower. Health checks get six times as much time, and
# leases twice as much.
patience = 1 if _spec.provider == "nspawn" else 6
node_monitor_grace_period_s = 40.0 if _spec.provider == "nspawn" else 80.0
