"""PodResizeValidator: rejects resizes of pods that exceed the capacity of their node."""

from decimal import Decimal

from k8sfromscratch.api.errors import Forbidden
from k8sfromscratch.api.objects import Object, labels_of, status_of
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.quota.amounts import ZERO, sum_pod_requests
from k8sfromscratch.core.view import View

OS_LABEL = "kubernetes.io/os"


class PodResizeValidator(Plugin):
    name = "PodResizeValidator"
    resources = (PODS,)
    is_thread_safe = True

    def validate(self, request: AdmissionRequest, view: View) -> None:
        pod, old = request.obj, request.old
        if (request.resource, request.subresource) != (PODS, "resize") or pod is None or old is None:
            return
        name = pod["spec"].get("nodeName")
        if not name or pod["metadata"].get("generation") == old["metadata"].get("generation"):
            return
        node = view.get(NODES, name)
        if node is None:
            raise request.forbidden(f'node "{name}" not found')
        system = labels_of(node).get(OS_LABEL, "linux")
        if system != "linux":
            why = f'pod resize is only supported on linux nodes, node "{name}" is "{system}"'
            raise _with_cause(request.forbidden(why), "UnsupportedPlatform")
        if shortages := _find_shortages(pod, status_of(node).get("allocatable") or {}):
            why = f"node didn't have enough allocatable resources: {'; '.join(shortages)}"
            raise _with_cause(request.forbidden(why), "NodeCapacity")


def _find_shortages(pod: Object, allocatable: Object) -> list[str]:
    """Returns a text for each resource of which the pod requests more than its node has."""
    requests = sum_pod_requests(pod)
    shortages = []
    for name, scale in (("cpu", Decimal(1000)), ("memory", Decimal(1))):
        requested, capacity = requests.get(name, ZERO).value, parse_quantity(str(allocatable.get(name, "0")))
        if requested > capacity:
            shortages.append(f"{name}, requested: {requested * scale:.0f}, allocatable: {capacity * scale:.0f}")
    return shortages


def _with_cause(error: Forbidden, reason: str) -> Forbidden:
    return Forbidden(error.message, details={**error.details, "causes": [{"reason": reason}]})
