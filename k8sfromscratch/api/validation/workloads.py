"""Validates controllers of pods: selectors, templates, update strategies, and the fields that updates can change.

Source: pkg/apis/apps/validation, policy/validation.
"""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, labels_of, metadata_of, spec_of
from k8sfromscratch.api.selectors.labels import is_empty, matches
from k8sfromscratch.api.validation.field import (
    NOT_NEGATIVE,
    check_immutable,
    check_not_negative,
    check_optional_enum,
    check_string,
    forbidden,
    invalid,
    iterate_items,
    not_supported,
    required,
)
from k8sfromscratch.api.validation.metadata import validate_labels
from k8sfromscratch.api.validation.pods import validate_pod_template
from k8sfromscratch.api.validation.selectors import validate_label_selector
from k8sfromscratch.api.validation.volumes import validate_claim_spec


def _validate_selected_template(spec: Object, kind: str) -> list[Cause]:
    """Validates the selector and the template of a Deployment, ReplicaSet, DaemonSet or StatefulSet."""
    causes: list[Cause] = []
    selector = spec.get("selector")
    template_labels = labels_of(spec.get("template") or {})
    if selector is None:
        # A missing selector matches nothing, so it does not match the template either.
        causes.append(required("spec.selector"))
        causes.append(
            invalid("spec.template.metadata.labels", template_labels, "`selector` does not match template `labels`")
        )
    else:
        faults = validate_label_selector(selector, "spec.selector")
        if is_empty(selector):
            faults.append(invalid("spec.selector", selector, f"empty selector is invalid for {kind}"))
        if any(fault.field.endswith(".operator") for fault in faults):
            faults.append(invalid("spec.selector", selector, "invalid label selector"))
        causes += faults
        if not faults and not matches(selector, template_labels):
            causes.append(
                invalid("spec.template.metadata.labels", template_labels, "`selector` does not match template `labels`")
            )
    return causes + _validate_restarting_template(spec, kind)


def _validate_restarting_template(spec: Object, kind: str) -> list[Cause]:
    template = spec.get("template") or {}
    pod_spec = spec_of(template)
    causes = validate_pod_template(template, "spec.template")
    if pod_spec.get("restartPolicy", "Always") != "Always":
        causes.append(not_supported("spec.template.spec.restartPolicy", pod_spec["restartPolicy"], ("Always",)))
    if "activeDeadlineSeconds" in pod_spec:
        causes.append(
            forbidden("spec.template.spec.activeDeadlineSeconds", f"activeDeadlineSeconds in {kind} is not Supported")
        )
    return causes


def validate_deployment(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = check_not_negative(
        spec, "spec", "replicas", "minReadySeconds", "revisionHistoryLimit", "progressDeadlineSeconds"
    )
    causes += _validate_selected_template(spec, "deployment")
    strategy = spec.get("strategy") or {}
    match strategy.get("type"):
        case "Recreate":
            if "rollingUpdate" in strategy:
                causes.append(
                    forbidden("spec.strategy.rollingUpdate", "may not be specified when strategy `type` is 'Recreate'")
                )
        case "RollingUpdate":
            rolling = strategy.get("rollingUpdate") or {}
            at = "spec.strategy.rollingUpdate"
            causes += _validate_amount(rolling, "maxUnavailable", at, percent_max=100) + _validate_amount(
                rolling, "maxSurge", at
            )
            if _is_zero(rolling.get("maxUnavailable", 0)) and _is_zero(rolling.get("maxSurge", 0)):
                causes.append(
                    invalid(
                        f"{at}.maxUnavailable", rolling.get("maxUnavailable", 0), "may not be 0 when `maxSurge` is 0"
                    )
                )
        case kind:
            causes += (
                [not_supported("spec.strategy", strategy, ("Recreate", "RollingUpdate"))]
                if kind
                else [required("spec.strategy.type")]
            )
    deadline = spec.get("progressDeadlineSeconds")
    if deadline is not None and deadline <= spec.get("minReadySeconds", 0):
        causes.append(invalid("spec.progressDeadlineSeconds", deadline, "must be greater than minReadySeconds"))
    return causes


def _validate_amount(parent: Mapping[str, Any], key: str, path: str, *, percent_max: int | None = None) -> list[Cause]:
    """Validates a number or a percentage."""
    value = parent.get(key, 0)
    if isinstance(value, int):
        return check_not_negative(parent, path, key)
    causes = check_string(f"{path}.{key}", value, names.check_percent)
    if not causes and percent_max is not None and int(value[:-1]) > percent_max:
        causes.append(invalid(f"{path}.{key}", value, f"must not be greater than {percent_max}%"))
    return causes


def _is_zero(value: int | str) -> bool:
    return value in (0, "0%")


def validate_selector_update(new: Object, old: Object) -> list[Cause]:
    return check_immutable("spec.selector", spec_of(new).get("selector"), spec_of(old).get("selector"))


def validate_deployment_update(new: Object, old: Object) -> list[Cause]:
    return validate_deployment(new) + validate_selector_update(new, old)


def validate_replica_set(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    return check_not_negative(spec, "spec", "replicas", "minReadySeconds") + _validate_selected_template(
        spec, "replicaset"
    )


def validate_replica_set_update(new: Object, old: Object) -> list[Cause]:
    return validate_replica_set(new) + validate_selector_update(new, old)


def validate_replication_controller(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = check_not_negative(spec, "spec", "replicas", "minReadySeconds")
    selector = spec.get("selector") or {}
    template_labels = labels_of(spec.get("template") or {})
    if not selector:
        causes.append(required("spec.selector"))
    elif "template" not in spec:
        causes.append(required("spec.template"))
    elif not matches({"matchLabels": selector}, template_labels):
        causes.append(
            invalid("spec.template.metadata.labels", template_labels, "`selector` does not match template `labels`")
        )
    causes += validate_labels(selector, "spec.selector")
    return causes + (_validate_restarting_template(spec, "ReplicationController") if "template" in spec else [])


def validate_daemon_set(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = _validate_selected_template(spec, "daemonset") + check_not_negative(
        spec, "spec", "minReadySeconds", "revisionHistoryLimit"
    )
    strategy = spec.get("updateStrategy") or {}
    if strategy.get("type") != "RollingUpdate":
        if not strategy.get("type"):
            return [*causes, required("spec.updateStrategy.type")]
        return (
            causes
            if strategy["type"] == "OnDelete"
            else [*causes, not_supported("spec.updateStrategy", strategy, ("RollingUpdate", "OnDelete"))]
        )
    rolling = strategy.get("rollingUpdate") or {}
    at = "spec.updateStrategy.rollingUpdate"
    causes += _validate_amount(rolling, "maxUnavailable", at, percent_max=100) + _validate_amount(
        rolling, "maxSurge", at, percent_max=100
    )
    unavailable, surge = not _is_zero(rolling.get("maxUnavailable", 0)), not _is_zero(rolling.get("maxSurge", 0))
    if unavailable and surge:
        causes.append(invalid(f"{at}.maxSurge", rolling["maxSurge"], "may not be set when maxUnavailable is non-zero"))
    elif not unavailable and not surge:
        causes.append(required(f"{at}.maxUnavailable", "cannot be 0 when maxSurge is 0"))
    return causes


def validate_daemon_set_update(new: Object, old: Object) -> list[Cause]:
    return validate_daemon_set(new) + validate_selector_update(new, old)


def validate_stateful_set(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = check_not_negative(spec, "spec", "replicas", "minReadySeconds")
    causes += check_not_negative(spec.get("ordinals") or {}, "spec.ordinals", "start")
    if spec.get("serviceName"):
        causes += check_string("spec.serviceName", spec["serviceName"], names.check_dns_label)
    for key, retention in (spec.get("persistentVolumeClaimRetentionPolicy") or {}).items():
        causes += check_optional_enum(
            f"spec.persistentVolumeClaimRetentionPolicy.{key}", retention, ("Retain", "Delete")
        )
    policy = spec.get("podManagementPolicy")
    if not policy:
        causes.append(required("spec.podManagementPolicy"))
    elif policy not in ("OrderedReady", "Parallel"):
        causes.append(invalid("spec.podManagementPolicy", policy, "must be 'OrderedReady' or 'Parallel'"))
    strategy = spec.get("updateStrategy") or {}
    match strategy.get("type"):
        case "RollingUpdate":
            rolling = strategy.get("rollingUpdate") or {}
            causes += check_not_negative(rolling, "spec.updateStrategy.rollingUpdate", "partition")
            causes += _validate_amount(rolling, "maxUnavailable", "spec.updateStrategy.rollingUpdate", percent_max=100)
        case "OnDelete":
            if "rollingUpdate" in strategy:
                causes.append(
                    invalid(
                        "spec.updateStrategy.rollingUpdate",
                        strategy["rollingUpdate"],
                        "only allowed for updateStrategy 'RollingUpdate'",
                    )
                )
        case None | "":
            causes.append(required("spec.updateStrategy"))
        case _:
            causes.append(invalid("spec.updateStrategy", strategy, "must be 'RollingUpdate' or 'OnDelete'"))
    # Containers can mount the claims that the controller creates for each pod.
    template = spec.get("template") or {}
    claim_names = dict.fromkeys(metadata_of(item).get("name", "") for item in spec.get("volumeClaimTemplates") or ())
    claims = [{"name": name, "persistentVolumeClaim": {"claimName": "claim"}} for name in claim_names]
    if claims:
        pod_spec = spec_of(template)
        volumes = [item for item in pod_spec.get("volumes") or () if item.get("name") not in claim_names]
        template = {**template, "spec": {**pod_spec, "volumes": [*volumes, *claims]}}
    causes += _validate_selected_template({**spec, "template": template}, "statefulset")
    for at, claim in iterate_items(spec, "volumeClaimTemplates", "spec"):
        causes += validate_claim_spec(spec_of(claim), f"{at}.spec")
    return causes


_STATEFUL_SET_MAY_CHANGE = (
    "replicas",
    "ordinals",
    "template",
    "updateStrategy",
    "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy",
    "minReadySeconds",
)


def validate_stateful_set_update(new: Object, old: Object) -> list[Cause]:
    fixed = [
        {key: value for key, value in spec_of(obj).items() if key not in _STATEFUL_SET_MAY_CHANGE} for obj in (new, old)
    ]
    causes = validate_stateful_set(new)
    if fixed[0] != fixed[1]:
        listed = ", ".join(f"'{key}'" for key in _STATEFUL_SET_MAY_CHANGE[:-1])
        detail = (
            f"updates to statefulset spec for fields other than {listed} and '{_STATEFUL_SET_MAY_CHANGE[-1]}' are"
            " forbidden"
        )
        causes.append(forbidden("spec", detail))
    return causes


# -- sizes and disruptions


def validate_pod_disruption_budget(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes: list[Cause] = []
    if "minAvailable" in spec and "maxUnavailable" in spec:
        causes.append(invalid("spec", spec, "minAvailable and maxUnavailable cannot be both set"))
    for key in ("minAvailable", "maxUnavailable"):
        if key in spec:
            causes += _validate_amount(spec, key, "spec", percent_max=100)
    causes += validate_label_selector(spec.get("selector"), "spec.selector")
    return causes + check_optional_enum(
        "spec.unhealthyPodEvictionPolicy", spec.get("unhealthyPodEvictionPolicy"), ("AlwaysAllow", "IfHealthyBudget")
    )


def validate_controller_revision(obj: Object) -> list[Cause]:
    causes = [] if obj.get("data") is not None else [required("data", "data is mandatory")]
    return causes + ([invalid("revision", obj["revision"], NOT_NEGATIVE)] if obj.get("revision", 0) < 0 else [])


def validate_controller_revision_update(new: Object, old: Object) -> list[Cause]:
    return validate_controller_revision(new) + check_immutable("data", new.get("data"), old.get("data"))


def validate_pod_template_object(obj: Object) -> list[Cause]:
    return validate_pod_template(obj.get("template") or {}, "template")
