"""ExtendedResourceToleration: lets pods that use special devices tolerate the taints of the nodes with these devices.

This plugin is disabled by default.

Source: plugin/pkg/admission/extendedresourcetoleration.
"""

from k8sfromscratch.api.pods.resources import amounts_of, is_extended
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View


class ExtendedResourceToleration(Plugin):
    name = "ExtendedResourceToleration"
    resources = (PODS,)
    is_thread_safe = True

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        pod = request.obj
        if (
            request.resource != PODS
            or request.subresource
            or pod is None
            or request.operation not in ("CREATE", "UPDATE")
        ):
            return
        spec = pod["spec"]
        wanted: set[str] = set()
        for container in [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]:
            wanted |= {name for name in amounts_of(container, "requests") if is_extended(name)}
        tolerations = list(spec.get("tolerations") or ())
        for name in sorted(wanted):
            toleration = {"key": name, "operator": "Exists", "effect": "NoSchedule"}
            if toleration not in tolerations:
                tolerations.append(toleration)
        if wanted:
            spec["tolerations"] = tolerations
