"""Validates the status of a pod. Kubelets write it often, so a rule runs only if its field has changed.

Source: ValidatePodStatusUpdate in pkg/apis/core/validation.
"""

from collections.abc import Callable, Mapping

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.pods.resources import compute_qos_class
from k8sfromscratch.api.pods.static_pods import is_mirror_pod
from k8sfromscratch.api.validation import field as f

_NOT_NEGATIVE = "must be a non-negative integer"
_USUAL_CONDITIONS = frozenset({"PodScheduled", "PodReadyToStartContainers", "Initialized", "ContainersReady", "Ready"})


def validate_pod(new: Object, old: Object) -> list[Cause]:
    status, before = status_of(new), status_of(old)
    causes: list[Cause] = []
    for key, value in status.items():
        if key in _RULES and value and value != before.get(key) and (found := _RULES[key](status, key, old)):
            causes += f.drop_stored_causes(found, _RULES[key](before, key, old) if before.get(key) else ())
    return causes


def _validate_conditions(status: Object, key: str, old: Object) -> list[Cause]:
    causes: list[Cause] = []
    for index, condition in enumerate(status[key]):
        if (kind := condition.get("type", "")) not in _USUAL_CONDITIONS:
            causes += f.check_string(f"status.{key}[{index}].Type", kind, names.check_qualified_name)
        if (generation := condition.get("observedGeneration", 0)) < 0:
            causes.append(f.invalid(f"status.{key}[{index}].observedGeneration", generation, _NOT_NEGATIVE))
    return causes


def _validate_generation(status: Object, key: str, old: Object) -> list[Cause]:
    return [f.invalid(f"status.{key}", status[key], _NOT_NEGATIVE)] if status[key] < 0 else []


def _validate_node_name(status: Object, key: str, old: Object) -> list[Cause]:
    return f.check_string(f"status.{key}", status[key], names.check_dns_subdomain)


def _validate_qos_class(status: Object, key: str, old: Object) -> list[Cause]:
    """Accepts the class that an earlier kubelet computes. It can differ for a mirror pod or for pod-level resources."""
    if is_mirror_pod(old) or "resources" in spec_of(old) or status[key] == compute_qos_class(old):
        return []
    return f.check_immutable(f"status.{key}", status[key], status_of(old).get(key))


def _validate_addresses(status: Object, key: str, old: Object) -> list[Cause]:
    """Validates IP addresses. One node writes them, and all other nodes use them in packet rules."""
    return [
        cause
        for at, entry in f.iterate_items(status, key, "status")
        for cause in f.check_string(at, entry.get("ip", ""), names.check_ip_address)
    ]


def _validate_host_addresses(status: Object, key: str, old: Object) -> list[Cause]:
    causes, addresses = _validate_addresses(status, key, old), [entry.get("ip", "") for entry in status[key]]
    if addresses[0] != status.get("hostIP", ""):
        causes.append(f.invalid(f"status.{key}[0].ip", addresses[0], "must be equal to `hostIP`"))
    if len({":" in address for address in addresses}) < len(addresses):
        shown = [{"IP": address} for address in addresses]
        causes.append(f.invalid(f"status.{key}", shown, "may specify no more than one IP for each IP family"))
    return causes


def _validate_claims(status: Object, key: str, old: Object) -> list[Cause]:
    known = {claim.get("name") for claim in spec_of(old).get("resourceClaims") or ()}
    entries = [(f"{at}.name", entry) for at, entry in f.iterate_items(status, key, "status")]
    causes = f.find_duplicates((at, entry.get("name")) for at, entry in entries)
    for at, entry in entries:
        if (name := entry.get("name", "")) not in known:
            causes.append(f.invalid(at, name, "must match the name of an entry in `spec.resourceClaims`"))
        causes += f.check_optional_string(at, entry.get("resourceClaimName"), names.check_dns_subdomain)
    return causes


def _validate_extended_claim(status: Object, key: str, old: Object) -> list[Cause]:
    claim, path = status[key], f"status.{key}"
    known = {container.get("name") for container in _list_containers(old)}
    causes = f.check_required_keys(claim, path, "requestMappings")
    for at, mapping in f.iterate_items(claim, "requestMappings", path):
        if (name := mapping.get("containerName", "")) not in known:
            causes.append(f.invalid(f"{at}.containerName", name, "must match the name of a container"))
        causes += f.check_string(f"{at}.requestName", mapping.get("requestName", ""), names.check_dns_label)
    name = claim.get("resourceClaimName", "")
    return causes + f.check_string(f"{path}.resourceClaimName", name, names.check_dns_subdomain)


def _list_containers(pod: Object) -> list[Object]:
    return [*(spec_of(pod).get("initContainers") or ()), *(spec_of(pod).get("containers") or ())]


def _validate_containers(status: Object, key: str, old: Object) -> list[Cause]:
    """Checks that a terminated container stays terminated, unless its restart policy allows another run."""
    spec = spec_of(old)
    policy = "Never" if key == "ephemeralContainerStatuses" else spec.get("restartPolicy")
    if policy == "Always":
        return []
    containers = _list_containers(old)
    actions = {rule.get("action") for container in containers for rule in container.get("restartPolicyRules") or ()}
    if "RestartAllContainers" in actions:
        return []
    policies = {
        container.get("name"): "Always" if container.get("restartPolicyRules") else container.get("restartPolicy")
        for container in containers
    }
    alive = {entry.get("name"): entry for entry in status[key] if _find_end(entry, "state") is None}
    return [
        f.forbidden(f"{at}.state", "may not be transitioned to non-terminated state")
        for at, before in f.iterate_items(status_of(old), key, "status")
        if (name := before.get("name")) in alive and not _can_run(alive[name], before, policies.get(name) or policy)
    ]


def _can_run(entry: Object, before: Object, policy: str | None) -> bool:
    end = _find_end(before, "state")
    if end is None or policy == "Always" or (policy == "OnFailure" and end.get("exitCode")):
        return True
    # A new sandbox or a new image starts a container again despite its policy. A rejection would freeze the status.
    is_next_run = entry.get("containerID") not in (None, before.get("containerID")) or _find_end(entry, "lastState")
    return bool(is_next_run) or end.get("reason") == "ContainerStatusUnknown"


def _find_end(entry: Object, key: str) -> Object | None:
    return (entry.get(key) or {}).get("terminated")


_RULES: Mapping[str, Callable[[Object, str, Object], list[Cause]]] = {
    "conditions": _validate_conditions,
    "observedGeneration": _validate_generation,
    "nominatedNodeName": _validate_node_name,
    "qosClass": _validate_qos_class,
    "podIPs": _validate_addresses,
    "hostIPs": _validate_host_addresses,
    "resourceClaimStatuses": _validate_claims,
    "extendedResourceClaimStatus": _validate_extended_claim,
    "containerStatuses": _validate_containers,
    "initContainerStatuses": _validate_containers,
    "ephemeralContainerStatuses": _validate_containers,
}
"""The rule of each field. It receives the status, the name of the field and the stored pod."""
