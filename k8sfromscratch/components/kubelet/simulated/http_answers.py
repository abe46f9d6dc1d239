"""Answers the probes of ServiceSLAs for simulated pods, which accept no connections."""

from k8sfromscratch.api.pods import spec
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import InvalidBehavior, behavior_of
from k8sfromscratch.core.sla.measurements import Result
from k8sfromscratch.core.sla.service import Target
from k8sfromscratch.core.sla.terms import Probe


async def answer_probe(target: Target, probe: Probe) -> Result:
    """Returns the result that the annotations of the pod define for its first container.

    A latency above the timeout is a failure, as for real pods.
    """
    try:
        behavior = behavior_of(target.pod, spec.regular_containers(target.pod)[0])
    except InvalidBehavior:
        return Result(target.template, is_success=False, duration_s=0.0)
    is_success = 200 <= behavior.http_status < 400 and behavior.http_latency_s < probe.timeout_s
    return Result(target.template, is_success, min(behavior.http_latency_s, probe.timeout_s))
