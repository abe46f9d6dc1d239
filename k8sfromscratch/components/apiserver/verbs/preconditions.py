"""Checks that an update or a patch means the present object: by its name, its uid and its resourceVersion."""

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.verbs.decisions.updates import VERSION_REQUIRED


def check_identity(call: Call, obj: Object, old: Object) -> None:
    """Checks the preconditions in the metadata of an object."""
    sent, old_metadata = obj["metadata"], old["metadata"]
    resource = call.served.resource
    check_name(obj, old_metadata["name"])
    # A patch cannot contain this precondition. Validation rejects a patch that changes the uid.
    if call.info.verb == "update":
        check_uid(resource, old_metadata["name"], sent.get("uid"), old_metadata["uid"])
    version = sent.get("resourceVersion")
    if version and version != "0":
        if version != old_metadata["resourceVersion"]:
            raise errors.conflict(resource.plural, old_metadata["name"], resource.group)
    elif call.served.custom is not None or call.served.stored in VERSION_REQUIRED:
        cause = errors.Cause(
            "FieldValueInvalid", "Invalid value: 0: must be specified for an update", "metadata.resourceVersion"
        )
        raise errors.invalid(resource.plural, old_metadata["name"], resource.group, [cause])


def check_name(obj: Object, name: str) -> None:
    """Raises BadRequest if the object has no name or another one than the path."""
    given = obj["metadata"].get("name")
    if not given:
        raise errors.BadRequest(
            f"the name of the object ({name} based on URL) was undeterminable: name must be provided"
        )
    if given != name:
        raise errors.BadRequest(f"the name of the object ({given}) does not match the name on the URL ({name})")


def check_uid(resource: Resource, name: str, uid: str | None, present: str) -> None:
    """Raises a conflict if an update names another object than the present one.

    `present` is "" if the object does not exist.
    """
    if uid and uid != present:
        raise errors.conflict(
            resource.plural,
            name,
            resource.group,
            f"Precondition failed: UID in precondition: {uid}, UID in object meta: {present}",
        )


def check_namespace(call: Call, body: Object) -> None:
    """Raises BadRequest if a Scale, Binding or Eviction names another namespace than the path. Webhooks may read it."""
    metadata = body.get("metadata")
    if call.namespace and isinstance(metadata, dict) and metadata.get("namespace") not in (None, "", call.namespace):
        raise errors.BadRequest("the namespace of the provided object does not match the namespace sent on the request")
