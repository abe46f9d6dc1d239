"""The pods that this node runs: those that are bound to it in the API, and static pods.

A mirror pod is not one of them, because it only represents a static pod.
"""

from collections.abc import Mapping

from k8sfromscratch.api.objects import Object, key_of, status_of
from k8sfromscratch.api.pods.static_pods import is_mirror_of, is_mirror_pod
from k8sfromscratch.client import Informer


class NodePods:
    """Both sources of pods. `bound` watches the pods that are bound to the node. `static` contains pods by UID."""

    def __init__(self, bound: Informer) -> None:
        self.bound = bound
        self.static: Mapping[str, Object] = {}

    def list(self) -> list[Object]:
        """Returns all pods. The status of a static pod is that of its mirror pod."""
        bound = [pod for pod in self.bound.store.list() if not is_mirror_pod(pod)]
        static = [
            pod if (mirror := self.find_mirror(pod)) is None else {**pod, "status": status_of(mirror)}
            for pod in self.static.values()
        ]
        return bound + static

    def find_mirror(self, static: Object) -> Object | None:
        """Returns the mirror pod with the present content of a static pod, or None."""
        mirror = self.bound.store.get(key_of(static))
        return mirror if mirror is not None and is_mirror_of(mirror, static) else None
