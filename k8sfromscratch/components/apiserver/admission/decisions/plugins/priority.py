"""Priority: sets the numeric priority of a pod from its PriorityClass.

The scheduler and the kubelet use this number.
"""

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import PODS, PRIORITY_CLASSES
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View

_DEFAULT_PRIORITY = 0
_DEFAULT_PREEMPTION = "PreemptLowerPriority"


class Priority(Plugin):
    name = "Priority"
    resources = (PODS, PRIORITY_CLASSES)

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        if request.resource != PODS or request.subresource or request.obj is None or request.operation != "CREATE":
            return
        pod = request.obj
        spec = pod["spec"]
        chosen = self._find_class(request, spec, view)
        value, policy = (
            (chosen["value"], chosen.get("preemptionPolicy") or _DEFAULT_PREEMPTION)
            if chosen
            else (_DEFAULT_PRIORITY, _DEFAULT_PREEMPTION)
        )
        if spec.get("priority") not in (None, value):
            raise request.forbidden(
                f"the integer value of priority ({spec['priority']}) must not be provided in pod spec; "
                f"priority admission controller computed {value} from the given PriorityClass name",
            )
        if spec.get("preemptionPolicy") not in (None, policy):
            raise request.forbidden(
                f"the string value of PreemptionPolicy ({spec['preemptionPolicy']}) must not be provided in pod spec; "
                f"priority admission controller computed {policy} from the given PriorityClass name",
            )
        spec["priority"], spec["preemptionPolicy"] = value, policy

    def validate(self, request: AdmissionRequest, view: View) -> None:
        """Rejects a second default class."""
        if request.resource != PRIORITY_CLASSES or request.obj is None or not request.obj.get("globalDefault"):
            return
        default = _find_default(view)
        if default is not None and default["metadata"]["name"] != request.name:
            reason = (
                f"PriorityClass {default['metadata']['name']} is already marked as default. Only one default can exist"
            )
            raise errors.forbidden(PRIORITY_CLASSES.plural, request.name, PRIORITY_CLASSES.group, reason)

    def _find_class(self, request: AdmissionRequest, spec: Object, view: View) -> Object | None:
        name = spec.get("priorityClassName")
        if not name:
            default = _find_default(view)
            if default is not None:
                spec["priorityClassName"] = default["metadata"]["name"]
            return default
        priority_class = view.get(PRIORITY_CLASSES, name)
        if priority_class is None:
            raise request.forbidden(f"no PriorityClass with name {name} was found")
        return priority_class


def _find_default(view: View) -> Object | None:
    """Returns the default class. If several apiservers have accepted one at the same time, returns the lowest."""
    defaults = [item for item in view.list(PRIORITY_CLASSES) if item.get("globalDefault")]
    return min(defaults, key=lambda item: item["value"], default=None)
