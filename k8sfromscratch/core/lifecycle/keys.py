"""The keys of a cluster as one value, which the control host and each master store.

The control host has them as files in its `pki` directory, and each master as one JSON file that only root can read:

    ca.crt, ca.key, sa.key, encryption.secret, …    the keys in use
    admin.key, kubelet-worker-1.key, …              the keys of all certificates
    next/, previous/, retiring/                     the other keys of a rotation (`rotation`)
    retired/                                        keys that were replaced. They are never deleted.

Certificates other than those of CAs are not part of the value. They change with each renewal, and can be issued again.
`step` and `revision` order the copies, so that an outdated control host cannot overwrite newer keys.
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import field
from typing import Any, Literal, get_args

from k8sfromscratch.common.records import record

AUTHORITIES = {
    "ca": "kubernetes-ca",
    "etcd/ca": "etcd-ca",
    "front-proxy-ca": "front-proxy-ca",
    "signer-ca": "kubernetes-signer-ca",
}
"""Name of the files → common name."""
ENCRYPTION_KEY = "encryption.secret"
ENCRYPTION_KEY_NAME = "encryption.name"
PASSWORDS = ("registry-password.secret", "monitoring-password.secret", "backup-password.secret")
"""Exist if the feature with that name is on. A rotation replaces them together with the keys of certificates."""
FIRST_KEY_NAME = "key1"
"""Name of the encryption key of a cluster that has never replaced it."""
CROSS_CERTIFICATES = "cross.crt"
"""The CA `ca`, signed by the CA that it has replaced. A client that trusts only that one can verify the apiserver."""
SPEC = "spec.json"
REVOCATIONS = "revoked-nodes.json"
MACHINES = "machines.json"
MOVED_VOLUMES = "moved-volumes.json"
HISTORY = "deployments.json"
PEOPLE = "people.json"
TAKEN = "rotation.taken"
"""Has the names of the users that have left with the keys, until a rotation has replaced all of these."""
DUE = "rotation.due"
"""Has the parts that a master or a user had when it left the cluster, and that no rotation has replaced since."""
EXPOSED = "rotation.exposed"
"""Exists if a machine has left with the new keys of the rotation in progress."""
NEXT = "next/"
PREVIOUS = "previous/"
RETIRING = "retiring/"
RETIRED = "retired/"
_RECORDS = (SPEC, REVOCATIONS, MACHINES, MOVED_VOLUMES, HISTORY, PEOPLE, TAKEN, DUE, EXPOSED)
_AUTHORITY_FILES = {f"{name.rpartition('/')[2]}.crt" for name in AUTHORITIES} | {CROSS_CERTIFICATES}

Part = Literal["certificates", "authorities", "service-account", "encryption"]
Stage = Literal["trust", "switch", "retire"]
PARTS: tuple[Part, ...] = get_args(Part)
Files = Mapping[str, str]
"""Relative path → content."""


@record
class Rotation:
    """A rotation in progress. `stage` is the state that deployments install, whether or not the machines have it."""

    parts: tuple[Part, ...]
    stage: Stage


@record
class KeySet:
    """`cluster` identifies the cluster through all rotations. `step` counts the stages of all rotations, and
    `revision` all other changes, such as the key of a new node.
    """

    cluster: str
    step: int = 0
    revision: int = 0
    rotation: Rotation | None = None
    files: Files = field(default_factory=dict, repr=False)


def is_stored(path: str) -> bool:
    """Returns whether a file of the `pki` directory belongs to the `KeySet`."""
    return not path.endswith(".crt") or path.rpartition("/")[2] in _AUTHORITY_FILES


def is_outdated(own: KeySet, other: KeySet) -> bool:
    """Returns whether `other` is a newer copy of the keys of the same cluster."""
    is_same = own.cluster == other.cluster or own.files.get("ca.key", "") == other.files.get("ca.key")
    return is_same and (own.step, own.revision) < (other.step, other.revision)


def has_other_records(own: KeySet, other: KeySet) -> bool:
    """Returns whether two control hosts have given the same revision to different deployments or people."""
    is_tie = (own.cluster, own.step, own.revision) == (other.cluster, other.step, other.revision)
    return is_tie and any(own.files.get(name) != other.files.get(name) for name in (HISTORY, PEOPLE))


def has_other_keys(own: KeySet, other: KeySet) -> bool:
    """Returns whether two copies differ in more than the records of deployments and people."""
    names = (own.files.keys() | other.files.keys()) - {HISTORY, PEOPLE}
    return own.step != other.step or any(own.files.get(name) != other.files.get(name) for name in names)


def hash_files(files: Files) -> str:
    return hashlib.sha256(json.dumps(dict(files), sort_keys=True).encode()).hexdigest()


def archive_lost_keys(before: Files, after: Files) -> dict[str, str]:
    """Returns `after`, and below `retired/` each key of `before` that `after` does not contain under any name."""
    kept = set(after.values())
    lost = {path: text for path, text in before.items() if text not in kept and path not in _RECORDS}
    folder = f"{RETIRED}replaced-{hash_files(lost)[:12]}/"
    return {**after} | {
        path if path.startswith(RETIRED) and path not in after else folder + path: text for path, text in lost.items()
    }


def join_trusted(files: Files, name: str) -> str:
    """Returns a CA certificate or public key, and during a rotation also the other one. The older one is first."""
    return files.get(PREVIOUS + name, "") + files[name] + files.get(NEXT + name, "")


def list_encryption_keys(files: Files) -> list[tuple[str, str]]:
    """Returns the name and the secret (base64) of each key that decrypts Secrets. The first one also encrypts them."""
    return [
        (files.get(folder + ENCRYPTION_KEY_NAME, FIRST_KEY_NAME).strip(), files[folder + ENCRYPTION_KEY].strip())
        for folder in ("", NEXT, PREVIOUS)
        if folder + ENCRYPTION_KEY in files
    ]


def describe_key_set(keys: KeySet) -> dict[str, Any]:
    """Returns all fields but the files as JSON values."""
    rotation = keys.rotation and {"parts": list(keys.rotation.parts), "stage": keys.rotation.stage}
    return {"cluster": keys.cluster, "step": keys.step, "revision": keys.revision, "rotation": rotation}


def format_key_set(keys: KeySet) -> str:
    return json.dumps(describe_key_set(keys) | {"files": dict(sorted(keys.files.items()))}, indent=1) + "\n"


def parse_key_set(text: str) -> KeySet:
    """Parses the result of `format_key_set` or `describe_key_set`. Raises ValueError, whose text contains no key."""
    try:
        found = json.loads(text)
        stated = found["rotation"]
        files = dict(found.get("files", {}))
        rotation = Rotation(tuple(stated["parts"]), stated["stage"]) if stated else None
        keys = KeySet(str(found["cluster"]), int(found["step"]), int(found["revision"]), rotation, files)
        if rotation and not (rotation.stage in get_args(Stage) and set(rotation.parts) <= set(PARTS)):
            raise ValueError("its rotation is unknown to this release")
    except (KeyError, TypeError) as error:
        raise ValueError("a field is missing or has the wrong type") from error
    for path, content in files.items():
        if not isinstance(content, str) or any(not part or part.startswith(".") for part in path.split("/")):
            raise ValueError(f"{path!r} is not a text file within the directory")
    return keys
