"""Responses of webhooks. Each is a proper one with a single change."""

import base64
import gzip
import json
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from tests.search.cluster.extensions_beside_upstream.servers import JSON, Reply, Respond

ABSENT = object()
Change = Callable[[dict[str, Any]], Reply]


def _encode(review: Any) -> Reply:
    return Reply(json.dumps(review).encode())


def _set(changes: Mapping[str, Any]) -> Change:
    """The keys are paths with dots."""

    def change(review: dict[str, Any]) -> Reply:
        for path, value in changes.items():
            *parents, last = (int(key) if key.isdigit() else key for key in path.split("."))
            place: Any = review
            for key in parents:
                place = place[key]
            if value is ABSENT:
                place.pop(last, None)
            else:
                place[last] = value
        return _encode(review)

    return change


def _each(path: str, *values: Any, beside: Mapping[str, Any] = {}) -> dict[str, Change]:
    shown = (("absent" if value is ABSENT else json.dumps(value), value) for value in values)
    return {f"{path} = {text}": _set({**beside, path: value}) for text, value in shown}


def _edit(edit: Callable[[bytes], bytes], headers: Mapping[str, str] = JSON) -> Change:
    return lambda review: Reply(edit(_encode(review).body), headers=headers)


def _with(**fields: Any) -> Change:
    return lambda review: replace(_encode(review), **fields)


def _patch(text: str, encode: Callable[[bytes], bytes] = base64.b64encode) -> Change:
    return _set({"response.patchType": "JSONPatch", "response.patch": encode(text.encode()).decode()})


_TYPES = ("application/json; charset=utf-8", "Application/JSON", "text/plain; charset=utf-8", "application/yaml", "text/html")  # fmt: skip
_COMMON: Mapping[str, Change] = {
    "proper": _encode,
    **{f"status {status}": _with(status=status) for status in (201, 202, 206, 207, 299, 400, 403, 404, 500)},
    **{f"type {text}": _with(headers={"Content-Type": text}) for text in _TYPES},
    "no type": _with(headers={}),
    "gzip": _edit(gzip.compress, {**JSON, "Content-Encoding": "gzip"}),
    "empty body": _edit(lambda body: b""),
    "white space": _edit(lambda body: b"\n " + body + b"\r\n"),
    "text after the end": _edit(lambda body: body + b" done"),
    "byte order mark": _edit(lambda body: b"\xef\xbb\xbf" + body),
    "Latin-1 in a text": _edit(lambda body: b'{"note": "caf\xe9", ' + body[1:]),
    "half of a surrogate pair": _edit(lambda body: b'{"note": "\\ud83d", ' + body[1:]),
    "a number above 64 bits": _edit(lambda body: b'{"note": 123456789012345678901234567890, ' + body[1:]),
    "capital in a key": _edit(lambda body: body.replace(b'"response"', b'"Response"')),
    "a key twice": _edit(lambda body: b'{"response": null, ' + body[1:]),
    **_each("kind", ABSENT, "", "Other", None),
    **_each("apiVersion", ABSENT, "", "v1", None),
    **_each("request", None, {}),
    **_each("response", ABSENT, None, {}, []),
    **_each("response.uid", ABSENT, "", "other", None, 1),
    **_each("response.unknown", 1),
}
_ADD = '[{"op": "add", "path": "/data/b", "value": "2"}]'
_PATCHES = (
    *("[]", "null", "{}", " ", _ADD, f"{_ADD}\n"),
    '[{"op": "replace", "path": "/data/a", "value": "2"}]',
    '[{"op": "replace", "path": "/data/b", "value": "2"}]',
    '[{"op": "remove", "path": "/data/a", "value": null}]',
    '[{"op": "remove", "path": "/data/b"}]',
    '[{"op": "add", "path": "/data", "value": null}]',
    '[{"op": "add", "path": "/data/b", "value": null}]',
    '[{"op": "add", "path": "/data/b", "value": 2}]',
    '[{"op": "add", "path": "/data/b", "value": "2", "note": "x"}]',
    '[{"op": "add", "path": "/unknown", "value": 1}]',
    '[{"op": "add", "path": "/metadata/annotations/a", "value": "1"}]',
    '[{"op": "replace", "path": "/metadata/annotations", "value": {"a": "1"}}]',
    '[{"op": "remove", "path": "/metadata/creationTimestamp"}]',
    '[{"op": "add", "path": "/metadata/creationTimestamp", "value": null}]',
    '[{"op": "copy", "from": "/data/a", "path": "/data/b"}]',
    '[{"op": "move", "from": "/data/a", "path": "/data/b"}]',
    '[{"op": "test", "path": "/data/a", "value": "2"}]',
    '[{"op": "Add", "path": "/data/b", "value": "2"}]',
)
_DENIED = {"response.allowed": False}
ADMISSION: Mapping[str, Change] = {
    **_COMMON,
    **_each("response.allowed", ABSENT, None, False, "true", 1),
    **_each("response.status", None, {}, {"code": 200}, {"code": "200"}, {"message": None}, "fine", {"metadata": {}}),
    **_each("response.status", *({"code": code} for code in (0, 302, 403, 409, 500, 403.5)), [], beside=_DENIED),
    **_each("response.warnings", None, [], ["a"], [""], [None], ["a\nb"], "a", "", {}),
    **_each("response.auditAnnotations", None, {"a": "b"}, {"a b": "c"}, {"a": None}, {"a": 1}, []),
    **_each("response.patchType", None, "", "JSONPatch", "Other"),
    **_each("response.patch", None, "", [], "W10=", "W10"),
    **{f"patch {text}": _patch(text) for text in _PATCHES},
    "patch in lines": _patch(_ADD + " " * 80, base64.encodebytes),
    "patch of a denial": _set({**_DENIED, "response.patchType": "JSONPatch", "response.patch": "e30="}),
    "patch as a list of bytes": _set({"response.patchType": "JSONPatch", "response.patch": list(_ADD.encode())}),
}
_OBJECT = "response.convertedObjects.0"
CONVERSION: Mapping[str, Change] = {
    **_COMMON,
    **_each("response.result", ABSENT, None, {"status": "success"}, {"status": "Success", "code": 500}),
    **_each("response.convertedObjects", ABSENT, None, [], [{}]),
    **_each(f"{_OBJECT}.kind", ABSENT, "Other"),
    **_each(f"{_OBJECT}.apiVersion", ABSENT, "v2"),
    **_each(f"{_OBJECT}.size", ABSENT, None, 2.0, "large"),
    **_each(f"{_OBJECT}.metadata", ABSENT, {}),
    **_each(f"{_OBJECT}.metadata.name", ABSENT, "other"),
    **_each(f"{_OBJECT}.metadata.uid", ABSENT),
    **_each(f"{_OBJECT}.metadata.namespace", "", None, "other"),
    **_each(f"{_OBJECT}.metadata.labels", ABSENT, None, {}, {"b": "2"}, {"b c": "2"}, {"b": 2}, {"b": None}),
    **_each(f"{_OBJECT}.metadata.annotations", None, {"b": "2"}, {"b c": "2"}, []),
    **_each(f"{_OBJECT}.metadata.generation", ABSENT, 7),
    **_each(f"{_OBJECT}.metadata.creationTimestamp", None),
}


def respond_with(change: Change) -> Respond:
    def respond(path: str, review: Any) -> Reply:
        request = review.pop("request")
        response: dict[str, Any] = {"uid": request["uid"]}
        if review["kind"] == "ConversionReview":
            objects = [each | {"apiVersion": request["desiredAPIVersion"]} for each in request["objects"]]
            response |= {"result": {"status": "Success"}, "convertedObjects": objects}
        else:
            response |= {"allowed": True}
        return change(review | {"response": response})

    return respond
