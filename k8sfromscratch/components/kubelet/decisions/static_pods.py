"""Builds static pods from manifests, and the mirror pods that represent them in the API.

    etcd.yaml ──build_static_pod──► etcd-master-1, with a UID that depends on its content
                                       └─build_mirror_pod──► the same pod in the API, so that clients can see it

The kubelet runs the static pod, also without an apiserver. If the file changes, the new content is another pod.
"""

import hashlib

import orjson

from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.encoding import yaml_body
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.static_pods import HASH_ANNOTATION, MIRROR_ANNOTATION, SOURCE_ANNOTATION
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.api.schema.decode import check
from k8sfromscratch.core.pods.references import list_pod_references

CRITICAL_CLASSES = {"system-node-critical": 2_000_001_000, "system-cluster-critical": 2_000_000_000}
"""Priorities of the built-in classes. For other pods, the apiserver reads them from the PriorityClass."""


class InvalidManifest(Exception):
    """A file does not contain a pod that the kubelet can run without the API."""


def build_static_pod(content: bytes, path: str, node: str) -> Object:
    """Returns the pod in a manifest (YAML or JSON) with the defaults of the API. Raises InvalidManifest."""
    try:
        manifest, _ = yaml_body.parse(content)
        if not isinstance(manifest, dict) or manifest.get("kind") != "Pod" or manifest.get("apiVersion") != "v1":
            raise InvalidManifest("the file does not contain a Pod of apiVersion v1")
        pod, _ = check(PODS, manifest)
    except BadRequest as error:
        raise InvalidManifest(error.message) from error
    meta, body = pod.setdefault("metadata", {}), pod.setdefault("spec", {})
    uid = meta.get("uid") or _hash(manifest, path, node)
    annotations = {**(meta.get("annotations") or {}), SOURCE_ANNOTATION: "file", HASH_ANNOTATION: uid}
    name = f"{meta['name']}-{node}" if meta.get("name") else ""
    pod["metadata"] = {"namespace": "default", **meta, "name": name, "uid": uid, "annotations": annotations}
    # No taint of the node ends a static pod, because no other node could run it.
    tolerations = [*(body.get("tolerations") or ()), {"operator": "Exists", "effect": "NoExecute"}]
    body |= {"nodeName": node, "tolerations": tolerations}
    if body.get("priorityClassName") in CRITICAL_CLASSES:
        body["priority"] = CRITICAL_CLASSES[body["priorityClassName"]]
    pod["status"] = {"phase": "Pending"}
    set_defaults(PODS, pod)
    _check(pod)
    return pod


def _hash(manifest: Object, path: str, node: str) -> str:
    text = orjson.dumps([manifest, path, node], option=orjson.OPT_SORT_KEYS)
    return hashlib.md5(text, usedforsecurity=False).hexdigest()


def _check(pod: Object) -> None:
    from k8sfromscratch.api.validation import validate_create  # 26 modules, and few nodes have static pods

    problems = [f"{cause.field}: {cause.message}" for cause in validate_create(PODS, pod)]
    problems += [f"static pods may not reference {plural}" for plural, _, _ in list_pod_references(pod)]
    if problems:
        raise InvalidManifest("; ".join(dict.fromkeys(problems)))


def build_mirror_pod(static: Object, node: Object) -> Object:
    """Returns the mirror pod. The node owns it, so that it is deleted with the node."""
    meta = static["metadata"]
    owner = {"apiVersion": "v1", "kind": "Node", "name": node["metadata"]["name"], "uid": node["metadata"]["uid"]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": meta["name"],
            "namespace": meta["namespace"],
            "labels": meta.get("labels") or {},
            "annotations": {**meta["annotations"], MIRROR_ANNOTATION: meta["uid"]},
            "ownerReferences": [{**owner, "controller": True}],
        },
        "spec": static["spec"],
    }
