"""Matches tolerations with taints: those of pods with nodes, and those of claims with devices."""

from collections.abc import Iterable, Mapping
from typing import Any


def tolerates(toleration: Mapping[str, Any], taint: tuple[str, str, str]) -> bool:
    """Returns whether the toleration matches the key, value and effect of a taint.

    An empty key or effect matches all. `Exists` ignores the value. Source: `Toleration.ToleratesTaint` in k8s.io/api.
    """
    key, value, effect = taint
    if toleration.get("effect") and toleration["effect"] != effect:
        return False
    if toleration.get("key") and toleration["key"] != key:
        return False
    operator = toleration.get("operator") or "Equal"
    return operator == "Exists" or (operator == "Equal" and (toleration.get("value") or "") == value)


def find_tolerations(tolerations: Iterable[Mapping[str, Any]], taint: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Returns the tolerations that match a Taint or a DeviceTaint, in their order."""
    parts = taint["key"], taint.get("value") or "", taint.get("effect") or ""
    return [toleration for toleration in tolerations if tolerates(toleration, parts)]
