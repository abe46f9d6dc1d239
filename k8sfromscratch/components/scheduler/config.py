"""Command line flags of kube-scheduler."""

from k8sfromscratch.component_base.flags import flag
from k8sfromscratch.component_base.leader_flags import LeaderFlags
from k8sfromscratch.core.scheduling.profile import DEFAULT_NAME


class SchedulerFlags(LeaderFlags):
    leader_elect_resource_name: str = flag("kube-scheduler", description="name of the Lease")
    secure_port: int = flag(10259, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns them off")

    kubeconfig: str = flag(
        "", description="kubeconfig file with the apiserver's address and credentials; required unless --config has it"
    )
    config: str = flag(
        "", description="KubeSchedulerConfiguration file with profiles; flags for leader election override its values"
    )
    scheduler_name: str = flag(
        DEFAULT_NAME, description="without --config, this scheduler binds pods with this spec.schedulerName"
    )
