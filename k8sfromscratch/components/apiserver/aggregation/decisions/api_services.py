"""APIServices: which apiserver serves a group version, the priority of groups, and the condition Available.

    local      has no spec.service. The apiserver serves the group version itself. Its APIService is always available.
    remote     has spec.service. An extension apiserver serves the group version. `components.apiserver.aggregation`
               forwards requests to it.

Source: kube-aggregator/pkg/controllers/status, kube-apiserver's apiVersionPriorities.
"""

from collections.abc import Iterable, Mapping

from k8sfromscratch.api.conditions import condition_of, conditions_of, is_condition_true, with_condition
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.registry import API_SERVICES, SERVICES
from k8sfromscratch.common.records import record
from k8sfromscratch.core.network.service_endpoints import addresses, list_slices
from k8sfromscratch.core.view import View

AUTOMANAGED = "kube-aggregator.kubernetes.io/automanaged"
ON_START, FOR_CRD = "onstart", "true"
"""Labels of the APIServices that are created at the start, and of those that are created with a
CustomResourceDefinition.
"""
OWN_GROUP = "apiregistration.k8s.io"
"""The aggregator's own group. It has no APIService."""

_CUSTOM_PRIORITIES = (1000, 100)
_PRIORITIES: Mapping[str, int] = {
    "": 18000, "apps": 17800, "events.k8s.io": 17750, "authentication.k8s.io": 17700, "authorization.k8s.io": 17600, "autoscaling": 17500,
    "batch": 17400, "certificates.k8s.io": 17300, "networking.k8s.io": 17200, "policy": 17100, "rbac.authorization.k8s.io": 17000,
    "storage.k8s.io": 16800, "apiextensions.k8s.io": 16700, "admissionregistration.k8s.io": 16700, "scheduling.k8s.io": 16600,
    "coordination.k8s.io": 16500, "node.k8s.io": 16300, "discovery.k8s.io": 16200, "flowcontrol.apiserver.k8s.io": 16100, "resource.k8s.io": 15900,
}  # fmt: skip
_VERSION_PRIORITIES: Mapping[tuple[str, str], int] = {
    ("", "v1"): 1,
    ("autoscaling", "v2"): 30,
    ("flowcontrol.apiserver.k8s.io", "v1"): 21,
    ("resource.k8s.io", "v1"): 21,
    ("resource.k8s.io", "v1beta1"): 9,
}
_VERSION_PRIORITY = 15


OWN_SERVICE = ("default", "kubernetes")
"""Namespace and name of the Service of the apiservers."""


@record
class Remote:
    """A group version that an extension apiserver serves."""

    name: str
    group: str
    version: str
    namespace: str
    service: str
    port: int
    ca_bundle: str
    insecure: bool
    priority: int
    available: bool

    @property
    def server_name(self) -> str:
        return f"{self.service}.{self.namespace}.svc"

    @property
    def path(self) -> str:
        return f"/apis/{self.group}/{self.version}"


def list_remotes(objects: Iterable[Object]) -> list[Remote]:
    """Returns the remote group versions in the order of their priority."""
    services = [_parse_remote(obj) for obj in objects if spec_of(obj).get("service")]
    return sorted(services, key=lambda remote: (-remote.priority, remote.name))


def _parse_remote(obj: Object) -> Remote:
    spec = obj["spec"]
    service = spec["service"]
    return Remote(
        obj["metadata"]["name"],
        spec.get("group", ""),
        spec.get("version", ""),
        service.get("namespace", ""),
        service.get("name", ""),
        service.get("port") or 443,
        spec.get("caBundle") or "",
        bool(spec.get("insecureSkipTLSVerify")),
        spec.get("groupPriorityMinimum", 0),
        is_condition_true(obj, "Available"),
    )


def build_local(group: str, version: str, *, custom: bool) -> Object:
    """Builds the APIService of a group version that this apiserver serves itself."""
    group_priority, version_priority = (
        _CUSTOM_PRIORITIES
        if custom
        else (_PRIORITIES.get(group, 16000), _VERSION_PRIORITIES.get((group, version), _VERSION_PRIORITY))
    )
    return {
        "apiVersion": API_SERVICES.api_version,
        "kind": API_SERVICES.kind,
        "metadata": {"name": f"{version}.{group}", "labels": {AUTOMANAGED: FOR_CRD if custom else ON_START}},
        "spec": {
            **({"group": group} if group else {}),
            "version": version,
            "groupPriorityMinimum": group_priority,
            "versionPriority": version_priority,
        },
    }


def set_availability(obj: Object, status: str, reason: str, message: str, now: str) -> Object | None:
    """Returns the object with the condition Available, or None if it already has the same condition."""
    present = condition_of(obj, "Available")
    if present is not None and (present["status"], present.get("reason"), present.get("message")) == (
        status,
        reason,
        message,
    ):
        return None
    available = {"type": "Available", "status": status, "lastTransitionTime": now, "reason": reason, "message": message}
    return {**obj, "status": {**status_of(obj), "conditions": with_condition(conditions_of(obj), available)}}


LOCAL = ("True", "Local", "Local APIServices are always available")
PASSED = ("True", "Passed", "all checks passed")


def find_service_fault(remote: Remote, view: View) -> tuple[str, str] | None:
    """Returns (reason, message) if the Service of a remote cannot receive requests, or None.

    This check sends no request.
    """
    where = f'service/{remote.service} in "{remote.namespace}"'
    service = view.get(SERVICES, remote.service, remote.namespace)
    if service is None:
        return "ServiceNotFound", f"{where} is not present"
    if service["spec"].get("type") == "ExternalName":
        return None
    port = next((port for port in service["spec"].get("ports") or () if port["port"] == remote.port), None)
    if port is None:
        return "ServicePortError", f"{where} is not listening on port {remote.port}"
    if not list_slices(view, remote.namespace, remote.service):
        return "EndpointsNotFound", f"cannot find endpointslices for {where}"
    name = port.get("name") or ""
    if not any(True for _ in addresses(view, remote.namespace, remote.service, name)):
        return "MissingEndpoints", f'endpointslices for {where} have no addresses with port name "{name}"'
    return None


# Discovery


def build_api_group(group: str, remotes: Iterable[Remote]) -> Object:
    """Returns the fields of an APIGroup that only extension apiservers serve."""
    versions = [
        {"groupVersion": f"{group}/{remote.version}", "version": remote.version}
        for remote in remotes
        if remote.group == group
    ]
    return {"name": group, "versions": versions, "preferredVersion": versions[0]}


def build_aggregated_versions(group: str, remotes: Iterable[Remote], documents: Mapping[str, Object]) -> list[Object]:
    """Returns an APIVersionDiscovery for each version of the group.

    If an extension apiserver is unavailable, its version keeps the last known resources and is marked as stale.
    """
    discoveries = []
    for remote in remotes:
        if remote.group == group:
            document = documents.get(remote.name)
            discoveries.append(
                {
                    "version": remote.version,
                    "freshness": "Current" if remote.available and document is not None else "Stale",
                    "resources": _convert_resources(document or {}, remote),
                }
            )
    return discoveries


def _convert_resources(document: Object, remote: Remote) -> list[Object]:
    """Converts an APIResourceList, which lists subresources and resources at the same level."""
    resources: dict[str, Object] = {}
    for entry in document.get("resources") or ():
        kind = {
            "group": entry.get("group") or remote.group,
            "version": entry.get("version") or remote.version,
            "kind": entry.get("kind", ""),
        }
        plural, slash, subresource = str(entry.get("name", "")).partition("/")
        scope = "Namespaced" if entry.get("namespaced") else "Cluster"
        if slash:
            parent = resources.setdefault(
                plural, {"resource": plural, "scope": scope, "singularResource": "", "verbs": []}
            )
            parent.setdefault("subresources", []).append(
                {"subresource": subresource, "responseKind": kind, "verbs": entry.get("verbs") or []}
            )
            continue
        described = {
            "resource": plural,
            "responseKind": kind,
            "scope": scope,
            "singularResource": entry.get("singularName", ""),
        }
        resources[plural] = {**resources.get(plural, {}), **described, "verbs": entry.get("verbs") or []}
        resources[plural] |= {key: entry[key] for key in ("shortNames", "categories") if entry.get(key)}
    return list(resources.values())
