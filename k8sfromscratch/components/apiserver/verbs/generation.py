"""Counts `metadata.generation`, by which controllers report which desired state they have seen.

The comparison must use the object after mutating admission, because that is the one that the apiserver stores.
"""

from k8sfromscratch.api.objects import TEMPLATE_GENERATION, Object, annotations_of, spec_of
from k8sfromscratch.api.resource import Resource

COUNTS_GENERATION = frozenset(
    {
        "pods",
        "podtemplates",
        "replicationcontrollers",
        "deployments.apps",
        "replicasets.apps",
        "statefulsets.apps",
        "daemonsets.apps",
        "jobs.batch",
        "cronjobs.batch",
        "horizontalpodautoscalers.autoscaling",
        "ingresses.networking.k8s.io",
        "ingressclasses.networking.k8s.io",
        "networkpolicies.networking.k8s.io",
        "poddisruptionbudgets.policy",
        "priorityclasses.scheduling.k8s.io",
        "customresourcedefinitions.apiextensions.k8s.io",
        "validatingwebhookconfigurations.admissionregistration.k8s.io",
        "mutatingwebhookconfigurations.admissionregistration.k8s.io",
        "mutatingadmissionpolicies.admissionregistration.k8s.io",
        "mutatingadmissionpolicybindings.admissionregistration.k8s.io",
        "validatingadmissionpolicies.admissionregistration.k8s.io",
        "validatingadmissionpolicybindings.admissionregistration.k8s.io",
        "flowschemas.flowcontrol.apiserver.k8s.io",
        "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io",
        "endpointslices.discovery.k8s.io",
        "deviceclasses.resource.k8s.io",
        "resourceslices.resource.k8s.io",
        "devicetaintrules.resource.k8s.io",
    }
)
"""Kinds whose metadata.generation counts the changes of the desired state."""

_COUNTED_METADATA = {"deployments.apps": "annotations", "endpointslices.discovery.k8s.io": "labels"}
"""Metadata whose change also raises the generation, unless the request is for a subresource."""


def count_generation(resource: Resource, obj: Object, old: Object, subresource: str) -> None:
    """Sets the generation of an updated object. It grows by one if the desired state differs from the old one."""
    name = resource.group_resource
    if name in COUNTS_GENERATION or resource.custom:
        generation = old["metadata"].get("generation", 1)
        status_field = () if "status" in resource.subresources else ("status",)
        is_changed = _select_desired_state(obj, *status_field) != _select_desired_state(old, *status_field)
        if not subresource and (field := _COUNTED_METADATA.get(name)):
            is_changed |= (obj["metadata"].get(field) or {}) != (old["metadata"].get(field) or {})
        obj["metadata"]["generation"] = generation + is_changed
    if name == "daemonsets.apps":
        count_template_generation(obj, old)


def count_template_generation(daemon_set: Object, old: Object | None = None) -> None:
    """Sets the annotation that counts the changes of a DaemonSet's template. Only a new DaemonSet can choose its value."""
    text = annotations_of(old or daemon_set).get(TEMPLATE_GENERATION, "")
    count = int(text) if text.isdecimal() and len(text) < 19 else 0
    if old is None:
        count = max(count, 1)
    elif spec_of(daemon_set).get("template") != spec_of(old).get("template"):
        count += 1
    daemon_set["metadata"]["annotations"] = {**annotations_of(daemon_set), TEMPLATE_GENERATION: str(count)}


def _select_desired_state(obj: Object, *also: str) -> Object:
    """Returns the desired state. `also` contains `status` if the kind has no subresource for it."""
    return {
        key: value
        for key, value in obj.items()
        if key not in ("metadata", "status", "apiVersion", "kind") or key in also
    }
