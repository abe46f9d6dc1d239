"""Objects that the workers of all pods share: the clients, the node's properties, volumes, images and probes."""

from pathlib import Path

from k8sfromscratch.client import Client, EventRecorder, Informer
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.telemetry.tracing import Tracer
from k8sfromscratch.components.kubelet.dra.claims import DraClaims
from k8sfromscratch.components.kubelet.images.pull import Images
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.node.admission import Admission
from k8sfromscratch.components.kubelet.node.pod_groups import PodGroups
from k8sfromscratch.components.kubelet.node.registration import NodeReporter
from k8sfromscratch.components.kubelet.node_resources.managers import NodeResources
from k8sfromscratch.components.kubelet.probes.handlers import Handlers
from k8sfromscratch.components.kubelet.sources.objects import Sources
from k8sfromscratch.components.kubelet.volumes.image_volumes import ImageVolumes
from k8sfromscratch.components.kubelet.volumes.pod_volumes import Volumes
from k8sfromscratch.core.containers.container_config import NodeFacts
from k8sfromscratch.node_interfaces.cri.interface import Runtime


@record
class Context:
    """Dependencies of the pod workers."""

    client: Client
    env: Env
    runtime: Runtime
    runtime_name: str
    events: EventRecorder
    facts: NodeFacts
    resolv_conf: Path
    """Read for each sandbox, since the machine's name servers can change."""
    pods_root: Path
    """Contains the directory of each pod, by its UID."""
    log_links: Path | None
    host_ips: tuple[str, ...]
    reporter: NodeReporter
    admission: Admission
    resources: NodeResources
    claims: DraClaims
    groups: PodGroups
    services: Informer
    runtime_classes: Informer
    sources: Sources
    volumes: Volumes
    images: Images
    image_volumes: ImageVolumes
    handlers: Handlers
    measurements: Measurements
    tracer: Tracer
