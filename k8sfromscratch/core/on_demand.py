"""The marks of add-ons that have no pods until an object needs them.

    manifest with ON_DEMAND ──the machine tool creates it──► waiting ──the first Ingress or claim──► running

A waiting Deployment has no replicas, and a waiting DaemonSet selects no node. Neither waits a second time, so the user can
scale a running one, and later manifests do not stop it. `components.controller_manager.decisions.addon_starter` decides
when they start.
"""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.objects import Object, annotations_of

ON_DEMAND = "k8sfromscratch.io/starts-on-demand"
WAITING = "k8sfromscratch.io/waits-for-demand"
"""An annotation with the number of replicas at the start. For a DaemonSet, it is also a label that no node has."""


def build_waiting(manifest: Object) -> Object:
    """Returns the Deployment or DaemonSet in its form without pods."""
    metadata, spec = manifest["metadata"], manifest["spec"]
    annotations = annotations_of(manifest) | {WAITING: str(spec.get("replicas", 1))}
    if manifest["kind"] == "Deployment":
        spec = spec | {"replicas": 0}
    else:
        pod = spec["template"]["spec"] | {"nodeSelector": {WAITING: "true"}}
        spec = spec | {"template": spec["template"] | {"spec": pod}}
    return manifest | {"metadata": metadata | {"annotations": annotations}, "spec": spec}


def is_waiting(workload: Mapping[str, Any] | None) -> bool:
    return workload is not None and WAITING in annotations_of(workload)


def build_start(workload: Mapping[str, Any]) -> Object:
    """Returns the merge patch that starts a waiting workload. Replicas that a user has set remain."""
    spec: Object = {"template": {"spec": {"nodeSelector": {WAITING: None}}}}
    if workload["kind"] == "Deployment":
        wanted = annotations_of(workload)[WAITING]
        spec = {"replicas": workload["spec"]["replicas"] or (int(wanted) if wanted.isdecimal() else 1)}
    return {"metadata": {"annotations": {WAITING: None}}, "spec": spec}
