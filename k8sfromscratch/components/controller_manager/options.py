"""Options of the controllers for `run_controllers`, without those of the process."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field

from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import Settings as AutoscalingSettings
from k8sfromscratch.components.controller_manager.decisions.nodes.node_ipam import Network, Pool
from k8sfromscratch.components.controller_manager.decisions.nodes.node_lifecycle import Monitoring
from k8sfromscratch.components.controller_manager.http_probe import probe_pod
from k8sfromscratch.components.controller_manager.signer import Signer
from k8sfromscratch.core.sla.measurements import Result
from k8sfromscratch.core.sla.service import Target
from k8sfromscratch.core.sla.terms import Prices, Probe

ALL = "*"


@dataclass(frozen=True)
class SlaSettings:
    """Options of the controller for ServiceSLAs."""

    prices: Prices = field(default_factory=Prices)
    probe: Callable[[Target, Probe], Awaitable[Result]] = probe_pod
    """Sends a request to a pod. Simulated pods have a function of their own."""


@dataclass(frozen=True)
class Options:
    """Options of the controllers."""

    controllers: Sequence[str] = (ALL,)
    """The value of upstream's `--controllers`: `*` enables all default controllers, `name` enables one, `-name`
    disables one.
    """
    workers: Mapping[str, int] = field(default_factory=dict)
    """Controller name -> maximum number of keys to process concurrently. The default is 5."""
    monitoring: Monitoring = field(default_factory=Monitoring)
    pools: Sequence[Pool] = ()
    """Ranges from which nodes get their pod CIDRs, one per IP family. Without a range, the controller assigns no CIDRs.
    """
    service_ranges: Sequence[Network] = ()
    autoscaling: AutoscalingSettings = field(default_factory=AutoscalingSettings)
    service_sla: SlaSettings = field(default_factory=SlaSettings)
    root_ca: str = ""
    """PEM certificates for the ConfigMap `kube-root-ca.crt` in each namespace. If empty, no ConfigMap is created."""
    signer: Signer | None = None
    """The CA that signs approved certificate signing requests. Without it, they stay unsigned."""
    is_forced_detach_enabled: bool = True
    """Volumes are detached from a node that has failed for six minutes, although it has not released them."""
    terminated_pod_threshold: int = 12500
    namespace_settle_s: float = 2.0
    """Minimum time between the deletion of a namespace and its removal. Other apiservers must have seen the deletion by
    then.
    """
    gc_discovery_period_s: float = 30.0
    """Interval at which the garbage collector searches for new resources. It reacts to a new CustomResourceDefinition
    at once.
    """
