"""Decides what the test with pods covers. A known failure leaves out only what depends on it.

failure                           left out
of a machine                      the probe on this machine
of all controller managers        everything, because a new namespace gets no ServiceAccount
of all schedulers                 the Deployment and the volume
of an add-on, or of its machines  the topic of this add-on
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, key_of, spec_of
from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER, storage_class_of
from k8sfromscratch.core import on_demand
from k8sfromscratch.provisioning.check.decisions.addons import NAME_PARTS, find_topic, list_pods, select_objects
from k8sfromscratch.provisioning.check.decisions.applications import find_default_class, is_open
from k8sfromscratch.provisioning.model.decisions.addon_pods import AddonPods
from k8sfromscratch.provisioning.model.decisions.findings import REPAIR_FIRST, Topic
from k8sfromscratch.provisioning.model.decisions.observations import (
    ApplicationObjects,
    Observed,
    PodTestPlan,
    list_examined,
)

OFF = "it is off"
WAITS = "it starts with its first use"


def list_skipped_addons(
    found: Mapping[str, Any],
    applications: ApplicationObjects,
    addons: AddonPods,
    nodes: Collection[str],
    switches: Mapping[Topic, bool],
) -> dict[Topic, str]:
    """Returns the add-ons' topics that cannot be tested on these healthy nodes, with the reason."""
    workloads = {find_topic(workload): workload for workload in addons.workloads}
    reasons: dict[Topic, str] = {}
    for topic in NAME_PARTS:
        workload = workloads.get(topic)
        if not switches.get(topic, True):
            reasons[topic] = OFF
        elif select_objects(topic, [*found["missing"], *found["unavailable"]]):
            reasons[topic] = REPAIR_FIRST
        elif workload:
            reasons[topic] = _explain_workload(workload, addons, nodes)
        elif topic in ("ingress", "volumes"):
            reasons[topic] = OFF
    reasons["volumes"] = _explain_class(applications, reasons["volumes"])
    return {topic: reason for topic, reason in reasons.items() if reason}


def _explain_workload(workload: Object, addons: AddonPods, nodes: Collection[str]) -> str:
    """A test would start an add-on that waits for its first use, and it would keep running."""
    if on_demand.is_waiting(workload):
        return WAITS
    if spec_of(workload).get("replicas") == 0:
        return OFF
    pods = [pod for pod in list_pods(workload, addons) if spec_of(pod).get("nodeName") in nodes]
    return "" if pods and all(is_condition_true(pod, "Ready") for pod in pods) else REPAIR_FIRST


def _explain_class(applications: ApplicationObjects, of_local_provisioner: str) -> str:
    default = find_default_class(applications)
    if default is None:
        return "no class is the default one"
    if any(storage_class_of(volume) == key_of(default) for volume in applications.available_volumes):
        return "a claim could bind one of your volumes"
    return of_local_provisioner if default.get("provisioner") == LOCAL_PROVISIONER else ""


def plan_pod_test(
    machines: Sequence[Observed],
    nodes: Sequence[Object],
    skipped: Collection[Topic],
    cluster_domain: str,
    *,
    has_scheduler: bool,
) -> PodTestPlan:
    """`nodes` are those without a known failure."""
    names = [key_of(node) for node in nodes]
    name_servers = {}
    for machine, found in list_examined(machines):
        working = [(server, status) for server, status in found.name_servers.items() if status not in ("", "SERVFAIL")]
        if working and machine.name in names:
            name_servers[machine.name] = working[0]
    topics = [topic.lower() for topic in NAME_PARTS if topic not in skipped]
    has_open_node = has_scheduler and any(map(is_open, nodes))
    return PodTestPlan(names, topics, has_open_node, cluster_domain, name_servers)
