"""Finds problems in valid objects of other kinds than Pod.

Source: WarningsOnCreate and WarningsOnUpdate of upstream's strategies (pkg/registry), pkg/api/service/warnings.go and
similar files.
"""

from collections.abc import Callable, Iterator

from k8sfromscratch.api import names
from k8sfromscratch.api.objects import Object, annotations_of, spec_of
from k8sfromscratch.api.volume_fields import CLASS
from k8sfromscratch.api.warnings.pods import (
    DEPRECATED_NODE_LABELS,
    check_node_selector_terms,
    check_pod_spec,
    check_whole_bytes,
)

_POD_NAMES = "this is used in Pod names and hostnames"


def check_pod(obj: Object) -> list[str]:
    return _check_hostname(obj, "this is used in the Pod's hostname") + check_pod_spec(obj)


def check_pod_template(obj: Object) -> list[str]:
    return check_pod_spec(obj.get("template") or {}, "template")


def check_workload(obj: Object) -> list[str]:
    """Checks a new Deployment, ReplicaSet, ReplicationController or Job. The names of its pods begin with its name."""
    return _check_hostname(obj, _POD_NAMES) + check_changed_workload(obj)


def check_changed_workload(obj: Object) -> list[str]:
    return check_pod_spec(obj["spec"].get("template") or {}, "spec.template")


def check_stateful_set(obj: Object) -> list[str]:
    warnings = check_changed_workload(obj)
    for index, claim in enumerate(obj["spec"].get("volumeClaimTemplates") or ()):
        warnings += _check_claim(spec_of(claim), f"spec.volumeClaimTemplates[{index}]")
    if obj["spec"].get("revisionHistoryLimit", 0) < 0:
        warnings.append(
            "spec.revisionHistoryLimit: a negative value retains all historical revisions; a value >= 0 is recommended"
        )
    return warnings


def check_cron_job(obj: Object) -> list[str]:
    return _check_hostname(obj, _POD_NAMES) + check_changed_cron_job(obj)


def check_changed_cron_job(obj: Object) -> list[str]:
    at, spec = "spec.jobTemplate.spec", obj["spec"]["jobTemplate"]["spec"]
    return check_pod_spec(spec.get("template") or {}, f"{at}.template")


def check_service(obj: Object) -> list[str]:
    spec = obj["spec"]
    headless = spec.get("type") == "ClusterIP" and spec.get("clusterIP") == "None"
    warnings = []
    if "service.kubernetes.io/topology-aware-hints" in annotations_of(obj):
        warnings.append(
            "annotation service.kubernetes.io/topology-aware-hints is deprecated, please use"
            " service.kubernetes.io/topology-mode instead"
        )
    if headless:
        warnings += [
            f"spec.{field} is ignored for headless services"
            for field in ("loadBalancerIP", "externalIPs")
            if spec.get(field)
        ]
        if spec.get("sessionAffinity", "None") != "None":
            warnings.append("spec.SessionAffinity is ignored for headless services")
    if spec.get("externalIPs"):
        warnings.append("spec.externalIPs is deprecated and may no longer be implemented in some clusters")
    if spec.get("type") == "ExternalName" and spec.get("externalIPs"):
        warnings.append('spec.externalIPs is ignored when spec.type is "ExternalName"')
    if spec.get("type") != "ExternalName" and spec.get("externalName"):
        warnings.append('spec.externalName is ignored when spec.type is not "ExternalName"')
    if spec.get("trafficDistribution") == "PreferClose":
        warnings.append('spec.trafficDistribution: "PreferClose" is deprecated; use "PreferSameZone"')
    return warnings


def check_ingress(obj: Object) -> list[str]:
    if "kubernetes.io/ingress.class" in annotations_of(obj):
        return ["annotation \"kubernetes.io/ingress.class\" is deprecated, please use 'spec.ingressClassName' instead"]
    return []


def check_service_account(obj: Object) -> list[str]:
    key = "kubernetes.io/enforce-mountable-secrets"
    if key in annotations_of(obj):
        return [
            f"metadata.annotations[{key}]: deprecated in v1.32+; prefer separate namespaces to isolate access to"
            " mounted secrets"
        ]
    return []


def check_persistent_volume(obj: Object) -> list[str]:
    warnings = _check_storage_class(obj)
    if obj["spec"].get("persistentVolumeReclaimPolicy") == "Recycle":
        recycle = (
            "The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use dynamic"
            " provisioning."
        )
        warnings.append(f"spec.persistentVolumeReclaimPolicy: {recycle}")
    terms = ((obj["spec"].get("nodeAffinity") or {}).get("required") or {}).get("nodeSelectorTerms") or ()
    for index, term in enumerate(terms):
        warnings += check_node_selector_terms(
            term.get("matchExpressions") or [],
            f"spec.nodeAffinity.required.nodeSelectorTerms[{index}].matchExpressions",
        )
    return warnings


def check_persistent_volume_claim(obj: Object) -> list[str]:
    return _check_storage_class(obj) + list(_check_claim(obj["spec"], "spec"))


def check_storage_class(obj: Object) -> list[str]:
    warnings: list[str] = []
    for index, topology in enumerate(obj.get("allowedTopologies") or ()):
        warnings += check_node_selector_terms(
            topology.get("matchLabelExpressions") or [], f"allowedTopologies[{index}].matchLabelExpressions"
        )
    return warnings


def check_runtime_class(obj: Object) -> list[str]:
    selected = (obj.get("scheduling") or {}).get("nodeSelector") or ()
    return [
        f"scheduling.nodeSelector: {DEPRECATED_NODE_LABELS[label]}"
        for label in selected
        if label in DEPRECATED_NODE_LABELS
    ]


def check_node(obj: Object) -> list[str]:
    if spec_of(obj).get("externalID"):
        return ["spec.externalID: this field is deprecated, and is unused by Kubernetes"]
    return []


def check_validating_admission_policy(obj: Object) -> list[str]:
    return (
        ["spec.auditAnnotations: stored, but not written to the audit log"]
        if obj["spec"].get("auditAnnotations")
        else []
    )


def check_validating_admission_policy_binding(obj: Object) -> list[str]:
    if "Audit" in (obj["spec"].get("validationActions") or ()):
        return ["spec.validationActions: Audit is stored, but not written to the audit log"]
    return []


def warn_always(text: str) -> Callable[[Object], list[str]]:
    """Returns a check for kinds that the apiserver stores, but no component uses. It returns `text` for all objects."""
    return lambda obj: [text]


def _check_hostname(obj: Object, why: str) -> list[str]:
    """Warns about names that are subdomains but no labels, because they become part of host names."""
    faults = names.check_dns_label(obj["metadata"].get("name", ""))
    return (
        [
            f"metadata.name: {why}, which can result in surprising behavior; a DNS label is recommended:"
            f" [{' '.join(faults)}]"
        ]
        if faults
        else []
    )


def _check_storage_class(obj: Object) -> list[str]:
    if CLASS in annotations_of(obj):
        return [f'metadata.annotations[{CLASS}]: deprecated since v1.8; use "storageClassName" attribute instead']
    return []


def _check_claim(spec: Object, at: str) -> Iterator[str]:
    for field, amounts in (spec.get("resources") or {}).items():
        if field in ("limits", "requests"):
            yield from check_whole_bytes(amounts or {}, ("storage",), f"{at}.resources.{field}")
