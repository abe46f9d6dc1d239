"""Returns warnings for clients: the apiserver sends them in Warning headers, and kubectl prints them.

    find_deprecation(ENDPOINTS)               for all requests of a deprecated kind
    check_creation(PODS, pod)                 for valid objects that probably do not work as intended
    check_update(DEPLOYMENTS, new, old)       the same, if the spec has changed

The objects have been validated before. There are also warnings for objects and fields that are stored, but have no
effect in this implementation.

Source: WarningsOnCreate and WarningsOnUpdate of upstream's strategies; the deprecations of its types.
"""

from collections.abc import Callable, Mapping

from k8sfromscratch.api import registry as r
from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.validation.metadata import STANDARD_FINALIZERS
from k8sfromscratch.api.warnings import kinds

_Check = Callable[[Object], list[str]]

_DEPRECATED: Mapping[Resource, str] = {
    r.COMPONENT_STATUSES: "v1 ComponentStatus is deprecated in v1.19+",
    r.ENDPOINTS: "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice",
}
_BETAS = {"v1beta1": "v1.35+, unavailable in v1.38+", "v1beta2": "v1.36+, unavailable in v1.39+"}
"""The releases that deprecate and remove the beta versions of `resource.k8s.io`."""


def _check_definition(definition: Object) -> list[str]:
    from k8sfromscratch.api.warnings.definitions import check_definition

    return check_definition(definition)


_CREATE: Mapping[Resource, _Check] = {
    r.PODS: kinds.check_pod,
    r.POD_TEMPLATES: kinds.check_pod_template,
    r.REPLICATION_CONTROLLERS: kinds.check_workload,
    r.DEPLOYMENTS: kinds.check_workload,
    r.REPLICA_SETS: kinds.check_workload,
    r.JOBS: kinds.check_workload,
    r.DAEMON_SETS: kinds.check_changed_workload,
    r.STATEFUL_SETS: kinds.check_stateful_set,
    r.CRON_JOBS: kinds.check_cron_job,
    r.SERVICES: kinds.check_service,
    r.SERVICE_ACCOUNTS: kinds.check_service_account,
    r.INGRESSES: kinds.check_ingress,
    r.PERSISTENT_VOLUMES: kinds.check_persistent_volume,
    r.PERSISTENT_VOLUME_CLAIMS: kinds.check_persistent_volume_claim,
    r.STORAGE_CLASSES: kinds.check_storage_class,
    r.RUNTIME_CLASSES: kinds.check_runtime_class,
    r.NODES: kinds.check_node,
    r.POD_CERTIFICATE_REQUESTS: kinds.warn_always(
        "pod certificate requests are stored, and no signer of this cluster signs them"
    ),
    r.CUSTOM_RESOURCE_DEFINITIONS: _check_definition,
    r.VALIDATING_ADMISSION_POLICIES: kinds.check_validating_admission_policy,
    r.VALIDATING_ADMISSION_POLICY_BINDINGS: kinds.check_validating_admission_policy_binding,
}

_UPDATE: Mapping[Resource, _Check] = {
    r.POD_TEMPLATES: kinds.check_pod_template,
    r.REPLICATION_CONTROLLERS: kinds.check_changed_workload,
    r.DEPLOYMENTS: kinds.check_changed_workload,
    r.REPLICA_SETS: kinds.check_changed_workload,
    r.JOBS: kinds.check_changed_workload,
    r.DAEMON_SETS: kinds.check_changed_workload,
    r.STATEFUL_SETS: kinds.check_stateful_set,
    r.CRON_JOBS: kinds.check_changed_cron_job,
    r.SERVICES: kinds.check_service,
    r.PERSISTENT_VOLUMES: kinds.check_persistent_volume,
    r.PERSISTENT_VOLUME_CLAIMS: kinds.check_persistent_volume_claim,
}
"""The checks of updates. Pods have none, because users change their controllers instead of the pods."""


def find_deprecation(resource: Resource) -> str:
    if "beta" in resource.version and resource.kind != r.DEVICE_TAINT_RULES.kind:
        return f"{resource.api_version} {resource.kind} is deprecated in {_BETAS[resource.version]}"
    return _DEPRECATED.get(resource, "")


def check_creation(resource: Resource, obj: Object) -> list[str]:
    check = _CREATE.get(resource)
    return check(obj) if check else []


def check_update(resource: Resource, new: Object, old: Object) -> list[str]:
    check = _UPDATE.get(resource)
    if new.get("spec") == old.get("spec") and new.get("template") == old.get("template"):
        return []
    if resource == r.CUSTOM_RESOURCE_DEFINITIONS:
        known = set(_check_definition(old))
        return [warning for warning in _check_definition(new) if warning not in known]
    return check(new) if check else []


def check_custom_resource(new: Object, old: Object | None) -> list[str]:
    """Warns about finalizers without a domain: two controllers could use the same name."""
    old_finalizers = metadata_of(old or {}).get("finalizers") or ()
    added = sorted(set(new["metadata"].get("finalizers") or ()).difference(old_finalizers))
    return [
        f'metadata.finalizers: "{name}": prefer a domain-qualified finalizer name{" including a path (/)" * ("." in name)}'
        " to avoid accidental conflicts with other finalizer writers"
        for name in added
        if "/" not in name and name not in STANDARD_FINALIZERS
    ]
