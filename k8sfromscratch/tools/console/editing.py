"""Reads and writes objects as YAML for the editor of the page.

    GET  /console/text/api/v1/…/NAME    the text of an object
    PUT  /console/text/api/v1/…/NAME    saves an edit, or returns its conflicts with other clients (`merge`)
    POST /console/text/api/v1/…         creates the object of a text; with `?item=N`, that item of a list

The page handles only texts, because JavaScript would round large numbers. The values come from the apiserver's parser.
Errors are the apiserver's. Those about a wrong type name no exact field, so this module adds it from the schema.
The answer to a write has `notes` about the parts of the text that are not stored (`unstored`).

If another client has replaced the object, the page asks before it applies the edit. The editor saves one object, and
cannot rename it. It rejects a field that the type does not have.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from typing import Any

import orjson

from k8sfromscratch.api import errors
from k8sfromscratch.api.encoding import yaml_body
from k8sfromscratch.api.encoding.yaml_text import to_yaml
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.decode import Schema, find_definition_name, find_schema
from k8sfromscratch.api.schema.wording import build_decode_message, format_path, sort_by_position
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.tools.console.merge import Conflict, merge, pair_items
from k8sfromscratch.tools.console.unstored import SERVER_METADATA, describe_creation, describe_edit

PREFIX = "/console/text"
ATTEMPTS_MAX = 20
"""Controllers can write an object several times in a row."""

Send = Callable[[str, str, bytes, str], Awaitable[Object]]
"""Sends a method, a path, a body and its media type to the apiserver. Returns the answer. Raises ApiError."""


async def answer_text(request: Request, send: Send) -> Object:
    """Raises ApiError."""
    path = request.raw_path.partition("?")[0].removeprefix(PREFIX)
    if request.method == "GET":
        return _describe(await send("GET", path, b"", ""))
    if request.method == "POST":
        return await _create(path, await request.read_body(), request.arg("item"), send)
    try:
        edit = orjson.loads(await request.read_body())
        original, edited = (yaml_body.parse(edit[name].encode())[0] for name in ("original", "edited"))
        accepted, has_status = edit["accepted"], edit["hasStatus"]
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise errors.BadRequest("an edit needs the fields original, edited, accepted and hasStatus") from error
    return await _save(path, original, edited, accepted, send, has_status=has_status)


async def _create(path: str, text: bytes, item: str, send: Send) -> Object:
    obj, _ = yaml_body.parse(text)
    if item:
        try:
            obj = obj["items"][int(item)]
        except (ValueError, LookupError, TypeError) as error:
            raise errors.BadRequest(f"the text has no item {item}") from error
        text = orjson.dumps(obj)
    try:
        created = await send("POST", f"{path}?fieldValidation=Strict", text, "application/yaml")
    except (errors.BadRequest, errors.Invalid) as error:
        raise _locate(error, obj, obj) from error
    schema = _find_schema(created)
    notes = describe_creation(obj, created, schema.root if schema else None)
    return {"name": created["metadata"]["name"], "notes": notes}


async def _save(
    path: str, original: Object, edited: Any, accepted: list[Object], send: Send, *, has_status: bool
) -> Object:
    """Returns the saved object's text, or all conflicts unless the user has `accepted` each of them.

    `has_status` is true if the type has the subresource `status`. Without it, users can edit the status.
    """
    _check_identity(original, edited)
    schema = _find_schema(original)
    old, own = (_remove_server_fields(obj, has_status=has_status) for obj in (original, edited))
    for _ in range(ATTEMPTS_MAX):
        latest = await send("GET", path, b"", "")
        merged, conflicts = merge(old, own, latest, schema.root if schema else None)
        if (uid := original["metadata"].get("uid")) != latest["metadata"].get("uid"):
            conflicts.insert(0, Conflict("metadata.uid", uid, latest["metadata"].get("uid")))
        shown = [_describe_conflict(conflict) for conflict in conflicts]
        if any(conflict not in accepted for conflict in shown):
            return {"conflicts": shown}
        try:
            patch = _build_patch(latest, merged)
            saved = await send("PATCH", f"{path}?fieldValidation=Strict", patch, "application/json-patch+json")
        except errors.Conflict:
            continue
        except (errors.BadRequest, errors.Invalid) as error:
            raise _locate(error, merged, edited) from error
        notes = describe_edit(original, edited, saved, schema.root if schema else None)
        is_changed = saved["metadata"].get("resourceVersion") != latest["metadata"].get("resourceVersion")
        return _describe(saved) | {"notes": notes, "isChanged": is_changed}
    raise errors.Conflict("other clients change this object all the time: save again")


def _check_identity(original: Object, edited: Any) -> None:
    """Raises Invalid if the text describes another object."""
    if not isinstance(edited, dict) or not isinstance(edited.get("metadata"), dict):
        raise errors.BadRequest("the text must be an object with apiVersion, kind and metadata")
    old, new = original["metadata"], edited["metadata"]
    fields = {
        "apiVersion": (original["apiVersion"], edited.get("apiVersion")),
        "kind": (original["kind"], edited.get("kind")),
        "metadata.name": (old["name"], new.get("name")),
        "metadata.namespace": (old.get("namespace"), new.get("namespace") or old.get("namespace")),
    }
    causes = [
        errors.Cause("FieldValueInvalid", f"must stay {before or 'empty'}. The page Create adds other objects.", field)
        for field, (before, after) in fields.items()
        if before != after
    ]
    if causes:
        raise errors.invalid(original["kind"], old["name"], "", causes)


def _remove_server_fields(obj: Object, *, has_status: bool) -> Object:
    metadata = {key: value for key, value in obj["metadata"].items() if key not in SERVER_METADATA}
    return {key: value for key, value in obj.items() if key != "status" or not has_status} | {"metadata": metadata}


def _build_patch(latest: Object, merged: Object) -> bytes:
    """Replaces the whole object if it still has the resourceVersion in its metadata.

    A PUT would do the same, but users of `kubectl edit` need only the permission to patch.
    """
    paths = {key: "/" + key.replace("~", "~0").replace("/", "~1") for key in latest | merged}
    added = [{"op": "add", "path": paths[key], "value": value} for key, value in merged.items()]
    return orjson.dumps([*added, *({"op": "remove", "path": paths[key]} for key in latest if key not in merged)])


def _describe(obj: Object) -> Object:
    metadata = {key: value for key, value in obj["metadata"].items() if key != "managedFields"}
    return {"text": to_yaml(obj | {"metadata": metadata}).decode(), "version": metadata.get("resourceVersion", "")}


def _describe_conflict(conflict: Conflict) -> Object:
    """The text of a missing field is empty."""
    edited, latest = ("" if value is None else to_yaml(value).decode() for value in (conflict.edited, conflict.latest))
    return {"field": conflict.field, "edited": edited, "latest": latest}


def _find_schema(obj: Object) -> Schema | None:
    """Returns None for a custom resource."""
    kind = str(obj.get("apiVersion")), str(obj.get("kind"))
    return find_schema(kind) if find_definition_name(*kind) else None


def _locate(error: errors.ApiError, sent: Any, written: Any) -> errors.ApiError:
    """Returns the error about the object `sent`, with the paths that its fields have in the user's text."""
    if not isinstance(written, dict):
        return error
    schema = _find_schema(written)
    listed: list[Mapping[str, str]] = (error.details or {}).get("causes") or []
    # The apiserver reports what it cannot decode without a field, or for the whole patch.
    causes = [errors.Cause(c.get("reason", ""), c.get("message", ""), c.get("field", "")) for c in listed]
    if causes := [cause for cause in causes if cause.field != "patch"]:
        paths = list(pair_items(sent, written, schema.root if schema else None))
        causes = [replace(cause, field=_move_path(cause.field, paths)) for cause in causes]
    elif schema:
        causes = _find_decoding_faults(written, schema)
    else:  # all types have the same metadata
        causes = _find_decoding_faults({"metadata": written.get("metadata")}, find_schema(("v1", "ConfigMap")))
    return errors.invalid(str(written.get("kind")), "", "", causes) if causes else error


def _move_path(field: str, paths: list[tuple[str, str]]) -> str:
    return next((new + field.removeprefix(old) for old, new in reversed(paths) if field.startswith(old)), field)


def _find_decoding_faults(obj: Object, schema: Schema) -> list[errors.Cause]:
    result = schema.check(obj)
    messages = {tuple(problem["loc"]): build_decode_message(schema.root, problem) for problem in result.problems}
    messages |= dict.fromkeys(result.unknown, "unknown field")
    return [errors.Cause("FieldValueInvalid", messages[at], format_path(at)) for at in sort_by_position(messages, obj)]
