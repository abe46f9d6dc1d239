"""Annotations of static pods, which a kubelet reads from files, and of mirror pods, their copies in the API.

kubernetes.io/config.source   file
kubernetes.io/config.hash     the UID of the static pod, which depends on its content
kubernetes.io/config.mirror   the same hash; only mirror pods have this annotation
"""

from k8sfromscratch.api.objects import Object, annotations_of

SOURCE_ANNOTATION, HASH_ANNOTATION = "kubernetes.io/config.source", "kubernetes.io/config.hash"
MIRROR_ANNOTATION = "kubernetes.io/config.mirror"


def is_mirror_pod(pod: Object) -> bool:
    """Returns whether an object of the API represents a static pod."""
    return MIRROR_ANNOTATION in annotations_of(pod)


def is_static_pod(pod: Object) -> bool:
    """Returns whether a kubelet has read the pod from a file."""
    return annotations_of(pod).get(SOURCE_ANNOTATION) == "file" and not is_mirror_pod(pod)


def correct_source(pod: Object) -> Object:
    """Returns a pod of the API without the claim to be static. Its author could otherwise exempt it from evictions."""
    if not is_static_pod(pod):
        return pod
    return {**pod, "metadata": {**pod["metadata"], "annotations": {**annotations_of(pod), SOURCE_ANNOTATION: "api"}}}


def is_mirror_of(mirror: Object, static: Object) -> bool:
    """Returns whether the mirror pod represents the present content of the static pod."""
    return bool(annotations_of(mirror).get(MIRROR_ANNOTATION) == static["metadata"]["uid"])
