"""Command line flags of kube-scheduler."""

from pydantic import Field

from k8sfromscratch.component_base.leader_flags import LeaderFlags
from k8sfromscratch.core.scheduler.profile import DEFAULT_NAME


class SchedulerFlags(LeaderFlags):
    leader_elect_resource_name: str = Field("kube-scheduler", description="name of the Lease")
    secure_port: int = Field(10259, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns them off")

    kubeconfig: str = Field(
        "", description="kubeconfig file with the apiserver's address and credentials; required unless --config has it"
    )
    config: str = Field(
        "", description="KubeSchedulerConfiguration file with profiles; flags for leader election override its values"
    )
    scheduler_name: str = Field(
        DEFAULT_NAME, description="without --config, this scheduler binds pods with this spec.schedulerName"
    )
