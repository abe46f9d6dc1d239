"""An index of the objects that the pods on each node refer to: secrets, config maps, claims and others.

    node <── pod <── secret, configmap, serviceaccount, persistentvolumeclaim, resourceclaim
                         persistentvolumeclaim <── persistentvolume <── secret (of its CSI driver)
    node <── volumeattachment

The index contains the number of pods on each node that refer to an object. A decision therefore needs one look-up,
regardless of the number of pods.
"""

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.registry import PERSISTENT_VOLUMES, PODS, VOLUME_ATTACHMENTS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.components.apiserver.decisions.authz.view import CachedView
from k8sfromscratch.core.pods.references import Ref, list_pod_references, list_volume_secrets


class NodeGraph:
    """The index of the objects that pods refer to. Always use it with the same view."""

    def __init__(self) -> None:
        self._marks: dict[Resource, object | None] = dict.fromkeys((PODS, PERSISTENT_VOLUMES, VOLUME_ATTACHMENTS))
        self._seen: tuple[int, ...] = ()
        self._pods: dict[str, tuple[str, tuple[Ref, ...]]] = {}
        self._holders: dict[Ref, dict[str, int]] = {}
        self._volumes: dict[str, tuple[Ref, tuple[Ref, ...]]] = {}
        self._volumes_of: dict[Ref, set[str]] = {}
        self._attachments: dict[str, str] = {}

    def follow(self, view: CachedView) -> None:
        """Updates the index with the changes in the view."""
        seen = tuple([view.changes(resource) for resource in self._marks])
        if seen == self._seen:
            return
        for resource, mark in self._marks.items():
            delta = view.delta(resource, mark)
            if delta.reset:
                for key in self._keys(resource):
                    self._put(resource, key, None)
            for key, obj in delta.changed:
                self._put(resource, key, obj)
            self._marks[resource] = delta.mark
        self._seen = seen

    def runs(self, node: str, namespace: str, pod: str) -> bool:
        """Returns whether the pod is bound to the node."""
        entry = self._pods.get(f"{namespace}/{pod}")
        return entry is not None and entry[0] == node

    def needs(self, node: str, plural: str, namespace: str, name: str) -> bool:
        """Returns whether a pod on the node refers to the object, directly or through one of its volumes."""
        if plural == VOLUME_ATTACHMENTS.plural:
            return self._attachments.get(name) == node
        if plural == PERSISTENT_VOLUMES.plural:
            volume = self._volumes.get(name)
            return volume is not None and node in self._holders.get(volume[0], ())
        ref = (plural, namespace, name)
        if node in self._holders.get(ref, ()):
            return True
        return any(node in self._holders.get(self._volumes[volume][0], ()) for volume in self._volumes_of.get(ref, ()))

    def _keys(self, resource: Resource) -> list[str]:
        if resource is PODS:
            return list(self._pods)
        return list(self._volumes if resource is PERSISTENT_VOLUMES else self._attachments)

    def _put(self, resource: Resource, key: str, obj: Object | None) -> None:
        if resource is PODS:
            self._put_pod(key, obj)
        elif resource is PERSISTENT_VOLUMES:
            self._put_volume(key, obj)
        elif obj is None:
            self._attachments.pop(key, None)
        else:
            self._attachments[key] = spec_of(obj).get("nodeName", "")

    def _put_pod(self, key: str, pod: Object | None) -> None:
        node = "" if pod is None else spec_of(pod).get("nodeName") or ""
        refs = tuple(dict.fromkeys(list_pod_references(pod))) if pod is not None and node else ()
        old = self._pods.pop(key, None)
        if old is not None:
            for ref in old[1]:
                counts = self._holders[ref]
                counts[old[0]] -= 1
                if not counts[old[0]]:
                    del counts[old[0]]
                if not counts:
                    del self._holders[ref]
        if node:
            self._pods[key] = (node, refs)
            for ref in refs:
                counts = self._holders.setdefault(ref, {})
                counts[node] = counts.get(node, 0) + 1

    def _put_volume(self, key: str, volume: Object | None) -> None:
        old = self._volumes.pop(key, None)
        if old is not None:
            for ref in old[1]:
                self._volumes_of[ref].discard(key)
                if not self._volumes_of[ref]:
                    del self._volumes_of[ref]
        claim = spec_of(volume or {}).get("claimRef")
        if volume is None or not claim:
            return
        refs = tuple(dict.fromkeys(list_volume_secrets(volume["spec"], claim.get("namespace", ""))))
        self._volumes[key] = (("persistentvolumeclaims", claim.get("namespace", ""), claim.get("name", "")), refs)
        for ref in refs:
            self._volumes_of.setdefault(ref, set()).add(key)
