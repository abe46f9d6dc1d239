"""Creates the objects of a partial restore in a running cluster. Only `replace_claim` changes an object of a user.

All functions raise ToolError and OSError, and can be repeated.
"""

from collections.abc import Iterator, Sequence

from k8sfromscratch.api.objects import annotations_of, is_deleting, key_of, spec_of, status_of
from k8sfromscratch.core.lifecycle.volume_copies import RESTORE_FROM
from k8sfromscratch.machine_tool.api import ANSWER_S, Api, Object, connect
from k8sfromscratch.machine_tool.errors import ApiFailure, ToolError
from k8sfromscratch.machine_tool.nodes import repeated
from k8sfromscratch.machine_tool.volumes import POLL_S, VOLUMES
from k8sfromscratch.machine_tool.waiting import repeat

CONFLICT = 409
INVALID = 422
DELETION_S = 4 * ANSWER_S


def _locate_claim(key: str) -> str:
    namespace, _, name = key.partition("/")
    return f"/api/v1/namespaces/{namespace}/persistentvolumeclaims/{name}"


def read_claims(keys: Sequence[str]) -> dict[str, Object]:
    """Returns those that exist. It first waits for the namespaces and claims that are being deleted."""
    api = connect()
    paths = {*map(_locate_claim, keys), *(f"/api/v1/namespaces/{key.partition('/')[0]}" for key in keys)}
    _wait_for_deletions(api, sorted(paths))
    return {key: claim for key in keys if (claim := api.request("GET", _locate_claim(key)))}


def _wait_for_deletions(api: Api, paths: Sequence[str]) -> None:
    for attempt in repeat(DELETION_S, POLL_S):
        ending = [found for path in paths if (found := api.request("GET", path)) and is_deleting(found)]
        if not ending:
            return
        if attempt.is_last:
            subject = f"{ending[0]['kind']} {key_of(ending[0])}"
            raise ToolError(
                f"the {subject} is still being deleted: stop its pods, and repeat the command when it is gone"
            )


def bind(namespace: Object, claim: Object, volume: Object) -> None:
    """Creates what is missing of the three. The volume is reserved for the claim, so that no empty one is provisioned."""
    api = connect()
    _create(api, namespace)
    _create(api, volume)
    _create_bound(api, claim, volume)


@repeated
def replace_claim(api: Api, earlier_uid: str, claim: Object, volume: Object) -> None:
    """Deletes a claim, and creates it with another volume. The pods that wait for the earlier one cannot keep it."""
    path = _locate_claim(key_of(claim))
    _create(api, volume)
    for attempt in repeat(ANSWER_S, POLL_S):
        live = api.request("GET", path)
        if not live or live["metadata"]["uid"] != earlier_uid:
            break
        if attempt.is_last:
            raise ToolError(f"the claim {key_of(claim)} cannot be replaced, because a controller keeps it")
        if is_deleting(live):
            api.request("PATCH", path, {"metadata": {"uid": earlier_uid, "finalizers": None}})
        else:
            api.request("DELETE", path, {"preconditions": {"uid": earlier_uid}})
    _create_bound(api, claim, volume)


def _create_bound(api: Api, claim: Object, volume: Object) -> None:
    key = key_of(claim)
    _create(api, claim)
    for attempt in repeat(ANSWER_S, POLL_S):
        live = api.request("GET", _locate_claim(key)) or {"metadata": {}}
        if status_of(live).get("phase") == "Bound":
            break
        if attempt.is_last:
            raise ToolError(
                f"the claim {key} does not bind to {key_of(volume)}: compare their sizes, classes and modes"
            )
    if spec_of(live)["volumeName"] != key_of(volume):
        raise ToolError(f"the claim {key} has got another volume meanwhile: repeat the command")


def end_restore(name: str) -> None:
    connect().request("PATCH", f"{VOLUMES}/{name}", {"metadata": {"annotations": {RESTORE_FROM: None}}})


def create_missing(namespace: Object, objects: Sequence[Object]) -> dict[str, list[str]]:
    """Returns the names of the `created` and the `existing` objects, and the `problems` of the others.

    An object gets its owners after all exist. With the earlier UIDs, the garbage collector would delete it.
    """
    api = connect()
    _wait_for_deletions(api, [f"/api/v1/namespaces/{key_of(namespace)}"])
    _create(api, namespace)
    result: dict[str, list[str]] = {"created": [], "existing": [], "problems": []}
    owned = []
    for wanted in objects:
        subject = f"{wanted['kind']} {wanted['metadata']['name']}"
        metadata = {key: value for key, value in wanted["metadata"].items() if key != "ownerReferences"}
        try:
            is_new = _create(api, wanted | {"metadata": metadata})
        except ToolError as error:
            result["problems"].append(f"the {subject} was not created: {error}")
            continue
        result["created" if is_new else "existing"].append(subject)
        owned += [wanted] if is_new and wanted["metadata"].get("ownerReferences") else []
    for wanted in owned:
        api.request("PATCH", str(api.locate(wanted)), {"metadata": {"ownerReferences": [*_find_owners(api, wanted)]}})
    return result


def _find_owners(api: Api, owned: Object) -> Iterator[Object]:
    for reference in owned["metadata"]["ownerReferences"]:
        metadata = {"name": reference["name"], "namespace": owned["metadata"]["namespace"]}
        if owner := api.get({"apiVersion": reference["apiVersion"], "kind": reference["kind"], "metadata": metadata}):
            yield reference | {"uid": owner["metadata"]["uid"]}


def _create(api: Api, wanted: Object) -> bool:
    """Returns false if the object exists. A Service whose addresses or node ports are taken gets new ones."""
    collection = api.collection(wanted)
    if collection is None:
        raise ToolError(f"the cluster has no kind {wanted['kind']} of {wanted['apiVersion']}: install its definition")
    if live := api.get(wanted):
        return wanted["kind"] == "ServiceAccount" and _complete_account(api, live, wanted)
    try:
        api.request("POST", collection, wanted)
    except ApiFailure as error:
        if error.code == CONFLICT:
            return False
        if (error.code, wanted["kind"]) != (INVALID, "Service"):
            raise
        api.request("POST", collection, release_addresses(wanted))
    return True


def _complete_account(api: Api, live: Object, wanted: Object) -> bool:
    """A controller creates the account `default` with its namespace. Returns true if it gets the saved settings."""
    is_untouched = live.keys() <= {"apiVersion", "kind", "metadata"} and not annotations_of(live)
    if wanted["metadata"]["name"] != "default" or not is_untouched:
        return False
    api.request("PATCH", str(api.locate(wanted)), wanted)
    return True


def release_addresses(service: Object) -> Object:
    """Returns the Service without what the apiserver has allocated for it."""
    spec = service["spec"]
    allocated = ("healthCheckNodePort", *(() if spec.get("clusterIP") == "None" else ("clusterIP", "clusterIPs")))
    ports = [{key: value for key, value in port.items() if key != "nodePort"} for port in spec.get("ports", ())]
    return service | {"spec": {key: value for key, value in spec.items() if key not in allocated} | {"ports": ports}}
