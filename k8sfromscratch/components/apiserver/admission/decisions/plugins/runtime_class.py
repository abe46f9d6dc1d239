"""RuntimeClass: sets the overhead, node selector and tolerations of a pod from its RuntimeClass.

A pod cannot define an overhead itself.

Source: plugin/pkg/admission/runtimeclass.
"""

import math
from collections.abc import Sequence

from k8sfromscratch.api.identity import identify
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import PODS, RUNTIME_CLASSES
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View

_EXISTS = ("Exists", "")


class RuntimeClass(Plugin):
    name = "RuntimeClass"
    resources = (PODS,)
    is_thread_safe = True

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        if not request.creates(PODS):
            return
        assert request.obj is not None
        spec, runtime_class = request.obj["spec"], _find_class(request, view)
        if runtime_class is None:
            return
        overhead = (runtime_class.get("overhead") or {}).get("podFixed")
        if overhead is not None:
            if spec.get("overhead") is not None and spec["overhead"] != overhead:
                raise request.forbidden("pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead")
            spec["overhead"] = dict(overhead)
        scheduling = runtime_class.get("scheduling") or {}
        _select_nodes(request, spec, scheduling.get("nodeSelector") or {})
        if scheduling.get("tolerations"):
            spec["tolerations"] = merge_tolerations(spec.get("tolerations") or (), scheduling["tolerations"])

    def validate(self, request: AdmissionRequest, view: View) -> None:
        if not request.creates(PODS):
            return
        assert request.obj is not None
        runtime_class, overhead = _find_class(request, view), request.obj["spec"].get("overhead")
        defined = (runtime_class.get("overhead") or {}).get("podFixed") if runtime_class is not None else None
        if defined is not None:
            if overhead != defined:
                raise request.forbidden("pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead")
        elif overhead is not None:
            raise request.forbidden(
                "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead"
            )


def _find_class(request: AdmissionRequest, view: View) -> Object | None:
    assert request.obj is not None
    name = request.obj["spec"].get("runtimeClassName")
    if not name:
        return None
    runtime_class = view.get(RUNTIME_CLASSES, name)
    if runtime_class is None:
        raise request.forbidden(f'pod rejected: RuntimeClass "{name}" not found')
    return runtime_class


def _select_nodes(request: AdmissionRequest, spec: Object, wanted: dict[str, str]) -> None:
    selector = dict(spec.get("nodeSelector") or {})
    for key, value in wanted.items():
        if selector.get(key, value) != value:
            required = f"runtimeClass.scheduling.nodeSelector[{key}] = {value}"
            raise request.forbidden(f"conflict: {required}; pod.spec.nodeSelector[{key}] = {selector[key]}")
        selector[key] = value
    if selector:
        spec["nodeSelector"] = selector


def merge_tolerations(first: Sequence[Object], second: Sequence[Object]) -> list[Object]:
    """Returns all tolerations, without those that another one covers."""
    tolerations = {identify(toleration): toleration for toleration in (*first, *second)}.values()
    # Of those that match the same taints, only the longest can remain. Each is then compared with at most 7 wider ones.
    longest = {_describe_match(toleration): toleration for toleration in sorted(tolerations, key=_get_duration_s)}

    def is_needed(toleration: Object) -> bool:
        key, test, effect = own = _describe_match(toleration)
        wider = {(k, t, e) for k in (key, "") for t in (test, _EXISTS) for e in (effect, "")} - {own}
        return longest[own] is toleration and not any(_covers(longest[w], toleration) for w in wider if w in longest)

    return [dict(toleration) for toleration in tolerations if is_needed(toleration)]


def _describe_match(toleration: Object) -> tuple[str, tuple[str, str], str]:
    """Returns the key, the operator with its value, and the effect."""
    operator = toleration.get("operator") or "Equal"
    test = _EXISTS if operator == "Exists" else (operator, toleration.get("value", ""))
    return toleration.get("key", ""), test, toleration.get("effect", "")


def _get_duration_s(toleration: Object) -> float:
    seconds = toleration.get("tolerationSeconds")
    return math.inf if seconds is None or toleration.get("effect") != "NoExecute" else float(seconds)


def _covers(wide: Object, narrow: Object) -> bool:
    """Returns whether `wide` tolerates everything that `narrow` tolerates."""
    if wide == narrow:
        return True
    if wide.get("key", "") != narrow.get("key", "") and (wide.get("key") or wide.get("operator") != "Exists"):
        return False
    if wide.get("effect") and wide["effect"] != narrow.get("effect"):
        return False
    if wide.get("effect") == "NoExecute" and wide.get("tolerationSeconds") is not None:
        seconds = narrow.get("tolerationSeconds")
        if seconds is None or seconds > wide["tolerationSeconds"]:
            return False
    if wide.get("operator") == "Exists":
        return True
    return narrow.get("operator", "Equal") == "Equal" and narrow.get("value", "") == wide.get("value", "")
