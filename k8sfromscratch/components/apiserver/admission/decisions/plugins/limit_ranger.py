"""LimitRanger: sets default requests and limits of containers, and checks the limits of pods and claims.

The defaults are set in the mutating phase, because the quality of service and the quota depend on them. The annotation
`kubernetes.io/limit-ranger` lists them.

Source: plugin/pkg/admission/limitranger.
"""

from collections.abc import Mapping
from decimal import ROUND_CEILING, Decimal

from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, spec_of
from k8sfromscratch.api.registry import LIMIT_RANGES, PERSISTENT_VOLUME_CLAIMS, PODS
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.quota.amounts import Amount, Amounts, parse, sum_pod_limits, sum_pod_requests
from k8sfromscratch.core.view import View

ANNOTATION = "kubernetes.io/limit-ranger"
_MILLI_VALUE_MAX = Decimal((2**63 - 1) // 1000)
"""Ratios up to this value are compared exactly, and larger ones after rounding up."""


class LimitRanger(Plugin):
    name = "LimitRanger"
    resources = (PODS, PERSISTENT_VOLUME_CLAIMS)
    is_thread_safe = True

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        if request.resource != PODS or not _is_checked(request):
            return
        assert request.obj is not None
        for limit_range in view.list(LIMIT_RANGES, request.namespace):
            _set_defaults(request.obj, limit_range)

    def validate(self, request: AdmissionRequest, view: View) -> None:
        if not _is_checked(request):
            return
        assert request.obj is not None
        for limit_range in view.list(LIMIT_RANGES, request.namespace):
            items = spec_of(limit_range).get("limits") or ()
            problems = [
                text
                for item in items
                for text in (_check_pod if request.resource == PODS else _check_claim)(request.obj, item)
            ]
            if problems:
                raise request.forbidden(problems[0] if len(problems) == 1 else f"[{', '.join(problems)}]")


def _is_checked(request: AdmissionRequest) -> bool:
    """Returns whether the plugin checks the request: new and resized pods, and claims."""
    if request.obj is None or (request.old is not None and is_deleting(request.old)):
        return False
    if request.resource == PODS:
        return (request.operation, request.subresource) in (("CREATE", ""), ("UPDATE", "resize"))
    return (
        request.resource == PERSISTENT_VOLUME_CLAIMS
        and request.operation in ("CREATE", "UPDATE")
        and not request.subresource
    )


def _set_defaults(pod: Object, limit_range: Object) -> None:
    requests: dict[str, str] = {}
    limits: dict[str, str] = {}
    for item in spec_of(limit_range).get("limits") or ():
        if item.get("type") == "Container":
            requests |= item.get("defaultRequest") or {}
            limits |= item.get("default") or {}
    changes = []
    for kind, word in (("containers", "container"), ("initContainers", "init container")):
        for container in pod["spec"].get(kind) or ():
            changes += _set_missing(container, "requests", requests, f"request for {word}") + _set_missing(
                container, "limits", limits, f"limit for {word}"
            )
    if changes:
        pod["metadata"]["annotations"] = {
            **annotations_of(pod),
            ANNOTATION: f"LimitRanger plugin set: {'; '.join(changes)}",
        }


def _set_missing(container: Object, part: str, defaults: Mapping[str, str], what: str) -> list[str]:
    resources = container.get("resources") or {}
    missing = {name: amount for name, amount in defaults.items() if name not in (resources.get(part) or {})}
    if not missing:
        return []
    container["resources"] = {**resources, part: {**(resources.get(part) or {}), **missing}}
    # The pod is not validated yet, so the name can be missing.
    return [f"{', '.join(sorted(missing))} {what} {container.get('name', '')}"]


def _check_pod(pod: Object, item: Object) -> list[str]:
    kind, spec = item.get("type"), pod["spec"]
    if kind == "Pod":
        return _check_bounds("Pod", item, sum_pod_requests(pod), sum_pod_limits(pod))
    if kind != "Container":
        return []
    problems = []
    for container in [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]:
        resources = container.get("resources") or {}
        problems += _check_bounds("Container", item, parse(resources.get("requests")), parse(resources.get("limits")))
    return problems


def _check_claim(claim: Object, item: Object) -> list[str]:
    """Checks a claim. It has only requests, which the maximum also applies to."""
    if item.get("type") != "PersistentVolumeClaim":
        return []
    requests = parse((claim["spec"].get("resources") or {}).get("requests"))
    problems = [
        text
        for name, least in sorted(parse(item.get("min")).items())
        for text in _check_min("PersistentVolumeClaim", name, least, requests, {})
    ]
    for name, most in sorted(parse(item.get("max")).items()):
        what = f"maximum {name} usage per PersistentVolumeClaim is {most}"
        if name not in requests:
            problems.append(f"{what}.  No request is specified")
        elif requests[name].value > most.value:
            problems.append(f"{what}, but request is {requests[name]}")
    return problems


def _check_bounds(kind: str, item: Object, requests: Amounts, limits: Amounts) -> list[str]:
    problems = []
    for name, least in sorted(parse(item.get("min")).items()):
        problems += _check_min(kind, name, least, requests, limits)
    for name, most in sorted(parse(item.get("max")).items()):
        problems += _check_max(kind, name, most, requests, limits)
    for name, ratio in sorted(parse(item.get("maxLimitRequestRatio")).items()):
        problems += _check_ratio(kind, name, ratio, requests, limits)
    return problems


def _check_min(kind: str, name: str, least: Amount, requests: Amounts, limits: Amounts) -> list[str]:
    what = f"minimum {name} usage per {kind} is {least}"
    if name not in requests:
        return [f"{what}.  No request is specified"]
    if requests[name].value < least.value:
        return [f"{what}, but request is {requests[name]}"]
    if name in limits and limits[name].value < least.value:
        return [f"{what}, but limit is {limits[name]}"]
    return []


def _check_max(kind: str, name: str, most: Amount, requests: Amounts, limits: Amounts) -> list[str]:
    what = f"maximum {name} usage per {kind} is {most}"
    if name not in limits:
        return [f"{what}.  No limit is specified"]
    if limits[name].value > most.value:
        return [f"{what}, but limit is {limits[name]}"]
    if name in requests and requests[name].value > most.value:
        return [f"{what}, but request is {requests[name]}"]
    return []


def _check_ratio(kind: str, name: str, most: Amount, requests: Amounts, limits: Amounts) -> list[str]:
    what = f"{name} max limit to request ratio per {kind} is {most}"
    if name not in requests or not requests[name].value:
        return [f"{what}, but no request is specified or request is 0"]
    if name not in limits or not limits[name].value:
        return [f"{what}, but no limit is specified or limit is 0"]
    observed = limits[name].value / requests[name].value
    bound = most.value if most.value <= _MILLI_VALUE_MAX else most.value.to_integral_value(ROUND_CEILING)
    return [f"{what}, but provided ratio is {observed:.6f}"] if observed > bound else []
