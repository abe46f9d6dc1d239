"""Gives claims other files, while the cluster runs: those of a backup, or of a deleted volume. Functions raise StepFailed.

    choose nodes ─► fetch the files beside the volumes ─► a bound claim:  evict its pods ─► set its files aside ─► use the new ones
                                                          any other:      use the files ─► create the volume and the claim

A shared volume has no node, so any machine does these steps for it. Nothing that pods use changes before all
files are in place, and no step deletes files.
"""

import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, controller_of, key_of, spec_of
from k8sfromscratch.core.lifecycle.backups import format_time
from k8sfromscratch.core.volumes.provisioning import build_name
from k8sfromscratch.provisioning.backups.copies import fetch_copy
from k8sfromscratch.provisioning.backups.decisions import parts
from k8sfromscratch.provisioning.backups.saved_parts import SavedClaim
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.volume_calls import Deleted, Room
from k8sfromscratch.provisioning.disruption.disruption import Disruption, uncordon_all
from k8sfromscratch.provisioning.disruption.drain import refuse_returning_pods, require_unused
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.local_volumes import (
    DIRECTORY,
    SHARED_DIRECTORY,
    LocalVolume,
    Space,
    build_moved,
    list_local_volumes,
    list_own_volumes,
    list_users,
    name_claim,
)
from k8sfromscratch.provisioning.preflight.observed_cluster import observe_cluster
from k8sfromscratch.provisioning.preflight.shared_storage import find_reader
from k8sfromscratch.provisioning.preflight.volume_placement import Objects, place
from k8sfromscratch.provisioning.volumes.closing import closing, list_scheduled_users, require_stoppable
from k8sfromscratch.provisioning.volumes.hand_over import HandOver
from k8sfromscratch.volume_store import shared


@dataclass
class Refill:
    """One claim, and the files that it gets."""

    saved: SavedClaim
    deleted: tuple[Machine, Deleted] | None = None
    """Without it, the files are those of the backup."""
    may_replace: bool = True
    name: str = ""
    """Of the PersistentVolume that gets them."""
    machine: Machine | None = None
    live_claim: Object | None = None
    live_volume: Object | None = None

    @property
    def present(self) -> LocalVolume | None:
        return list_own_volumes([self.live_volume])[0] if self.live_volume else None

    @property
    def is_shared(self) -> bool:
        return shared.is_shared(self.name)

    @property
    def was_shared(self) -> bool:
        """Whether the files come from a shared volume. The claim may have moved to the other class since."""
        return shared.is_shared(self.deleted[1].name) if self.deleted else volume_fields.is_shared(self.saved.volume)

    @property
    def target(self) -> Machine:
        assert self.machine is not None
        return self.machine


def _refuse(problem: str, code: Code) -> StepFailed:
    return StepFailed(f"the command stops before any change: {problem}", code=code)


class ClaimRefills:
    def __init__(self, deployment: Deployment, refills: Sequence[Refill]) -> None:
        self._deployment = deployment
        self._cluster = observe_cluster(deployment)
        if (api := self._cluster.find_apiserver()) is None:
            raise _refuse("no apiserver responds: run `kfs cluster check`", Code.NO_APISERVER)
        if self._cluster.unfinished_moves:
            raise _refuse("the move of a volume is unfinished: run `kfs cluster apply`", Code.VOLUME_MOVE_INTERRUPTED)
        self.api = api
        self._refills = refills
        self._aside = f"before-{format_time(deployment.clock.now())}"
        self.lost_nodes: set[str] = set()
        """The nodes that do not respond, and whose pods therefore keep waiting for their earlier volumes."""

    def run(self, namespace: Object, secret: str, placement: Objects) -> None:
        """`placement` has the volumes and pods of the backup, which decide the nodes."""
        claims = self.api.read_claims([refill.saved.target for refill in self._refills])
        live = self.api.list_placement_objects()
        for refill in self._refills:
            self._find_volume(refill, claims.get(refill.saved.target), live["persistentvolumes"])
        bound = [volume for refill in self._refills if (volume := refill.present) and volume.node]
        bound_shared = {volume: refill for refill in self._refills if (volume := refill.present) and not volume.node}
        if bound_shared:
            require_stoppable(self._cluster, list_scheduled_users(self.api, [*bound_shared]))
        users = list_users([volume for volume in bound if volume.node in self._cluster.responding], live["pods"])
        if bare := [key_of(pod) for pod in users if not controller_of(pod)]:
            raise _refuse(
                f"no controller would start the pods {', '.join(bare)} again: delete them", Code.UNMANAGED_PODS
            )
        refuse_returning_pods(users)
        self._choose_nodes(live, placement)
        for refill in self._refills:
            self._fetch(refill, secret)
        with closing(self._cluster, self.api, [*bound_shared]):
            for refill in bound_shared.values():
                self._use_files(refill)
                self._report(refill, f" Its earlier files are in {SHARED_DIRECTORY}/.{self._aside}.")
            if bound_shared:
                live = self.api.list_placement_objects()
            for node in sorted({volume.node for volume in bound}):
                self._replace(
                    [refill for refill in self._refills if refill.present and refill.present.node == node], live
                )
        for refill in self._refills:
            if refill.present is None:
                self._create(refill, namespace)

    def _find_volume(self, refill: Refill, claim: Object | None, volumes: Sequence[Object]) -> None:
        """An interrupted command may have left a volume that is reserved for the claim."""
        target = refill.saved.target
        refill.live_claim = claim
        if name := spec_of(claim or {}).get("volumeName"):
            if not refill.may_replace:
                raise _refuse(f"the claim {target} exists: choose another name, or delete it", Code.INVALID_ARGUMENTS)
            refill.live_volume = next((volume for volume in volumes if key_of(volume) == name), None)
            if not refill.live_volume or not list_own_volumes([refill.live_volume]):
                raise _refuse(f"the claim {target} has no local volume: delete it, or use --as", Code.INVALID_ARGUMENTS)
            refill.name = name
            if refill.deleted and refill.is_shared != refill.was_shared:
                if not (refill.saved.last or refill.saved.archive):
                    raise _refuse(f"the claim {target} has moved to another class: use --as", Code.INVALID_ARGUMENTS)
                refill.deleted = None
            return
        reserved = [
            volume for volume in volumes if name_claim(volume) == target and "uid" not in spec_of(volume)["claimRef"]
        ]
        if found := [volume for volume in list_own_volumes(reserved) if bool(volume.node) != refill.was_shared]:
            refill.name = found[0].name
            refill.machine = self._find_active(found[0].node)
        else:
            refill.name = build_name(uuid.uuid4(), is_shared=refill.was_shared)

    def _find_active(self, name: str) -> Machine | None:
        return next((machine for machine in self._deployment.active if machine.name == name), None)

    def _choose_nodes(self, live: Objects, placement: Objects) -> None:
        """The volumes of a pod must be on one node. So they keep their current or their earlier node, if it responds."""
        homeless = {}
        homes: dict[str, Machine] = {}
        for refill in self._refills:
            if refill.is_shared:
                refill.machine = self._deployment.remember(find_reader, lambda: find_reader(self._deployment))
                continue
            if refill.deleted:
                refill.machine = refill.deleted[0]
            elif refill.present:
                refill.machine = self._find_active(refill.present.node)
            if refill.machine:
                homes.setdefault(_find_node(refill.saved.volume), refill.machine)
        for refill in (refill for refill in self._refills if refill.machine is None):
            earlier = _find_node(refill.saved.volume)
            refill.machine = homes.get(earlier) or self._find_active(earlier)
            if refill.machine is None and refill.was_shared:
                raise _refuse(f"the node of {refill.saved.target} is down: use --as", Code.MACHINES_MISSING)
            if refill.machine is None:
                homeless[list_local_volumes([refill.saved.volume])[0]] = refill
        needs = {volume: Space(refill.saved.used_bytes) for volume, refill in homeless.items()}
        placed = place(self._deployment, {**placement, "nodes": live["nodes"]}, needs, {})
        for volume, reason in placed.obstacles.items():
            raise _refuse(f"the {volume} has no place, because {reason}: add a node", Code.VOLUME_HAS_NO_NODE)
        for volume, node in placed.targets.items():
            homeless[volume].machine = self._find_active(node)

    def _fetch(self, refill: Refill, secret: str) -> None:
        saved = refill.saved
        claim_bytes = int(volume_fields.capacity_of(refill.live_volume or saved.volume))
        try:
            if refill.deleted:
                refill.target.remote.discard_upload(refill.name)  # that of an interrupted move must not replace it
            elif saved.last:
                fetch_copy(refill.target, refill.name, saved.last, secret, claim_bytes)
            else:
                refill.target.remote.upload_volume(
                    refill.name, Path(saved.archive), Room(claim_bytes, saved.used_bytes)
                )
        except StepFailed as error:
            raise StepFailed(
                f"no claim has changed, because the volume of {saved.target} cannot be restored: {error}"
            ) from error

    def _replace(self, refills: Sequence[Refill], live: Mapping[str, Sequence[Object]]) -> None:
        """Replaces the files of the bound volumes of one node."""
        volumes = [refill.present for refill in refills if refill.present]
        node = volumes[0].node
        source = self._cluster.responding.get(node)
        users = [key_of(pod) for pod in list_users(volumes, live["pods"])]
        if source is None:
            self.lost_nodes.add(node)
        elif users:
            Disruption(self._deployment, self.api, node, only=users).evict()
        try:
            if source is not None:
                require_unused(source, volumes)
            for refill in refills:
                self._switch(refill, node)
        finally:
            uncordon_all(self.api, [node] if source and users else [])

    def _switch(self, refill: Refill, node: str) -> None:
        assert refill.live_volume is not None
        if refill.deleted or refill.target.name == node:
            self._use_files(refill)
        if refill.target.name != node:
            moved = build_moved(refill.live_volume, refill.target.name)
            self.api.begin_volume_moves([moved])
            HandOver(self._cluster, self.api, node, refill.target, closed=[node]).switch([moved])
        kept = f" Its earlier files are in {DIRECTORY}/.{self._aside} of {node}." if node not in self.lost_nodes else ""
        self._report(refill, kept)

    def _report(self, refill: Refill, more: str = "") -> None:
        place = "in the shared storage" if refill.is_shared else f"on {refill.target.name}"
        self._deployment.report.notify(f"The claim {refill.saved.target} has its files {place}.{more}")

    def _use_files(self, refill: Refill) -> None:
        remote = refill.target.remote
        if refill.deleted:
            remote.set_volume_aside(refill.name, self._aside)
            remote.recover_deleted_volume(refill.deleted[1].entry, refill.name)
        else:
            remote.use_uploaded_volume(refill.name, self._aside)

    def _create(self, refill: Refill, namespace: Object) -> None:
        """The objects come first. A pod waits for missing files, but files without a volume would be forgotten."""
        saved = refill.saved
        node = "" if refill.is_shared else refill.target.name
        volume = parts.build_volume(refill.name, node, saved.target, saved.volume, refill.live_claim)
        self.api.bind_claim(namespace, parts.build_claim(saved.target, volume, saved.claim), volume)
        self._use_files(refill)
        self._report(refill)


def _find_node(volume: Object) -> str:
    return annotations_of(volume).get(volume_fields.LOCAL_NODE, "")
