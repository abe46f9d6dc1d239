"""Converts the bandwidth annotations of a pod to the argument of the CNI plugin `bandwidth`."""

from collections.abc import Mapping

from k8sfromscratch.api.quantity import parse_quantity


def read_bandwidth(annotations: Mapping[str, str]) -> dict[str, dict[str, int]]:
    """Returns the argument as containerd builds it, if the pod has a limit. Raises ValueError."""
    limits: dict[str, int] = {}
    for direction in ("ingress", "egress"):
        if (key := f"kubernetes.io/{direction}-bandwidth") in annotations:
            try:
                if not 10**3 <= (rate := parse_quantity(annotations[key])) <= 10**15:
                    raise ValueError("must be between 1k and 1P bits per second")
            except ValueError as error:
                raise ValueError(f"annotation {key}: {error}") from error
            limits |= {f"{direction}Rate": int(rate), f"{direction}Burst": 2**32 - 1}
    return {"bandwidth": limits} if limits else {}
