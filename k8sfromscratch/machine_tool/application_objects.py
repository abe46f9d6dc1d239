"""Reads the objects that decide whether the API accepts a new application, and whether it would find its data.

`cluster_objects` calls it on a master, and `kfs status` on the user's computer. It returns only the objects with a
problem, so that the result stays small in a large cluster.
"""

from collections.abc import Iterator, Sequence
from typing import Any
from urllib.parse import quote, urlencode

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, key_of, spec_of, status_of
from k8sfromscratch.api.pods.problems import find_obstacle, get_event_time, is_obstacle
from k8sfromscratch.machine_tool.api import Reader
from k8sfromscratch.machine_tool.check_pods.pod_test_objects import NAME
from k8sfromscratch.machine_tool.pod_test import list_ready_endpoints, list_slices

PODS_MAX = 100
EVENTS_MAX = 5000
"""A diagnosis names only a few pods. The limits keep it fast in a cluster with thousands of pending ones."""
BLOCKED_MAX = 20
"""Each of these pods costs a request."""
WEBHOOK_KINDS = ("mutatingwebhookconfiguration", "validatingwebhookconfiguration")
SYSTEM = "namespaces/kube-system"


def read(reader: Reader, addon_pods: Sequence[Object]) -> dict[str, Any]:
    """Returns the fields of `provisioning.model.decisions.observations.ApplicationObjects`."""

    def list_of_users(path: str) -> list[Object]:
        """Leaves out the objects of another check that runs at the same time."""
        return [found for found in reader.list_items(path) if not key_of(found).startswith(f"{NAME}-")]

    pending = list_of_users(f"/api/v1/pods?fieldSelector=status.phase%3DPending&limit={PODS_MAX}")
    deployments = list_of_users("/apis/apps/v1/deployments")
    claims = reader.list_items("/api/v1/persistentvolumeclaims")
    volumes = reader.list_items("/api/v1/persistentvolumes")
    dns_settings = [
        {"metadata": found["metadata"]}
        for name in ("coredns", "coredns-custom")
        for found in reader.list_items(f"/api/v1/{SYSTEM}/configmaps?fieldSelector=metadata.name%3D{name}")
    ]
    warnings = reader.list_items(f"/api/v1/events?fieldSelector=type%3DWarning&limit={EVENTS_MAX}")
    blocked = list(_list_blocked(reader, warnings))
    uids = {found["metadata"].get("uid") for found in (*pending, *blocked, *addon_pods, *dns_settings)}
    return {
        "dead_webhooks": list(_list_dead_webhooks(reader)),
        "pending_pods": pending,
        "blocked_pods": blocked,
        "refused_deployments": [found for found in deployments if is_condition_true(found, "ReplicaFailure")],
        "ending_namespaces": list(filter(is_deleting, reader.list_items("/api/v1/namespaces"))),
        "storage_classes": reader.list_items("/apis/storage.k8s.io/v1/storageclasses"),
        "lost_claims": [claim for claim in claims if status_of(claim).get("phase") == "Lost"],
        "available_volumes": [volume for volume in volumes if not spec_of(volume).get("claimRef")],
        "system_policies": reader.list_items(f"/apis/networking.k8s.io/v1/{SYSTEM}/networkpolicies"),
        "dns_settings": dns_settings,
        "warnings": [event for event in warnings if event.get("involvedObject", {}).get("uid") in uids],
    }


def _list_blocked(reader: Reader, warnings: Sequence[Object]) -> Iterator[Object]:
    """Yields the pods that cannot start again, for example after a reboot. They keep the phase Running."""
    last = {event.get("involvedObject", {}).get("uid"): event for event in sorted(warnings, key=get_event_time)}
    blocking = sorted(filter(_is_blocking, last.values()), key=get_event_time)
    for subject in (event["involvedObject"] for event in blocking[-BLOCKED_MAX:]):
        selector = urlencode({"fieldSelector": f"metadata.name={subject.get('name')},status.phase=Running"})
        for pod in reader.list_items(f"/api/v1/namespaces/{quote(subject['namespace'], safe='')}/pods?{selector}"):
            if find_obstacle(pod, warnings):
                yield pod


def _is_blocking(event: Object) -> bool:
    return is_obstacle(event) and bool(event.get("involvedObject", {}).get("namespace"))


def _list_dead_webhooks(reader: Reader) -> Iterator[Object]:
    for kind in WEBHOOK_KINDS:
        for configuration in reader.list_items(f"/apis/admissionregistration.k8s.io/v1/{kind}s"):
            for webhook in configuration.get("webhooks") or ():
                service = webhook["clientConfig"].get("service")
                if service and webhook.get("rules") and (problem := _explain_service(reader, service)):
                    yield {
                        "configuration": f"{kind}/{key_of(configuration)}",
                        "name": webhook["name"],
                        "problem": f"its Service {service['namespace']}/{service['name']} {problem}",
                        "is_required": webhook.get("failurePolicy") != "Ignore",
                    }


def _explain_service(reader: Reader, reference: Object) -> str:
    namespace = f"namespaces/{reference['namespace']}"
    services = reader.list_items(f"/api/v1/{namespace}/services?fieldSelector=metadata.name%3D{reference['name']}")
    if not services:
        return "does not exist"
    if spec_of(services[0]).get("type") == "ExternalName":
        return ""
    slices = list_slices(reader, reference["namespace"], reference["name"])
    return "" if any(map(list_ready_endpoints, slices)) else "has no ready endpoints"
