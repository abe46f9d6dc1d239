"""What the collector knows about the pods of its node: names from the directories, labels from the apiserver.

The collector also works without the apiserver. Records then have no application label.
"""

from k8sfromscratch.api.objects import Object, key_of, labels_of
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.client import Informers
from k8sfromscratch.components.log_collector.decisions.records import Origin

APP_LABELS = ("app.kubernetes.io/name", "app", "k8s-app")


class PodMetadata:
    def __init__(self, informers: Informers | None, node: str) -> None:
        self._node = node
        self._pods = None
        if informers is not None:
            self._pods = informers.get(PODS, field_selector=f"spec.nodeName={node}", indexers={"uid": _find_uid})

    def find(self, namespace: str, name: str, uid: str) -> Object | None:
        """Returns the pod, or the mirror of a static pod, whose uid is the hash of its manifest.

        Any pod can name any uid in its mirror annotation, so the namespace and the name must match too.
        """
        found = [] if self._pods is None else self._pods.store.by_index("uid", uid)
        return next((pod for pod in found if key_of(pod) == f"{namespace}/{name}"), None)

    def list(self) -> list[Object]:
        return [] if self._pods is None else self._pods.store.list()

    def build_origin(self, job: str, namespace: str, pod: str, uid: str, container: str) -> Origin:
        obj = self.find(namespace, pod, uid)
        labels = {} if obj is None else labels_of(obj)
        app = next((labels[name] for name in APP_LABELS if labels.get(name)), "")
        return Origin(job, self._node, namespace, pod, uid, container, app=app)


def _find_uid(pod: Object) -> tuple[str, ...]:
    metadata = pod["metadata"]
    return metadata["uid"], (metadata.get("annotations") or {}).get("kubernetes.io/config.mirror", "")
