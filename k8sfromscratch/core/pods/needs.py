"""The annotation that orders the start of pods: its syntax, and the scheduling gate behind which the pods wait.

    k8sfromscratch.io/needs: service/db, job/migration, certificates.cert-manager.io/shop=Ready

`components.controller_manager.decisions.start_order` decides when the needs are met. An admission plugin checks the
annotation.
"""

import re
from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.names import check_dns_subdomain
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, spec_of
from k8sfromscratch.api.registry import DAEMON_SETS, JOBS, RESOURCES, SERVICES, STATEFUL_SETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.records import record

NEEDS = "k8sfromscratch.io/needs"
"""The name of the annotation and of the scheduling gate."""

NEEDS_MAX = 32
"""Each need costs an authorization, and can cost a watch."""

_NEED = re.compile(r"([A-Za-z0-9.-]+)/([^/=]+)(?:=([A-Za-z0-9_./-]+))?")


class InvalidNeeds(ValueError):
    """The annotation is wrong. The message states how to correct it."""


@record
class Need:
    """An object in the pod's namespace, and its condition. Without a condition, a Service needs a ready endpoint."""

    group_resource: str
    name: str
    condition: str
    target: str
    """The object in kubectl's form: `service/db`."""


def parse_needs(text: str) -> list[Need]:
    """Parses the annotation, whose entries are separated by commas or white space. Raises InvalidNeeds."""
    entries = text.replace(",", " ").split()
    if len(entries) > NEEDS_MAX:
        raise InvalidNeeds(f"must have at most {NEEDS_MAX} entries")
    return [_parse_need(entry) for entry in entries]


def _parse_need(entry: str) -> Need:
    found = _NEED.fullmatch(entry)
    if found is None or check_dns_subdomain(found[2]):
        raise InvalidNeeds(f"{entry} is not of the form service/NAME, job/NAME or TYPE/NAME=CONDITION")
    written, name, condition = found[1].lower(), found[2], found[3] or ""
    resource = _find_built_in(written)
    if resource is None and "." not in written:
        raise InvalidNeeds(
            f"{entry} has an unknown type: name a custom resource as `kubectl get crds` lists it, in the form"
            " PLURAL.GROUP"
        )
    if resource is not None and not resource.namespaced:
        raise InvalidNeeds(f"{entry} is not in a namespace")
    if resource is not None and ("status" not in resource.subresources or resource in (STATEFUL_SETS, DAEMON_SETS)):
        raise InvalidNeeds(f"a {resource.kind} has no conditions: to wait for pods, name their Service as service/NAME")
    if not condition and resource not in (SERVICES, JOBS):
        raise InvalidNeeds(f"{entry} needs a condition, as in deployment/NAME=Available or pod/NAME=Ready")
    if resource is None:
        return Need(written, name, condition, f"{written}/{name}")
    default = "Complete" if resource == JOBS else ""
    return Need(resource.group_resource, name, condition or default, name_target(resource.kind, name))


def _find_built_in(written: str) -> Resource | None:
    short, _, group = written.partition(".")
    for resource in RESOURCES:
        if short in (resource.plural, resource.kind.lower(), *resource.short_names) and group in ("", resource.group):
            return resource
    return None


def name_target(kind: str, name: str) -> str:
    """Returns the name of a built-in object in kubectl's form: `service/db`."""
    return f"{kind.lower()}/{name}"


def read_needs(obj: Mapping[str, Any]) -> list[Need]:
    """Returns the needs in the annotation of a workload, template or pod. Raises InvalidNeeds."""
    return parse_needs(annotations_of(obj).get(NEEDS, ""))


def has_needs(obj: Mapping[str, Any]) -> bool:
    return bool(annotations_of(obj).get(NEEDS, "").strip())


def is_waiting(pod: Mapping[str, Any]) -> bool:
    """Returns whether the pod is behind the gate and is not being deleted."""
    gates = spec_of(pod).get("schedulingGates")
    return gates is not None and {"name": NEEDS} in gates and not is_deleting(pod)


def add_gate(pod: Object) -> None:
    """Adds the gate to a new pod, unless it has the gate already."""
    if not is_waiting(pod):
        pod["spec"]["schedulingGates"] = [*(pod["spec"].get("schedulingGates") or ()), {"name": NEEDS}]
