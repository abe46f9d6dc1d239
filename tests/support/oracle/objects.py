"""The kinds that scenarios use, and builders for parts of objects."""

from typing import Any

from k8sfromscratch.api import registry
from k8sfromscratch.api.objects import Object

ZONE, HOST = "topology.kubernetes.io/zone", "kubernetes.io/hostname"

RECORDED = {
    "pod": registry.PODS,
    "svc": registry.SERVICES,
    "ep": registry.ENDPOINTS,
    "cm": registry.CONFIG_MAPS,
    "pvc": registry.PERSISTENT_VOLUME_CLAIMS,
    "quota": registry.RESOURCE_QUOTAS,
    "rc": registry.REPLICATION_CONTROLLERS,
    "pv": registry.PERSISTENT_VOLUMES,
    "deploy": registry.DEPLOYMENTS,
    "rs": registry.REPLICA_SETS,
    "sts": registry.STATEFUL_SETS,
    "ds": registry.DAEMON_SETS,
    "rev": registry.CONTROLLER_REVISIONS,
    "job": registry.JOBS,
    "cron": registry.CRON_JOBS,
    "pdb": registry.POD_DISRUPTION_BUDGETS,
    "slice": registry.ENDPOINT_SLICES,
    "hpa": registry.HORIZONTAL_POD_AUTOSCALERS,
    "va": registry.VOLUME_ATTACHMENTS,
}
"""The kinds that `Trial.record` records by default, by their short names."""
WATCHED = RECORDED | {
    "event": registry.EVENTS,
    "sa": registry.SERVICE_ACCOUNTS,
    "secret": registry.SECRETS,
    "node": registry.NODES,
    "ns": registry.NAMESPACES,
}
KINDS = WATCHED | {
    "sc": registry.STORAGE_CLASSES,
    "driver": registry.CSI_DRIVERS,
    "prio": registry.PRIORITY_CLASSES,
    "runtime": registry.RUNTIME_CLASSES,
}


def build(kind: str, name: str, meta: Object | None = None, **top: Any) -> Object:
    resource = KINDS[kind]
    return {
        "apiVersion": resource.api_version,
        "kind": resource.kind,
        "metadata": {"name": name, **(meta or {})},
        **top,
    }


def container(image: str = "v1", name: str = "c", **requests: str) -> Object:
    return {"name": name, "image": image, **({"resources": {"requests": requests}} if requests else {})}


def select(app: str = "a") -> Object:
    return {"matchLabels": {"app": app}}


def owner(obj: Object, **more: Any) -> Object:
    """Returns an owner reference to `obj`."""
    meta = obj["metadata"]
    return {"apiVersion": obj["apiVersion"], "kind": obj["kind"], "name": meta["name"], "uid": meta["uid"], **more}


def rolling(surge: int | str, unavailable: int | str) -> Object:
    return {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}


def get_image(pod: Object) -> str:
    """Returns the first image of a pod or a template."""
    return str(pod["spec"]["containers"][0]["image"])


def get_index(pod: Object) -> str | None:
    """Returns the completion index of a Job's pod."""
    index: str | None = pod["metadata"].get("annotations", {}).get("batch.kubernetes.io/job-completion-index")
    return index


def is_deleted(obj: Object) -> bool:
    return "deletionTimestamp" in obj["metadata"]


def has_ended(pod: Object) -> bool:
    return pod["status"]["phase"] in ("Succeeded", "Failed")
