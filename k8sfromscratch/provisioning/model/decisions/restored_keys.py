"""Compares the keys of a backup with those in use, and decides which ones a restored cluster gets."""

from collections.abc import Iterable
from dataclasses import replace

from k8sfromscratch.core.lifecycle.keys import (
    AUTHORITIES,
    ENCRYPTION_KEY,
    EXPOSED,
    HISTORY,
    MACHINES,
    MOVED_VOLUMES,
    PEOPLE,
    SPEC,
    KeySet,
    list_encryption_keys,
)

IDENTITY = (*(f"{name}.key" for name in AUTHORITIES), "sa.key")
LASTING = (MACHINES, MOVED_VOLUMES, HISTORY, PEOPLE)
"""These records also stay if the keys of a backup replace the others."""


def list_other_keys(used: KeySet | None, saved: KeySet) -> list[str]:
    """Returns the keys with which the saved data would not work: tokens would be invalid, or Secrets unreadable."""
    if used is None:
        return []
    other = [name for name in IDENTITY if used.files.get(name) != saved.files.get(name)]
    is_readable = set(list_encryption_keys(saved.files)) <= set(list_encryption_keys(used.files))
    return other if is_readable else [*other, ENCRYPTION_KEY]


def select_newest(copies: Iterable[KeySet]) -> KeySet | None:
    return max(copies, key=lambda keys: (keys.step, keys.revision), default=None)


def select_restored_keys(saved: KeySet, found: Iterable[KeySet | None]) -> KeySet:
    """Returns the keys in use if they fit the backup, and otherwise the backup's.

    The result is newer than all copies that were `found`, so that another control host cannot bring those back. It does
    not contain the record of the last deployment, because the machines may be new.
    """
    copies = [saved, *(keys for keys in found if keys and keys.cluster == saved.cluster)]
    newest = select_newest(copies) or saved
    if list_other_keys(newest, saved):
        listed = {name: text for name, text in newest.files.items() if name in LASTING}
        newest = replace(saved, step=newest.step + 1, revision=newest.revision, files={**saved.files, **listed})
    files = {name: text for name, text in newest.files.items() if name != SPEC}
    if newest.rotation:
        files[EXPOSED] = ""  # masters may have left since the backup, or leave with this restore
    return replace(newest, revision=newest.revision + 1, files=files)
