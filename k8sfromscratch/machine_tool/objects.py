"""Creates, updates and deletes the objects of the add-ons. Runs on a master.

Each object has an annotation with the hash of its manifest, and is written if the hash differs. Otherwise, a dry run
shows whether a user has changed it by hand (`drift`). Unchanged objects are not written.

A manifest with the annotation `k8sfromscratch.io/removed` names an object of an add-on that is turned off.
It is deleted if it has a hash. An object without a hash was created by a user and remains. So does a
CustomResourceDefinition that still has objects.

A manifest with the annotation `k8sfromscratch.io/replaceable` is a default that users can replace: an object without a
hash, or that a user has applied with kubectl, remains as it is. With the value `edited`, this also applies to objects
that a user has changed in another way, such as `kubectl edit`. The tool writes such objects as `kubectl apply
--server-side` does, so that a user's own manifest causes no conflict.

A workload with the annotation `k8sfromscratch.io/starts-on-demand` is created without pods (`core.on_demand`). A
manifest without it starts such a workload. A new object gets the `status` of its manifest.

Of a Node, only the labels and taints that a manifest has declared belong to the tool (`build_node_patch`).
"""

import hashlib
import json
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from k8sfromscratch.api.objects import annotations_of, is_deleting, labels_of, spec_of
from k8sfromscratch.core import on_demand
from k8sfromscratch.machine_tool import drift, layout
from k8sfromscratch.machine_tool.api import ANSWER_S, Api, Object, connect, read_manifests
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.nodes import list_bound_volumes

ANNOTATION = "k8sfromscratch.io/manifest-hash"
REMOVED = "k8sfromscratch.io/removed"
REPLACEABLE = "k8sfromscratch.io/replaceable"
MANAGER = "kubectl"
"""A user's own `kubectl apply --server-side` then causes no conflict."""
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
DECLARED = "k8sfromscratch.io/declared"
"""Annotation of a Node with the keys of the labels and taints that its last manifest had."""
MASTER_ROLE = "node-role.kubernetes.io/control-plane"
MASTER_TAINT = f"{MASTER_ROLE}:NoSchedule"
TAINT_WAITS = "k8sfromscratch.io/taint-waits-for-volumes"
"""Annotation in the manifest of a master. If it has run pods, it gets its taint only when it has no local volumes."""
ACTIONS = {"POST": "create", "PATCH": "update", "DELETE": "delete", "REPLACE": "replace"}
DISPOSABLE_KINDS = ("Deployment", "DaemonSet", "Service", "ConfigMap", "Binding", "Class")
"""Endings of the kinds whose objects hold no data, so that the tool can delete them and create them again."""
POLICIES = {
    "ValidatingAdmissionPolicyBinding": "validatingadmissionpolicybindings",
    "ValidatingAdmissionPolicy": "validatingadmissionpolicies",
}
POLL_S = 0.1
CONFLICTS_MAX = 10
"""Kubelets and controllers write a new Node several times in its first seconds."""


def method_for(manifest: Mapping[str, Any], digest: str, live: Mapping[str, Any] | None) -> str | None:
    """Returns the HTTP method that updates the live object to its manifest, or None if it is up to date."""
    present = {} if live is None else live["metadata"].get("annotations", {})
    annotations = manifest["metadata"].get("annotations", {})
    found = present.get(ANNOTATION)
    if live is None:
        return None if REMOVED in annotations else "POST"
    is_replaced = _is_replaced(manifest, live)
    if REMOVED in annotations:
        return "DELETE" if found and not is_replaced and "deletionTimestamp" not in live["metadata"] else None
    return None if found == digest or is_replaced else "PATCH"


def _is_replaced(manifest: Mapping[str, Any], live: Mapping[str, Any]) -> bool:
    rule = annotations_of(manifest).get(REPLACEABLE)
    present = annotations_of(live)
    is_users = ANNOTATION not in present or LAST_APPLIED in present
    return rule is not None and (is_users or (rule == "edited" and is_edited(live)))


def may_repair(manifest: Mapping[str, Any], live: Mapping[str, Any]) -> bool:
    """Returns whether a deployment takes back the changes by hand of an object whose manifest is unchanged.

    Users may edit a replaceable ConfigMap and enlarge a claim. An older definition could remove fields from its objects.
    """
    is_replaceable = REPLACEABLE in annotations_of(manifest)
    if is_replaceable and manifest["kind"] in ("ConfigMap", "CustomResourceDefinition"):
        return False
    if manifest["kind"] == "PersistentVolumeClaim" or is_removed(manifest) or is_deleting(live):
        return False
    return not (_is_replaced(manifest, live) or drift.is_customized(live))


def build_node_patch(manifest: Mapping[str, Any], live: Mapping[str, Any]) -> Object | None:
    """Returns the merge patch that gives a Node the labels and taints of its manifest, or None if it has them.

    Removes those that an earlier manifest had. Others' labels and taints stay. The masters' taint does not return
    after a user has removed it.
    """
    metadata = live["metadata"]
    present = spec_of(live).get("taints", [])
    labels = metadata.get("labels", {})
    wanted_labels = manifest["metadata"].get("labels", {})
    wanted = {_identify(taint): taint for taint in spec_of(manifest).get("taints", [])}
    declared = {"labels": sorted(wanted_labels), "taints": sorted(wanted)}
    before = _read_declared(manifest, live)
    was_tainted_master = MASTER_ROLE in labels and MASTER_TAINT in before["taints"]
    taints = [taint for taint in present if _identify(taint) in wanted or _identify(taint) not in before["taints"]]
    for identity, taint in wanted.items():
        values = [other.get("value", "") for other in taints if _identify(other) == identity]
        if values != [taint.get("value", "")] and not (identity == MASTER_TAINT and was_tainted_master):
            taints = [*(other for other in taints if _identify(other) != identity), taint]
    changes = {key: None for key in before["labels"] if key in labels and key not in wanted_labels}
    changes |= {key: value for key, value in wanted_labels.items() if labels.get(key) != value}
    if not changes and taints == present and declared == before:
        return None
    annotations = {DECLARED: json.dumps(declared) if wanted_labels or wanted else None}
    return {
        "metadata": {"resourceVersion": metadata.get("resourceVersion"), "labels": changes, "annotations": annotations},
        "spec": {"taints": taints},
    }


def _read_declared(manifest: Mapping[str, Any], live: Mapping[str, Any]) -> dict[str, list[str]]:
    """Returns the keys of the last manifest. A master without this record has its taint from its kubelet."""
    if record := live["metadata"].get("annotations", {}).get(DECLARED):
        return dict(json.loads(record))
    is_master = MASTER_ROLE in manifest["metadata"].get("labels", {})
    return {"labels": [], "taints": [MASTER_TAINT] if is_master else []}


def _postpone_taint(api: Api, manifest: Object, live: Object) -> Object:
    """Returns the manifest without the masters' taint, if this would keep the master's pods from their volumes."""
    has_run_pods = MASTER_ROLE in labels_of(live) and MASTER_TAINT not in _read_declared(manifest, live)["taints"]
    may_wait = has_run_pods and TAINT_WAITS in annotations_of(manifest)
    if not may_wait or live["metadata"]["name"] not in list_bound_volumes(api, [live]):
        return manifest
    taints = [taint for taint in manifest["spec"]["taints"] if _identify(taint) != MASTER_TAINT]
    return manifest | {"spec": {"taints": taints}}


def _identify(taint: Mapping[str, str]) -> str:
    return f"{taint['key']}:{taint['effect']}"


def is_edited(live: Mapping[str, Any]) -> bool:
    """Returns whether another client has changed a ConfigMap's data. The apiserver remembers the owner of each field."""
    owners = live["metadata"].get("managedFields", [])
    return any(owner["manager"] != MANAGER and "f:data" in owner.get("fieldsV1", {}) for owner in owners)


def remove_policies(api: Api, manifests: Sequence[Object]) -> None:
    """Deletes the admission policies that only a later release has, because they can reject the earlier add-ons.

    A policy without a hash remains. So does a copy of ours that a user has applied with kubectl.
    """
    known = {(manifest["kind"], manifest["metadata"]["name"]) for manifest in manifests}
    for kind, plural in POLICIES.items():
        path = f"/apis/admissionregistration.k8s.io/v1/{plural}"
        for live in (api.request("GET", path) or {}).get("items") or ():
            name = live["metadata"]["name"]
            annotations = live["metadata"].get("annotations", {})
            if ANNOTATION in annotations and LAST_APPLIED not in annotations and (kind, name) not in known:
                api.request("DELETE", f"{path}/{name}")


def is_removed(manifest: Mapping[str, Any]) -> bool:
    return REMOVED in manifest["metadata"].get("annotations", {})


def converge(api: Api, manifests: Sequence[Object], absent: Collection[str] = (), *, is_dry: bool) -> Iterator[str]:
    """Writes the objects that differ, unless `is_dry`. Yields each change, such as `update Deployment/coredns`.

    After a change by hand, the fields follow: `update Service/kube-dns (changed by hand: spec.selector.k8s-app)`.
    Does not create the Nodes in `absent`, whose machines this deployment does not install. Raises ApiFailure.
    """
    inspector = _Inspector(api)
    for manifest in manifests:
        name = manifest["metadata"]["name"]
        fields: Sequence[str] = ()
        if manifest["kind"] == "Node":
            method = _converge_node(api, manifest, name in absent, is_dry)
        else:
            method, fields = _converge_object(api, inspector, manifest, is_dry)
        if method:
            reason = f" (changed by hand: {', '.join(fields)})" if fields else ""
            yield f"{ACTIONS[method]} {manifest['kind']}/{name}{reason}"


class _Inspector:
    """Finds changes by hand with dry runs. It sends no further ones after a failure, because a dead webhook delays each."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self._has_dry_runs = True

    def find_repair(self, manifest: Object, live: Object) -> tuple[str | None, Sequence[str]]:
        """Returns the key of ACTIONS that repairs the object, or None, and the changed fields."""
        wanted = drift.omit_choices(manifest, live)
        result = None
        try:
            if self._has_dry_runs:
                result = _update(self._api, manifest, live, is_dry=True)
        except ApiFailure as error:
            if error.code == 422 and error.fields and manifest["kind"].endswith(DISPOSABLE_KINDS):
                return "REPLACE", error.fields
            self._has_dry_runs = error.code < 500
        fields = drift.list_changed_fields(wanted, live, result) if result else drift.list_lost_fields(wanted, live)
        return "PATCH" if fields else None, fields


def _converge_object(
    api: Api, inspector: _Inspector, manifest: Object, is_dry: bool
) -> tuple[str | None, Sequence[str]]:
    """Returns the key of ACTIONS, or None, and the fields that a user has changed."""
    digest = hashlib.sha256(json.dumps(manifest, sort_keys=True).encode()).hexdigest()[:16]
    manifest["metadata"].setdefault("annotations", {})[ANNOTATION] = digest
    live = api.get(manifest)
    method = method_for(manifest, digest, live)
    fields: Sequence[str] = ()
    if live and method is None and may_repair(manifest, live):
        method, fields = inspector.find_repair(manifest, live)
    if live and method == "DELETE" and manifest["kind"] == "CustomResourceDefinition" and api.list_instances(live):
        return None, ()
    if method and not is_dry:
        _write(api, method, manifest, live)
    return method, fields


def _write(api: Api, method: str, manifest: Object, live: Object | None) -> None:
    path = _wait_for_kind(api, manifest)
    if method == "DELETE":
        api.request("DELETE", path)
    elif live is None:
        _create(api, path, manifest)
    elif method == "REPLACE":
        api.request("DELETE", path)
        _wait_for_deletion(api, path)
        _create(api, path, manifest)
    elif manifest["kind"] == "PersistentVolumeClaim":
        _update_claim(api, path, manifest, live)
    else:
        if on_demand.is_waiting(live) and on_demand.ON_DEMAND not in annotations_of(manifest):
            api.request("PATCH", path, on_demand.build_start(live))
        _update(api, manifest, live, is_dry=False)


def _create(api: Api, path: str, manifest: Object) -> None:
    annotations = annotations_of(manifest)
    if REPLACEABLE in annotations:
        _apply(api, path, manifest, is_dry=False)
    else:
        created = on_demand.build_waiting(manifest) if on_demand.ON_DEMAND in annotations else manifest
        api.request("POST", path.rpartition("/")[0], created)
    if "status" in manifest:
        api.request("PATCH", f"{path}/status", {"status": manifest["status"]})


def _update(api: Api, manifest: Object, live: Object, *, is_dry: bool) -> Object | None:
    """Returns the resulting object. Fields that the manifest lacks stay in a user's object and in a customized one."""
    path = str(api.locate(manifest))
    patch = drift.omit_choices(manifest, live)
    if REPLACEABLE in annotations_of(manifest):
        return _apply(api, path, patch, is_dry=is_dry)
    if ANNOTATION in annotations_of(live) and not drift.is_customized(live):
        patch = drift.build_patch(patch, live)
    # A merge patch replaces whole lists. Merging ports by their number would mix up DNS's UDP and TCP ports.
    result: Object | None = api.request("PATCH", path + ("?dryRun=All" if is_dry else ""), patch)
    return result


def _apply(api: Api, path: str, manifest: Object, *, is_dry: bool) -> Object | None:
    query = f"fieldManager={MANAGER}&force=true" + ("&dryRun=All" if is_dry else "")
    result: Object | None = api.request("PATCH", f"{path}?{query}", manifest, "application/apply-patch+yaml")
    return result


def _wait_for_deletion(api: Api, path: str) -> None:
    deadline_s = time.monotonic() + ANSWER_S
    while api.request("GET", path):
        if time.monotonic() > deadline_s:
            raise ApiFailure(409, f"{path} still exists: check its finalizers, then deploy again")
        time.sleep(POLL_S)


def _update_claim(api: Api, path: str, manifest: Object, live: Object) -> None:
    """No volume can shrink, and those of local-path cannot grow. The error then names the remedy."""
    try:
        api.request("PATCH", path, manifest)
    except ApiFailure as error:
        size = live["spec"]["resources"]["requests"]["storage"]
        wanted = manifest["spec"]["resources"]["requests"]["storage"]
        if error.code not in (403, 422) or size == wanted:
            raise
        raise ApiFailure(
            error.code,
            f"the volume of {live['metadata']['name']} cannot be resized ({error.reason}): set its size back to {size},"
            " or turn the add-on off for one deployment, which deletes its data",
        ) from error


def _wait_for_kind(api: Api, manifest: Object) -> str:
    """Returns the object's path. An earlier manifest may have just defined its kind."""
    deadline_s = time.monotonic() + ANSWER_S
    while (path := api.locate(manifest)) is None:
        if time.monotonic() > deadline_s:
            raise ApiFailure(404, f"the apiserver does not serve {manifest['kind']} in {manifest['apiVersion']}")
        time.sleep(POLL_S)
    return path


def _converge_node(api: Api, manifest: Object, is_absent: bool, is_dry: bool) -> str | None:
    """A Node with labels or taints is created here if its kubelet has not registered it yet."""
    name = manifest["metadata"]["name"]
    conflicts = 0
    while True:
        live = api.get(manifest)
        wanted = _postpone_taint(api, manifest, live) if live else manifest
        patch = build_node_patch(wanted, live or {"metadata": {}})
        if patch is None or (live is None and is_absent):
            return None
        try:
            if not is_dry and live:
                api.request("PATCH", f"/api/v1/nodes/{name}", patch)
            elif not is_dry:
                labels = {"kubernetes.io/hostname": name, **patch["metadata"]["labels"]}
                metadata = {"name": name, "labels": labels, "annotations": patch["metadata"]["annotations"]}
                api.request("POST", "/api/v1/nodes", {**manifest, "metadata": metadata})
            return "PATCH" if live else "POST"
        except ApiFailure as error:
            conflicts += 1
            if error.code != 409 or conflicts == CONFLICTS_MAX:
                raise


def apply(manifests: Sequence[Object], absent: Collection[str], is_dry: bool) -> list[str]:
    """Returns the changes of `converge`."""
    return list(converge(connect(), manifests, absent, is_dry=is_dry))


def list_created(manifests: Sequence[Object], absent: Collection[str]) -> list[str]:
    """Returns the changes of `converge` in a cluster that does not exist yet. Runs on the control host."""

    def is_created(manifest: Object) -> bool:
        if manifest["kind"] == "Node":
            return (
                manifest["metadata"]["name"] not in absent and build_node_patch(manifest, {"metadata": {}}) is not None
            )
        return not is_removed(manifest)

    return [
        f"create {manifest['kind']}/{manifest['metadata']['name']}" for manifest in manifests if is_created(manifest)
    ]


def read_installed() -> list[Object]:
    """Returns the manifests on this master's disk."""
    files = sorted(Path(layout.MANIFESTS).glob("*.yaml"))
    return [manifest for file in files for manifest in read_manifests(file.read_text())]


def restore() -> None:
    """Applies the manifests on this master's disk, after they have gone back to an earlier release."""
    manifests = read_installed()
    apply(manifests, (), is_dry=False)
    remove_policies(connect(), manifests)


def exists(path: str) -> bool:
    return connect().request("GET", path) is not None
