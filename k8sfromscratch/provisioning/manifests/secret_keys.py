"""Decides which keys leave a Secret. No result for the user contains a value.

The apiserver copies `stringData` to `data`, and stores only that. Server-side apply records the manager as the owner of
`stringData.KEY`, so it never removes `data.KEY`. Our own manifests are therefore applied with `data` alone. Helm and
releases up to 0.37.1 apply `stringData`, and their keys need a removal of their own.
"""

import base64
from collections.abc import Collection

from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.provisioning.errors import CommandFailed

FIELDS = ("data", "stringData")


def is_secret(manifest: Object) -> bool:
    return (manifest["apiVersion"], manifest["kind"]) == ("v1", "Secret")


def list_keys(secret: Object) -> set[str]:
    return {key for field in FIELDS for key in secret.get(field) or ()}


def convert_string_data(manifest: Object) -> Object:
    """Returns a Secret with all its keys in `data`, and other objects as they are. Raises CommandFailed."""
    if not is_secret(manifest):
        return manifest
    converted = dict(manifest)
    name = manifest["metadata"]["name"]
    data = manifest.get("data") or {}
    texts = converted.pop("stringData", None) or {}
    if not (isinstance(data, dict) and isinstance(texts, dict)):
        raise CommandFailed(f"Secret/{name}: data and stringData must be maps of keys and values")
    for key, text in texts.items():
        if not isinstance(text, str | None):
            raise CommandFailed(f"Secret/{name}: stringData.{key} is not a text: put its value in quotes")
    encoded = {key: base64.b64encode((text or "").encode()).decode() for key, text in texts.items()}
    return converted | {"data": data | encoded}


def list_owners(live: Object, key: str, fields: Collection[str] = FIELDS) -> set[str]:
    """Returns the managers that have written the key through one of the fields."""
    return {
        entry["manager"]
        for entry in live["metadata"].get("managedFields", ())
        for field in fields
        if f"f:{key}" in entry.get("fieldsV1", {}).get(f"f:{field}", {})
    }


def list_leaving_keys(manifest: Object, live: Object, manager: str) -> list[str]:
    """Returns the keys of the live Secret that have left the manifest, and that belong only to the manager."""
    absent = sorted(list_keys(live) - list_keys(manifest))
    return [key for key in absent if {manager} in (list_owners(live, key), list_owners(live, key, ["data"]))]


def describe_removal(keys: Collection[str]) -> str:
    """Returns the reason for the plan, or "" without keys."""
    noun = "key" if len(keys) == 1 else "keys"
    return f"removes the {noun} {', '.join(keys)}" if keys else ""
