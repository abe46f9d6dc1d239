"""Remembers the secrets that this process has decrypted, so that no message repeats one.

kubectl, Helm, the apiserver and pods quote values in their errors. `ProvisioningError` therefore calls `hide` for each
message. sops encrypts all values by default, also names and paths. Messages need those, so they are no secrets.
"""

import re
from collections.abc import Iterator
from typing import Any

from k8sfromscratch.common.spellings import list_spellings
from k8sfromscratch.provisioning.plan import HIDDEN

NAMING_FIELDS = frozenset(
    ("apiVersion", "kind", "name", "namespace", "release", "provider", "address", "extends", "directory", "output")
) | {"runtime", "manifests", "deploy", "path", "kustomization", "chart", "values_files", "resources"}
"""Fields of objects, kustomizations and the cluster file that contain names or paths."""
FREE_FIELDS = frozenset(("data", "stringData", "values", "options"))
"""The user chooses the keys below these fields, so a `name` there can be a secret."""
WORD_MAX = 7
"""A secret up to this length is hidden only as a whole word, because it is also a part of other words."""

_secrets: set[bytes] = set()
_spellings: list[str] = []


def is_secret(location: tuple[str, ...], value: Any) -> bool:
    """Returns whether an encrypted value must stay out of messages. `location` has the keys that lead to it."""
    is_name = bool(location) and location[-1] in NAMING_FIELDS and not FREE_FIELDS.intersection(location)
    return not is_name or "://" in str(value)


def list_leaves(value: Any, location: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Yields each single value with the keys that lead to it. The items of a list have the keys of the list."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield from list_leaves(item, (*location, str(key)))
    elif isinstance(value, list):
        for item in value:
            yield from list_leaves(item, location)
    else:
        yield location, value


def remember(*secrets: bytes) -> None:
    if not _secrets.issuperset(secrets):
        _secrets.update(secrets)
        _spellings[:] = list_spellings(_secrets)


def forget() -> None:
    _secrets.clear()
    _spellings.clear()


def list_secrets() -> list[bytes]:
    return sorted(_secrets)


def hide(text: str) -> str:
    """Replaces the secrets, also in base64, in JSON and in URLs."""
    for spelling in _spellings:
        if spelling in text:
            pattern = re.escape(spelling)
            text = re.sub(pattern if len(spelling) > WORD_MAX else rf"(?<!\w){pattern}(?!\w)", HIDDEN, text)
    return text
