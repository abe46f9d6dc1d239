"""The stages in which a cluster replaces its keys without locking out a machine or a pod.

    stage     machines trust   machines use   before the next stage
    trust     old and new      old            pods and extension apiservers have both CAs
    switch    old and new      new            pods have new tokens, and no Secret is encrypted with the old key
    retire    new              new

`advance` moves the files of a `KeySet` to the next stage, and an ordinary deployment installs them. A stage ends only
when all machines have it. Two machines are therefore at most one stage apart, and each trusts what the other uses.
`tasks.rotate` runs the stages, and `components.pki.conditions` checks their conditions on the machines.

A machine that leaves in between takes new keys with it. The rotation then ends as usual, and another one follows.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from typing import Literal

from k8sfromscratch.core.lifecycle.keys import (
    AUTHORITIES,
    CROSS_CERTIFICATES,
    DUE,
    ENCRYPTION_KEY,
    ENCRYPTION_KEY_NAME,
    EXPOSED,
    NEXT,
    PARTS,
    PASSWORDS,
    PREVIOUS,
    RETIRED,
    RETIRING,
    TAKEN,
    Files,
    KeySet,
    Part,
    Rotation,
    Stage,
)

Condition = Literal["bundles", "kubelets", "tokens", "secrets"]

FILES: Mapping[Part, tuple[str, ...]] = {
    "certificates": (),
    "authorities": (*(f"{name}.{suffix}" for name in AUTHORITIES for suffix in ("crt", "key")), CROSS_CERTIFICATES),
    "service-account": ("sa.key", "sa.pub"),
    "encryption": (ENCRYPTION_KEY, ENCRYPTION_KEY_NAME),
}
"""The files that a rotation creates at its beginning. Certificates get new keys when they are issued again."""
_CONDITIONS: Mapping[tuple[Stage, Part], Condition] = {
    ("trust", "authorities"): "bundles",
    ("switch", "authorities"): "kubelets",
    ("switch", "service-account"): "tokens",
    ("switch", "encryption"): "secrets",
}


def is_exposed_by(running: Rotation | None, *, is_master: bool) -> bool:
    """Returns whether a machine that leaves now has new keys. Of a worker's, only kube-proxy's is not revoked."""
    return running is not None and (is_master or ("authorities" in running.parts and running.stage != "trust"))


def mark_keys_taken(keys: KeySet, names: Iterable[str]) -> dict[str, str]:
    """Returns the records for users that leave with all keys, also with the new ones of a rotation in progress."""
    files = {DUE: " ".join(PARTS), TAKEN: " ".join(sorted({*list_takers(keys), *names}))}
    return files | ({EXPOSED: ""} if keys.rotation else {})


def list_takers(keys: KeySet) -> list[str]:
    return keys.files.get(TAKEN, "").split()


def list_due_parts(keys: KeySet) -> list[str]:
    return keys.files.get(DUE, "").split()


def find_useful_rotation(keys: KeySet) -> Rotation | None:
    """Returns the rotation in progress, or None if a new one must begin."""
    return None if EXPOSED in keys.files else keys.rotation


def select_next_parts(names: Collection[str], keys: KeySet) -> tuple[Part, ...]:
    """The same as `select_parts`. A rotation that follows an exposed one also replaces all parts of that one."""
    running = find_useful_rotation(keys)
    exposed = keys.rotation.parts if keys.rotation and not running else ()
    return select_parts([*names, *exposed] if names else (), running)


def take_step(keys: KeySet, parts: tuple[Part, ...], create_keys: Callable[[KeySet], Files]) -> KeySet:
    """Returns the next stage on the way to new keys for `parts` that no departed machine has."""
    following = advance(keys) if keys.rotation else keys
    if following.rotation or find_useful_rotation(keys):
        return following
    return begin(following, parts, create_keys(following))


def select_parts(names: Iterable[str], running: Rotation | None) -> tuple[Part, ...]:
    """Returns the parts to replace. Without names, these are the parts of the running rotation, or all.

    Raises ValueError if a name is unknown, or if the running rotation replaces other parts.
    """
    wanted = set(names)
    if unknown := wanted - set(PARTS):
        raise ValueError(f"{', '.join(sorted(unknown))} cannot be rotated: choose from {', '.join(PARTS)}")
    if not wanted:
        return running.parts if running else PARTS
    parts = tuple(part for part in PARTS if part in wanted or (part == "certificates" and "authorities" in wanted))
    if running and running.parts != parts:
        raise ValueError(f"a rotation of {', '.join(running.parts)} is in progress: complete it first, without parts")
    return parts


def begin(keys: KeySet, parts: tuple[Part, ...], fresh: Files) -> KeySet:
    """Returns the first stage. `fresh` contains new `FILES` of the parts."""
    assert keys.rotation is None
    added = {NEXT + name: fresh[name] for part in parts for name in FILES[part]}
    kept = {path: text for path, text in keys.files.items() if path not in (EXPOSED, DUE)}
    if due := [part for part in list_due_parts(keys) if part not in parts]:
        kept[DUE] = " ".join(due)
    begun = replace(keys, step=keys.step + 1, rotation=Rotation(parts, "trust"), files=kept | added)
    return begun if added else advance(begun)


def advance(keys: KeySet) -> KeySet:
    """Returns the next stage, or the keys without a rotation after the last one. No key is lost."""
    assert keys.rotation is not None
    parts = keys.rotation.parts
    stage = keys.rotation.stage
    files = keys.files
    following: Rotation | None = None
    if stage == "trust":
        replaced = {name for part in parts for name in FILES[part]}
        if "certificates" in parts:
            replaced |= {path for path in files if _is_key_of_certificate(path) or path in PASSWORDS}
        files = {PREVIOUS + path if path in replaced else path: text for path, text in files.items()}
        files = _move(files, NEXT, "")
        following = Rotation(parts, "switch")
    elif stage == "switch" and any(FILES[part] for part in parts):
        files = _move(files, PREVIOUS, RETIRING)
        following = Rotation(parts, "retire")
    else:
        files = _move(files, PREVIOUS if stage == "switch" else RETIRING, f"{RETIRED}{keys.step}/")
        if DUE not in files:
            files = {path: text for path, text in files.items() if path != TAKEN}
    return replace(keys, step=keys.step + 1, rotation=following, files=files)


def list_conditions(rotation: Rotation | None) -> list[Condition]:
    """Returns what must be true in the cluster before the next stage, after all machines have this one."""
    if rotation is None:
        return []
    return [_CONDITIONS[rotation.stage, part] for part in rotation.parts if (rotation.stage, part) in _CONDITIONS]


def find_missing_machines(listed: Iterable[str], deployed: Collection[str]) -> list[str]:
    """Returns an obstacle for each machine that this run does not deploy. The next stage would lock it out."""
    remedy = "repair it, or remove it from the cluster; `kfs cluster check` shows how"
    return [f"{name} is unreachable, has failed or is excluded: {remedy}" for name in listed if name not in deployed]


def find_unlisted_nodes(listed: Collection[str], nodes: Iterable[str]) -> list[str]:
    """Returns an obstacle for each Node of the API that deployments do not reach."""
    remedy = "add it, or remove it from the cluster; `kfs cluster check` shows how"
    return [f"the node {name} is not in the list of machines: {remedy}" for name in nodes if name not in listed]


def _is_key_of_certificate(path: str) -> bool:
    is_shared = any(path in names for names in FILES.values())
    return path.endswith(".key") and not is_shared and not path.startswith((NEXT, RETIRED))


def _move(files: Files, source: str, target: str) -> dict[str, str]:
    return {target + path[len(source) :] if path.startswith(source) else path: text for path, text in files.items()}
