"""Creates, updates and deletes the objects of the add-ons. Runs on a master.

`apply` compares and writes them, and `hand_changes` decides which of a user's changes stay. Unchanged objects are not
written. An annotation with the hash of the manifest marks an object as ours, and distinguishes a new manifest from a
change by hand.

A manifest with the annotation `k8sfromscratch.io/removed` names an object of an add-on that is turned off.
It is deleted if it has a hash. An object without a hash was created by a user and remains. So does a
CustomResourceDefinition that still has objects, and a Namespace that contains a user's objects.

A manifest with the annotation `k8sfromscratch.io/replaceable` is a default that users can replace: an object without a
hash, or that a user has applied with kubectl, remains as it is. With the value `edited`, this also applies to objects
that a user has changed in another way, such as `kubectl edit`.

A workload with the annotation `k8sfromscratch.io/starts-on-demand` is created without pods (`core.on_demand`). A
manifest without it starts such a workload. A new object gets the `status` of its manifest.

Of a Node, only the labels and taints that a manifest has declared belong to the tool (`build_node_patch`).
"""

import hashlib
import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from k8sfromscratch.api.objects import annotations_of, is_deleting, key_of, labels_of, spec_of
from k8sfromscratch.core import on_demand
from k8sfromscratch.machine_tool import hand_changes, layout
from k8sfromscratch.machine_tool.api import ANSWER_S, Api, Object, connect, read_manifests
from k8sfromscratch.machine_tool.apply import (
    POLL_S,
    Difference,
    FieldPath,
    apply,
    compare,
    delete,
    retry_conflicts,
    take_fields,
)
from k8sfromscratch.machine_tool.errors import ApiFailure, ToolError
from k8sfromscratch.machine_tool.hand_changes import EARLIER_MANAGER, KUBECTL, MANAGER, is_customized
from k8sfromscratch.machine_tool.nodes import list_bound_volumes
from k8sfromscratch.machine_tool.waiting import wait_until

ANNOTATION = "k8sfromscratch.io/manifest-hash"
REMOVED = "k8sfromscratch.io/removed"
REPLACEABLE = "k8sfromscratch.io/replaceable"
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
DECLARED = "k8sfromscratch.io/declared"
"""Annotation of a Node with the keys of the labels and taints that its last manifest had."""
MASTER_ROLE = "node-role.kubernetes.io/control-plane"
MASTER_TAINT = f"{MASTER_ROLE}:NoSchedule"
TAINT_WAITS = "k8sfromscratch.io/taint-waits-for-volumes"
"""Annotation in the manifest of a master. If it has run pods, it gets its taint only when it has no local volumes."""
DISPOSABLE_KINDS = ("Deployment", "DaemonSet", "Service", "ConfigMap", "Binding", "Class")
"""Endings of the kinds whose objects hold no data, so that the tool can delete them and create them again."""
POLICIES = {
    "ValidatingAdmissionPolicyBinding": "validatingadmissionpolicybindings",
    "ValidatingAdmissionPolicy": "validatingadmissionpolicies",
}
CLAIM = "PersistentVolumeClaim"
AUTOMATIC = ("Event", "Endpoints", "ServiceAccount/default", "ConfigMap/kube-root-ca.crt")
"""Controllers create these objects without an owner."""


def choose_action(manifest: Mapping[str, Any], digest: str, live: Mapping[str, Any] | None) -> str | None:
    """Returns `create`, `update` or `delete`, or None if the live object has the manifest's hash or belongs to a user."""
    present = {} if live is None else live["metadata"].get("annotations", {})
    annotations = manifest["metadata"].get("annotations", {})
    found = present.get(ANNOTATION)
    if live is None:
        return None if REMOVED in annotations else "create"
    is_replaced = _is_replaced(manifest, live)
    if REMOVED in annotations:
        return "delete" if found and not is_replaced and "deletionTimestamp" not in live["metadata"] else None
    return None if found == digest or is_replaced else "update"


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
    if manifest["kind"] == CLAIM or is_removed(manifest) or is_deleting(live):
        return False
    return not (_is_replaced(manifest, live) or is_customized(live))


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
    if not may_wait or live["metadata"]["name"] not in list_bound_volumes(
        api.list_items("/api/v1/persistentvolumes"), [live]
    ):
        return manifest
    taints = [taint for taint in manifest["spec"]["taints"] if _identify(taint) != MASTER_TAINT]
    return manifest | {"spec": {"taints": taints}}


def _identify(taint: Mapping[str, str]) -> str:
    return f"{taint['key']}:{taint['effect']}"


def is_edited(live: Mapping[str, Any]) -> bool:
    """Returns whether another client has changed a ConfigMap's data. The apiserver remembers the owner of each field."""
    owners = live["metadata"].get("managedFields", [])
    return any(owner["manager"] != KUBECTL and "f:data" in owner.get("fieldsV1", {}) for owner in owners)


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
    addons = _Addons(api, is_dry)
    for manifest in manifests:
        name = manifest["metadata"]["name"]
        fields: Sequence[str] = ()
        if manifest["kind"] == "Node":
            action = retry_conflicts(partial(_converge_node, api, manifest, name in absent, is_dry))
        else:
            action, fields = retry_conflicts(partial(addons.converge, manifest))
        if action:
            reason = f" (changed by hand: {', '.join(fields)})" if fields else ""
            yield f"{action} {manifest['kind']}/{name}{reason}"


class _Addons:
    """It sends no further dry runs after one has failed, because a dead webhook delays each."""

    def __init__(self, api: Api, is_dry: bool) -> None:
        self._api = api
        self._is_dry = is_dry
        self._has_dry_runs = True

    def converge(self, manifest: Object) -> tuple[str | None, Sequence[str]]:
        """Returns the action or None, and the fields that a user has changed."""
        digest = hashlib.sha256(json.dumps(manifest, sort_keys=True).encode()).hexdigest()[:16]
        metadata = manifest["metadata"] | {"annotations": annotations_of(manifest) | {ANNOTATION: digest}}
        manifest = manifest | {"metadata": metadata}
        live = self._api.get(manifest)
        action = choose_action(manifest, digest, live)
        fields: Sequence[str] = ()
        if live and action is None and may_repair(manifest, live):
            action, fields = self._find_repair(hand_changes.keep_choices(manifest, live), live)
        if (
            live
            and action == "delete"
            and live["kind"] == "CustomResourceDefinition"
            and self._api.list_instances(live)
        ):
            return None, ()
        if live and action == "delete" and live["kind"] == "Namespace":
            return self._remove_namespace(live), ()
        if action and not self._is_dry:
            self._write(action, manifest, live)
        return action, fields

    def _remove_namespace(self, live: Object) -> str:
        """Returns the action. A namespace with objects of a user loses only ours, and then belongs to the user."""
        api = self._api
        path = str(api.locate(live))
        contents = list(api.list_contents(live["metadata"]["name"]))
        uids = {found["metadata"]["uid"] for found in contents}
        is_shared = any(_is_users(found, uids) for found in contents)
        if not self._is_dry and is_shared:
            for own in (found for found in contents if ANNOTATION in annotations_of(found)):
                api.request("DELETE", str(api.locate(own)))
            api.request("PATCH", path, {"metadata": {"annotations": {ANNOTATION: None}}})
        elif not self._is_dry:
            api.request("DELETE", path)
        return "update" if is_shared else "delete"

    def _find_repair(self, wanted: Object, live: Object) -> tuple[str | None, Sequence[str]]:
        difference = self._compare(wanted, live)
        if difference.is_immutable and wanted["kind"].endswith(DISPOSABLE_KINDS):
            return "replace", difference.fields
        added = [path for path, manager in _list_added_fields(wanted, live) if manager != EARLIER_MANAGER]
        fields = list(dict.fromkeys((*difference.fields, *map(hand_changes.name_field, added))))
        return "update" if fields else None, fields

    def _compare(self, wanted: Object, live: Object) -> Difference:
        try:
            if self._has_dry_runs:
                return compare(self._api, wanted, _choose_manager(wanted), live)
        except ApiFailure as error:
            if error.code == 409:
                raise
            self._has_dry_runs = error.code < 500
        return Difference(tuple(hand_changes.list_lost_fields(wanted, live)))

    def _write(self, action: str, manifest: Object, live: Object | None) -> None:
        if action == "delete":
            self._api.request("DELETE", str(self._api.locate(manifest)))
        elif live is None:
            self._create(manifest)
        elif action == "replace":
            if not delete(self._api, manifest, ANSWER_S):
                raise ToolError(f"{self._api.locate(manifest)} still exists: check its finalizers, then deploy again")
            self._create(manifest)
        elif manifest["kind"] == CLAIM:
            _update_claim(self._api, manifest, live)
        else:
            self._update(manifest, live)

    def _create(self, manifest: Object) -> None:
        """An earlier manifest may have just defined the kind."""
        created = on_demand.build_waiting(manifest) if on_demand.ON_DEMAND in annotations_of(manifest) else manifest
        if not wait_until(lambda: apply(self._api, created, _choose_manager(manifest)), ANSWER_S, POLL_S):
            raise ToolError(f"the cluster lacks the kind or the namespace of {manifest['kind']}/{key_of(manifest)}")
        if "status" in manifest:
            self._api.request("PATCH", f"{self._api.locate(manifest)}/status", {"status": manifest["status"]})

    def _update(self, manifest: Object, live: Object) -> None:
        """A customized object loses only what an earlier manifest had, and what contradicts this one."""
        api = self._api
        manager = _choose_manager(manifest)
        if on_demand.is_waiting(live) and on_demand.ON_DEMAND not in annotations_of(manifest):
            live = api.request("PATCH", str(api.locate(live)), on_demand.build_start(live))
        wanted = hand_changes.keep_choices(manifest, live)
        former = EARLIER_MANAGER if is_customized(live) else ""
        added = [path for path, owner in _list_added_fields(wanted, live) if former in ("", owner)]
        live = take_fields(api, live, manager, added, former)
        live = take_fields(api, live, manager, self._compare(wanted, live).obstacles)
        apply(api, wanted, manager, live)


def _is_users(found: Object, uids: Collection[str]) -> bool:
    """`uids` are those of the namespace's objects. An owner outside of it, such as an operator's resource, is a user's."""
    is_owned = any(owner["uid"] in uids for owner in found["metadata"].get("ownerReferences") or ())
    is_automatic = found["kind"] in AUTOMATIC or f"{found['kind']}/{found['metadata']['name']}" in AUTOMATIC
    return not (is_automatic or ANNOTATION in annotations_of(found) or is_owned)


def _choose_manager(manifest: Object) -> str:
    return KUBECTL if REPLACEABLE in annotations_of(manifest) else MANAGER


def _list_added_fields(wanted: Object, live: Object) -> list[tuple[FieldPath, str]]:
    """Users may add fields to an object that they can replace."""
    return [] if REPLACEABLE in annotations_of(wanted) else hand_changes.list_added_fields(wanted, live)


def _update_claim(api: Api, manifest: Object, live: Object) -> None:
    """No volume can shrink, and those of some classes cannot grow. The error then names the remedy."""
    try:
        apply(api, manifest, MANAGER)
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


def _converge_node(api: Api, manifest: Object, is_absent: bool, is_dry: bool) -> str | None:
    """A Node with labels or taints is created here if its kubelet has not registered it yet.

    Server-side apply would replace the taints of controllers and users, because their list is one field.
    """
    name = manifest["metadata"]["name"]
    live = api.get(manifest)
    wanted = _postpone_taint(api, manifest, live) if live else manifest
    patch = build_node_patch(wanted, live or {"metadata": {}})
    if patch is None or (live is None and is_absent):
        return None
    if not is_dry and live:
        api.request("PATCH", f"/api/v1/nodes/{name}", patch)
    elif not is_dry:
        labels = {"kubernetes.io/hostname": name, **patch["metadata"]["labels"]}
        metadata = {"name": name, "labels": labels, "annotations": patch["metadata"]["annotations"]}
        api.request("POST", "/api/v1/nodes", {**manifest, "metadata": metadata})
    return "update" if live else "create"


def deploy(manifests: Sequence[Object], absent: Collection[str], is_dry: bool) -> list[str]:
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
    deploy(manifests, (), is_dry=False)
    remove_policies(connect(), manifests)


def exists(path: str) -> bool:
    return connect().request("GET", path) is not None
