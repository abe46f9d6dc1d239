"""Sums the requests of a pod: processors in thousandths, all other resources in their own unit, such as bytes."""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.quantity import parse_bytes, parse_cpu_m

NONZERO_CPU_M = 100
NONZERO_MEMORY = 200 * 1024 * 1024
"""The amounts that scores use for containers without requests, so that many such pods still spread over nodes. Upstream
uses the same values.
"""

AMOUNT_MAX = 2**53
"""Larger amounts are reduced to this one, so that the sum of a node's pods fits into 64 bits."""


def pod_requests(spec: Mapping[str, Any], *, defaults: bool = False) -> dict[str, int]:
    """Returns the pod's effective requests.

    With `defaults`, containers without cpu or memory requests count with defaults.
    """
    total: dict[str, int] = {}
    for container in spec.get("containers") or ():
        _add(total, _container_requests(container, defaults))
    sidecars: dict[str, int] = {}
    peak: dict[str, int] = {}
    for container in spec.get("initContainers") or ():
        requests = _container_requests(container, defaults)
        if container.get("restartPolicy") == "Always":
            _add(sidecars, requests)
            _add(total, requests)
            step = dict(sidecars)
        else:
            step = dict(sidecars)
            _add(step, requests)
        _raise_to(peak, step)
    _raise_to(total, peak)
    for name, amount in ((spec.get("resources") or {}).get("requests") or {}).items():
        total[name] = amount_of(name, amount)  # pod-level resources (KEP-2837) replace the sum
    _add(total, {name: amount_of(name, amount) for name, amount in (spec.get("overhead") or {}).items()})
    return {name: min(amount, AMOUNT_MAX) for name, amount in total.items()}


def amount_of(resource: str, quantity: Any) -> int:
    return min(parse_cpu_m(str(quantity)) if resource == "cpu" else parse_bytes(str(quantity)), AMOUNT_MAX)


def _container_requests(container: Mapping[str, Any], defaults: bool) -> dict[str, int]:
    requests = (container.get("resources") or {}).get("requests") or {}
    requests = {name: amount_of(name, quantity) for name, quantity in requests.items()}
    if defaults:
        requests.setdefault("cpu", NONZERO_CPU_M)
        requests.setdefault("memory", NONZERO_MEMORY)
    return requests


def _add(total: dict[str, int], more: Mapping[str, int]) -> None:
    for name, amount in more.items():
        total[name] = total.get(name, 0) + amount


def _raise_to(total: dict[str, int], floor: Mapping[str, int]) -> None:
    for name, amount in floor.items():
        total[name] = max(total.get(name, 0), amount)
