"""Writes objects with server-side apply. The add-ons use it on a master, and `manifests` on the control host.

    `compare` (dry runs) ─► no change
                         ─► update:   `take_fields`, if others' fields must leave ─► `apply`
                         ─► replace:  `delete` ─► `apply`

An apply removes only the fields that its manager alone owns. To remove any other field, the manager takes it first. The
callers decide which fields they take, and which objects they may replace. All functions raise ApiFailure and OSError.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass
from typing import Any, TypeVar

from k8sfromscratch.api.objects import TEMPLATE_GENERATION
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.waiting import wait_until

T = TypeVar("T")
FieldPath = tuple[str, ...]
"""The elements of a field in managedFields, such as `("f:spec", "f:ports", 'k:{"port":53,"protocol":"UDP"}')`."""

POLL_S = 0.1
CONFLICTS_MAX = 10
"""Controllers write the status of a workload or of a new Node several times within seconds."""
_VOLATILE = ("managedFields", "resourceVersion", "generation")
_DERIVED = f"metadata.annotations.{TEMPLATE_GENERATION}"
"""The apiserver changes it together with the template."""


@dataclass(frozen=True)
class Difference:
    """How a live object differs from its manifest. `fields` are paths such as `spec.selector`, without list items."""

    fields: tuple[str, ...] = ()
    is_contradicted: bool = False
    """The apply fails as long as `fields` contain a value that the manifest lacks: an earlier default, or another client's."""
    is_immutable: bool = False
    """Only a new object can have the manifest's `fields`."""

    @property
    def obstacles(self) -> list[FieldPath]:
        """The fields that the manager must take before its apply."""
        return [tuple(f"f:{name}" for name in field.split(".")) for field in self.fields if self.is_contradicted]


def retry_conflicts(attempt: Callable[[], T]) -> T:
    """Calls `attempt` again if another client has written the object since `attempt` has read it."""
    for _ in range(CONFLICTS_MAX):
        try:
            return attempt()
        except ApiFailure as error:
            if error.code != 409:
                raise
    return attempt()


def apply(
    api: Api, manifest: Object, manager: str, live: Object | None = None, *, is_dry: bool = False
) -> Object | None:
    """Does what `kubectl apply --server-side --force-conflicts` does. With `live`, a later write causes a conflict.

    Returns the resulting object, or None if its kind or its namespace does not exist.
    """
    path = api.locate(manifest)
    if path is None:
        return None
    query = f"fieldManager={manager}&force=true&fieldValidation=Strict" + ("&dryRun=All" if is_dry else "")
    body = _build_body(path, manifest, live)
    written: Object | None = api.request("PATCH", f"{path}?{query}", body, "application/apply-patch+yaml")
    return written


def _build_body(path: str, manifest: Object, live: Object | None) -> Object:
    metadata = dict(manifest["metadata"])
    if "/namespaces/" not in path.rpartition("/")[0]:
        metadata.pop("namespace", None)
    if live:
        metadata["resourceVersion"] = live["metadata"]["resourceVersion"]
    return manifest | {"metadata": metadata}


def compare(api: Api, manifest: Object, manager: str, live: Object) -> Difference:
    """Returns what `apply` would change. Raises ApiFailure if the apiserver would also reject a new object."""
    try:
        result = apply(api, manifest, manager, live, is_dry=True)
    except ApiFailure as error:
        if not _is_invalid(error):
            raise
        fields = tuple(dict.fromkeys(field.partition("[")[0] for field in error.fields))
        path = str(api.locate(manifest))
        if not _find_rejection(api, "PUT", path, _build_body(path, manifest, live)):
            return Difference(fields, is_contradicted=True)
        # The apiserver compares the name only after validation and admission have accepted the object.
        creation = _find_rejection(api, "POST", path.rpartition("/")[0], _build_body(path, manifest, None))
        if creation and (creation.code == 409 or "already allocated" in creation.reason):
            return Difference(fields, is_immutable=True)
        raise
    if result is None:
        raise ApiFailure(409, f"{api.locate(manifest)} was deleted meanwhile")
    changed = _list_differences(_select_content(live), _select_content(result))
    return Difference(tuple(field for field in changed if field != _DERIVED))


def _is_invalid(error: ApiFailure) -> bool:
    """A replacement must not evade a policy or a webhook, and does not get the node port of another Service."""
    has_other_cause = " denied " in error.reason or "already allocated" in error.reason
    return error.code == 422 and bool(error.fields) and not has_other_cause


def _find_rejection(api: Api, method: str, path: str, body: Object) -> ApiFailure | None:
    try:
        api.request(method, f"{path}?fieldValidation=Strict&dryRun=All", body)
    except ApiFailure as error:
        if method == "PUT" and error.code != 422:
            raise
        return error
    return None


def _select_content(live: Object) -> Object:
    """An object without `data` gets an empty one, so that a difference names the keys."""
    metadata = {key: value for key, value in live["metadata"].items() if key not in _VOLATILE}
    return {"data": {}} | live | {"metadata": metadata, "status": None}


def _list_differences(first: Any, second: Any, path: str = "") -> Iterator[str]:
    if isinstance(first, dict) and isinstance(second, dict):
        for key in sorted({*first, *second}):
            yield from _list_differences(first.get(key), second.get(key), f"{path}.{key}")
    elif first != second:
        yield path.removeprefix(".")


def list_owners(live: Mapping[str, Any]) -> list[Object]:
    """Returns the entries of managedFields, without those of the status and the scale."""
    return [entry for entry in live["metadata"].get("managedFields", ()) if not entry.get("subresource")]


def take_fields(api: Api, live: Object, manager: str, paths: Iterable[FieldPath], former: str = "") -> Object:
    """Makes the manager the owner of the fields, in place of `former` or of all others. Returns the object afterwards.

    The values stay. The manager's next apply removes those that its manifest lacks, and the apiserver sets their defaults.
    """
    taken: Object = {}
    entries = deepcopy(live["metadata"].get("managedFields", []))
    for path in paths:
        _add_fields(taken, path, {})
        for entry in entries:
            if former in ("", entry.get("manager")):
                _add_fields(taken, path, _pop_fields(entry.get("fieldsV1", {}), path))
    if not taken:
        return live
    own = next((entry for entry in entries if (entry.get("manager"), entry["operation"]) == (manager, "Apply")), None)
    if own is None:
        own = {"manager": manager, "operation": "Apply", "apiVersion": live["apiVersion"], "fieldsType": "FieldsV1"}
        entries.append(own)
    _add_fields(own.setdefault("fieldsV1", {}), (), taken)
    metadata = {
        "resourceVersion": live["metadata"]["resourceVersion"],
        "managedFields": [entry for entry in entries if entry.get("fieldsV1")],
    }
    return api.request("PATCH", str(api.locate(live)), {"metadata": metadata}) or live


def _add_fields(tree: Object, path: FieldPath, fields: Object) -> None:
    for element in path:
        tree = tree.setdefault(element, {})
    for element, children in fields.items():
        _add_fields(tree, (element,), children)


def _pop_fields(tree: Object, path: FieldPath) -> Object:
    """Also removes the parents that become empty, because an empty tree means that its field is owned."""
    first = path[0]
    rest = path[1:]
    if not rest:
        return dict(tree.pop(first, {}))
    if not tree.get(first):
        return {}
    fields = _pop_fields(tree[first], rest)
    if not tree[first]:
        del tree[first]
    return fields


def delete(api: Api, manifest: Object, within_s: float) -> bool:
    """Deletes an object, and returns whether it is gone in time. Its dependents follow in the background."""
    api.request("DELETE", f"{api.locate(manifest)}?propagationPolicy=Background")
    return wait_until(lambda: api.get(manifest) is None, within_s, POLL_S)
