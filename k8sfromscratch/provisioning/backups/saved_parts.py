"""Reads a namespace or one claim from a backup, as the input of `partial_restore`.

It starts an apiserver, which needs an event loop. So the command does this before it starts pyinfra.
"""

import asyncio
from collections.abc import Mapping
from datetime import datetime

from pydantic import BaseModel

from k8sfromscratch.api.objects import Object, is_deleting, key_of, spec_of
from k8sfromscratch.components.backup.archive import name_volume
from k8sfromscratch.core.lifecycle.volume_copies import SECRET, Copy, is_ephemeral, is_skipped
from k8sfromscratch.machine_tool import workloads
from k8sfromscratch.provisioning.backups.decisions import parts
from k8sfromscratch.provisioning.backups.opening import Backup
from k8sfromscratch.provisioning.model.decisions.local_volumes import list_claimed_volumes
from k8sfromscratch.provisioning.model.decisions.workloads import Readiness, Workloads, parse_workloads, select_affected


class SavedClaim(BaseModel):
    target: str
    """NAMESPACE/NAME of the claim that gets the files."""
    claim: Object | None
    volume: Object
    last: Copy | None = None
    archive: str = ""
    """The path of its files on this host, if they are in the backup's own file."""
    used_bytes: int = 0


class SavedPart(BaseModel):
    """It contains Secrets."""

    created: datetime
    secret: str
    namespace: Object
    objects: list[Object] | None
    """None if only a claim is restored."""
    claims: list[SavedClaim]
    problems: list[str]
    placement: dict[str, list[Object]]
    """The namespace's pods and volumes, which decide the nodes of the volumes."""
    record: dict[str, Readiness]
    """The workloads that must become ready."""
    is_copy: bool = False
    """It gets another name, so a claim with that name has nothing to do with it."""


def read_part(backup: Backup, source: str, target: str) -> SavedPart | None:
    """`source` and `target` are both a namespace, or both NAMESPACE/CLAIM. Returns None if the backup lacks the source.

    Raises ProvisioningError, SnapshotError and OSError.
    """
    from k8sfromscratch.provisioning.backups.verification import SHARED, read_namespace  # loads a whole apiserver

    namespace, _, claim = source.partition("/")
    new_namespace = target.partition("/")[0]
    found = asyncio.run(read_namespace(backup, namespace))
    saved = next((obj for obj in found["namespaces"] if key_of(obj) == namespace and not is_deleting(obj)), None)
    claims = [saved_claim for saved_claim in found["persistentvolumeclaims"] if not is_deleting(saved_claim)]
    claims = [
        saved_claim
        for saved_claim in claims
        if key_of(saved_claim) == source or not (claim or is_ephemeral(saved_claim))
    ]
    if saved is None or (claim and not claims):
        return None
    inside = [obj for name, objects in found.items() if name not in SHARED for obj in objects]
    part = SavedPart(
        created=backup.manifest.created,
        secret=backup.keys.files.get(SECRET, ""),
        namespace=parts.build_namespace(new_namespace, saved),
        objects=None if claim else parts.select_objects(inside, new_namespace),
        claims=[],
        problems=[],
        placement={name: found[name] for name in ("namespaces", "persistentvolumes", "pods")},
        record=_record_workloads(found, source, target),
        is_copy=source != target,
    )
    for saved_claim in claims:
        _add_claim(part, backup, saved_claim, target if claim else f"{new_namespace}/{saved_claim['metadata']['name']}")
    return part


def _add_claim(part: SavedPart, backup: Backup, claim: Object, target: str) -> None:
    """A claim that has no files to lose is created like any other object."""
    volumes = {key_of(volume): volume for volume in part.placement["persistentvolumes"]}
    name = spec_of(claim).get("volumeName", "")
    manifest = backup.manifest
    if part.objects is not None and (not name or is_skipped(claim)):
        part.objects.insert(0, parts.build_empty_claim(claim, target.partition("/")[0]))
    elif name not in volumes or not list_claimed_volumes([volumes[name]], with_shared=True):
        part.problems.append(f"the claim {key_of(claim)} had no local volume, so the backup lacks its files")
    else:
        saved = SavedClaim(target=target, claim=claim, volume=volumes[name])
        if name in manifest.volumes:
            saved.archive = str(backup.folder / name_volume(name))
            saved.used_bytes = manifest.volumes[name].size_bytes
        elif name in manifest.copies and (last := manifest.copies[name].last):
            saved.last = last
            saved.used_bytes = last.used_bytes
        part.claims.append(saved)


def _record_workloads(found: Mapping[str, list[Object]], source: str, target: str) -> dict[str, Readiness]:
    """No workload uses a claim with another name."""
    if "/" in source and source != target:
        return {}
    objects = {
        plural: found.get(plural) or found.get(f"{plural}.apps", [])
        for plural in ("nodes", "pods", *workloads.CONTROLLERS)
    }
    summary = Workloads(parse_workloads(workloads.summarize(objects, now_s=0)), {})
    affected = select_affected(summary, lambda pod: "/" not in source or source in pod.claims)
    namespace = source.partition("/")[0]
    return {key.replace(f" {namespace}/", f" {target.partition('/')[0]}/"): ready for key, ready in affected.items()}
