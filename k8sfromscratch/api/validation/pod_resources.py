"""Validates the requests and limits of a whole pod (KEP-2837) against those of its containers."""

from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.resources import amounts_of, is_pod_level, sum_container_requests
from k8sfromscratch.api.quantity import format_quantity, parse_quantity
from k8sfromscratch.api.validation.containers import validate_resources
from k8sfromscratch.api.validation.field import invalid, not_supported


def validate_pod_resources(spec: Object, path: str) -> list[Cause]:
    """`path` is that of the pod's field `resources`."""
    resources = spec["resources"]
    causes = validate_resources(resources, path)
    causes += [
        not_supported(f"{path}.{key}[{name}]", name, ("cpu", "hugepages-", "memory"))
        for key in ("limits", "requests")
        for name in resources.get(key) or ()
        if not is_pod_level(name)
    ]
    return causes + _check_requests(spec, path) + _check_limits(spec, path)


def _check_requests(spec: Object, path: str) -> list[Cause]:
    causes = []
    for name, amount in (spec["resources"].get("requests") or {}).items():
        total = sum_container_requests(spec, name)
        if total is not None and total > parse_quantity(amount):
            shown = format_quantity(total, "DecimalSI" if name == "cpu" else "BinarySI")
            detail = f"must be greater than or equal to aggregate container requests of {shown}"
            causes.append(invalid(f"{path}.requests[{name}]", amount, detail))
    return causes


def _check_limits(spec: Object, path: str) -> list[Cause]:
    limits = spec["resources"].get("limits") or {}
    return [
        invalid(
            f"{path}.containers[{index}][{name}].limits",
            amount,
            f"must be less than or equal to pod limits of {limits[name]}",
        )
        for index, container in enumerate(spec.get("containers") or ())
        for name, amount in amounts_of(container, "limits").items()
        if name in limits and parse_quantity(amount) > parse_quantity(limits[name])
    ]
