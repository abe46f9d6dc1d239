"""Matches the tolerations of a pod with the taints of a node."""

from collections.abc import Mapping
from typing import Any


def tolerates(toleration: Mapping[str, Any], taint: tuple[str, str, str]) -> bool:
    """Returns whether the toleration matches the taint: an empty key with Exists matches all keys, an empty effect all
    effects.
    """
    key, value, effect = taint
    if toleration.get("effect") and toleration["effect"] != effect:
        return False
    if toleration.get("key") and toleration["key"] != key:
        return False
    operator = toleration.get("operator") or "Equal"
    if operator == "Exists":
        return True
    return bool(toleration.get("key")) and operator == "Equal" and (toleration.get("value") or "") == value
