"""Recognizes without a request that an object is as its manifest has left it. Otherwise only a dry run can tell.

A server-side apply sets the manifest's values, and removes the manager's other fields. It changes nothing if the live
object has these values, and if `managedFields` shows that the manager owns exactly the manifest's fields:

    manifest  data: {a: "1"}        live  data: {a: "1", b: "2"}        owned  {"f:data": {"f:a": {}}}

Each doubt counts as a difference, such as a quantity that the apiserver spells in another way.
"""

import json
from typing import Any

from k8sfromscratch.api.objects import Object

_IDENTITY = ("apiVersion", "kind", "metadata")


def is_applied(manifest: Object, live: Object, manager: str) -> bool:
    wanted = {key: value for key, value in manifest.items() if key not in _IDENTITY}
    if metadata := {key: value for key, value in manifest["metadata"].items() if key not in ("name", "namespace")}:
        wanted["metadata"] = metadata
    for entry in live["metadata"].get("managedFields") or ():
        if (entry.get("manager"), entry.get("operation")) == (manager, "Apply") and not entry.get("subresource"):
            return entry.get("apiVersion") == manifest["apiVersion"] and _is_kept(
                wanted, live, entry.get("fieldsV1", {})
            )
    return False


def _is_kept(wanted: Any, live: Any, owned: Object) -> bool:
    """`owned` has a key for each field (`f:NAME`), keyed item (`k:KEYS`) or item of a set (`v:VALUE`)."""
    parts = {key: fields for key, fields in owned.items() if key != "."}
    if not parts:
        return _is_equal(wanted, live)
    if isinstance(wanted, dict) and isinstance(live, dict):
        return parts.keys() == {f"f:{name}" for name in wanted} and all(
            name in live and _is_kept(value, live[name], parts[f"f:{name}"]) for name, value in wanted.items()
        )
    if not (isinstance(wanted, list) and isinstance(live, list) and len(wanted) == len(live) == len(parts)):
        return False
    if all(key.startswith("v:") for key in parts):
        return _is_equal(wanted, live)
    keyed = [(json.loads(key[2:]), fields) for key, fields in parts.items() if key.startswith("k:")]
    return all(
        isinstance(found, dict)
        and any(keys.items() <= found.items() and _is_kept(item, found, fields) for keys, fields in keyed)
        for item, found in zip(wanted, live, strict=True)
    )


def _is_equal(first: Any, second: Any) -> bool:
    """Python takes `True` for 1."""
    return bool(first == second) and json.dumps(first, sort_keys=True) == json.dumps(second, sort_keys=True)
