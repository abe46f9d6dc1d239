"""Sums the requests of a pod: processors in thousandths, all other resources in their own unit, such as bytes."""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.pods.resources import sum_pod
from k8sfromscratch.api.quantity import parse_bytes, parse_cpu_m

NONZERO_CPU_M = 100
NONZERO_MEMORY = 200 * 1024 * 1024
"""The amounts that scores use for containers without requests, so that many such pods still spread over nodes. Upstream
uses the same values.
"""
_NONZERO = {"cpu": f"{NONZERO_CPU_M}m", "memory": NONZERO_MEMORY}

AMOUNT_MAX = 2**53
"""Larger amounts are reduced to this one, so that the sum of a node's pods fits into 64 bits."""


def pod_requests(spec: Mapping[str, Any], *, defaults: bool = False) -> dict[str, int]:
    """Returns the pod's effective requests.

    With `defaults`, containers without cpu or memory requests count with defaults.
    """
    total = sum_pod(spec, "requests", amount_of, _NONZERO if defaults else None)
    return {name: min(amount, AMOUNT_MAX) for name, amount in total.items()}


def amount_of(resource: str, quantity: Any) -> int:
    return min(parse_cpu_m(str(quantity)) if resource == "cpu" else parse_bytes(str(quantity)), AMOUNT_MAX)
