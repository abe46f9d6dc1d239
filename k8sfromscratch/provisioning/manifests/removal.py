"""Decides which objects may be deleted after they have left the file, and protects the volumes of those.

A deletion must not take anything with it that the user has not removed, and never a volume.
"""

from collections.abc import Collection, Iterable
from functools import cached_property

from k8sfromscratch.api.objects import spec_of
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.objects import ANNOTATION
from k8sfromscratch.provisioning.manifests.objects import DEFINITION, Reference, refer_to

VOLUMES = ("PersistentVolumeClaim", "PersistentVolume", "VolumeSnapshot", "VolumeSnapshotContent")
SYSTEM_NAMESPACES = ("default", "kube-system", "kube-public", "kube-node-lease")


class Removal:
    """`wanted` is everything that the file still contains, and `leaving` everything that has left it."""

    def __init__(self, api: Api, wanted: Collection[Reference], leaving: Collection[Reference]) -> None:
        self._api = api
        self._wanted = wanted
        self._leaving = leaving

    @cached_property
    def _claims(self) -> list[Object]:
        return self._api.list_items("/api/v1/persistentvolumeclaims")

    @cached_property
    def _indirect_owners(self) -> set[tuple[str, tuple[str, str] | None]]:
        """The owners of the claims' owners, at any depth: the claim's namespace, and the owner's kind and name.

        None stands for the owners of an unreadable object. It may need a conversion webhook that only this deployment repairs.
        """
        found: set[tuple[str, tuple[str, str] | None]] = set()
        visited: set[tuple[str, str]] = set()
        for claim in self._claims:
            namespace = claim["metadata"]["namespace"]
            # The claim of a pod is an ephemeral volume, which must not keep the pod's workload.
            waiting = [owner for owner in claim["metadata"].get("ownerReferences", []) if owner["kind"] != "Pod"]
            while waiting:
                owner = waiting.pop()
                if (namespace, owner["uid"]) in visited:
                    continue
                visited.add((namespace, owner["uid"]))
                try:
                    live = self._api.get(owner | {"metadata": {"name": owner["name"], "namespace": namespace}})
                except (ApiFailure, OSError):
                    if not _is_custom(owner["apiVersion"].rpartition("/")[0]):
                        raise
                    found.add((namespace, None))
                    continue
                above = live["metadata"].get("ownerReferences", []) if live else []
                found.update((namespace, (parent["kind"], parent["name"])) for parent in above)
                waiting += above
        return found

    def _is_indirect_owner(self, reference: Reference) -> bool:
        """Assumes that any custom resource can own an unreadable object."""
        return any(
            owner == (reference.kind, reference.name) if owner else _is_custom(reference.group)
            for namespace, owner in self._indirect_owners
            if reference.namespace in ("", namespace)
        )

    def owns_claims(self, reference: Reference) -> bool:
        """Returns whether the garbage collector would delete claims together with the object."""
        return self._is_indirect_owner(reference) or any(
            (owner["kind"], owner["name"]) == (reference.kind, reference.name)
            for claim in self._claims
            if reference.namespace in ("", claim["metadata"]["namespace"])
            for owner in claim["metadata"].get("ownerReferences", [])
        )

    def find_reason_to_stay(self, live: Object) -> str | None:
        """Returns why the object must not be deleted, or None."""
        reference = refer_to(self._api, live)
        if reference in self._wanted:
            return "another entry contains it"
        if reference.kind in VOLUMES:
            return "volumes are never deleted"
        is_namespace = (reference.group, reference.kind) == ("", "Namespace")
        if (
            (reference.group, reference.kind) == ("", "Node")
            or (is_namespace and reference.name in SYSTEM_NAMESPACES)
            or ANNOTATION in live["metadata"].get("annotations", {})
        ):
            return "it is a part of the cluster"
        if is_namespace and any(claim["metadata"]["namespace"] == reference.name for claim in self._claims):
            return "it contains volumes"
        if is_namespace and any(wanted.namespace == reference.name for wanted in self._wanted):
            return "the file still has objects in it"
        if self._is_indirect_owner(reference):
            # `release_claims` is not enough: an operator would restore the retention policy of its StatefulSet.
            return "its dependents may own volumes"
        if reference.kind == DEFINITION and any(
            instance["kind"] in VOLUMES
            or refer_to(self._api, instance) not in self._leaving
            or self._is_indirect_owner(refer_to(self._api, instance))
            for instance in self._api.list_instances(live)
        ):
            return "it still has objects"
        return None

    def release_claims(self, owners: Iterable[Object]) -> None:
        """Keeps the garbage collector from deleting the claims of live objects that are about to be deleted."""
        uids = set()
        for owner in owners:
            uids.add(owner["metadata"]["uid"])
            policy = spec_of(owner).get("persistentVolumeClaimRetentionPolicy", {})
            if owner["kind"] == "StatefulSet" and policy.get("whenDeleted") == "Delete":
                retain = {"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain"}}}
                self._api.request("PATCH", str(self._api.locate(owner)), retain)
        if uids:
            for claim in self._api.list_items("/api/v1/persistentvolumeclaims"):
                metadata = claim["metadata"]
                others = [owner for owner in metadata.get("ownerReferences", []) if owner["uid"] not in uids]
                if others != metadata.get("ownerReferences", []):
                    path = f"/api/v1/namespaces/{metadata['namespace']}/persistentvolumeclaims/{metadata['name']}"
                    self._api.request("PATCH", path, {"metadata": {"ownerReferences": others}})


def _is_custom(group: str) -> bool:
    return "." in group and not group.endswith(".k8s.io")
