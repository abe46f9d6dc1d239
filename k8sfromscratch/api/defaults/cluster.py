"""Sets the defaults of namespaces, nodes, secrets, RBAC, admission, API extensions, priorities, quotas and devices."""

from base64 import b64encode

from k8sfromscratch.api.defaults.fill import get_or_create, iterate_objects, set_if_absent, set_if_empty
from k8sfromscratch.api.objects import Object, spec_of, status_of

RBAC_GROUP = "rbac.authorization.k8s.io"
WEBHOOK_TIMEOUT_S = 10
TOKEN_LIFETIME_S = 3600


def set_namespace_defaults(obj: Object) -> None:
    """Sets the label for selecting the namespace by its name (KEP-2161), and its phase.

    The apiserver adds the finalizer only when a namespace is created. Otherwise, clients could never remove it.
    """
    metadata = get_or_create(obj, "metadata")
    if metadata.get("name"):
        get_or_create(metadata, "labels")["kubernetes.io/metadata.name"] = metadata["name"]
    set_if_empty(get_or_create(obj, "status"), phase="Active")


def set_node_defaults(obj: Object) -> None:
    spec = spec_of(obj)
    ranges, first = spec.get("podCIDRs") or [], spec.get("podCIDR")
    if first and ranges[:1] != [first]:
        spec["podCIDRs"] = [first]
    elif ranges:
        spec["podCIDR"] = ranges[0]
    status = status_of(obj)
    if status.get("capacity"):
        set_if_absent(status, allocatable=dict(status["capacity"]))


def set_secret_defaults(obj: Object) -> None:
    """Moves `stringData`, which is write-only, to `data`. It replaces values with the same key."""
    set_if_empty(obj, type="Opaque")
    string_data = obj.pop("stringData", None)
    if string_data:
        get_or_create(obj, "data").update({key: b64encode(text.encode()).decode() for key, text in string_data.items()})


def set_limit_range_defaults(obj: Object) -> None:
    for item in iterate_objects(spec_of(obj), "limits"):
        if item.get("type") != "Container":
            continue
        defaults = get_or_create(item, "default")
        requests = get_or_create(item, "defaultRequest")
        for name, amount in (item.get("max") or {}).items():
            defaults.setdefault(name, amount)
        for name, amount in {**(item.get("min") or {}), **defaults}.items():
            requests.setdefault(name, amount)
        for key in ("default", "defaultRequest"):
            if not item[key]:
                del item[key]


def set_role_binding_defaults(obj: Object) -> None:
    set_if_empty(get_or_create(obj, "roleRef"), apiGroup=RBAC_GROUP)
    for subject in iterate_objects(obj, "subjects"):
        if subject.get("kind") in ("User", "Group"):
            set_if_empty(subject, apiGroup=RBAC_GROUP)


def set_priority_class_defaults(obj: Object) -> None:
    set_if_absent(obj, preemptionPolicy="PreemptLowerPriority")


def set_token_request_defaults(obj: Object) -> None:
    set_if_absent(get_or_create(obj, "spec"), expirationSeconds=TOKEN_LIFETIME_S)


# -- admission and API extension


def set_validating_webhook_defaults(obj: Object) -> None:
    for webhook in iterate_objects(obj, "webhooks"):
        _set_webhook_defaults(webhook)


def set_mutating_webhook_defaults(obj: Object) -> None:
    for webhook in iterate_objects(obj, "webhooks"):
        _set_webhook_defaults(webhook)
        set_if_absent(webhook, reinvocationPolicy="Never")


def _set_webhook_defaults(webhook: Object) -> None:
    set_if_absent(
        webhook,
        failurePolicy="Fail",
        matchPolicy="Equivalent",
        namespaceSelector={},
        objectSelector={},
        timeoutSeconds=WEBHOOK_TIMEOUT_S,
    )
    _set_rule_scopes(webhook, "rules")
    _set_service_port(webhook.get("clientConfig") or {})


def _set_rule_scopes(parent: Object, *keys: str) -> None:
    for rule in iterate_objects(parent, *keys):
        set_if_absent(rule, scope="*")


def _set_service_port(client_config: Object) -> None:
    if "service" in client_config:
        set_if_absent(client_config["service"], port=443)


def set_admission_policy_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    set_if_absent(spec, failurePolicy="Fail")
    if "matchConstraints" in spec:
        _set_match_resources_defaults(spec["matchConstraints"])


def set_admission_policy_binding_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    if "matchResources" in spec:
        _set_match_resources_defaults(spec["matchResources"])


def _set_match_resources_defaults(match_resources: Object) -> None:
    set_if_absent(match_resources, matchPolicy="Equivalent", namespaceSelector={}, objectSelector={})
    _set_rule_scopes(match_resources, "resourceRules", "excludeResourceRules")


def set_custom_resource_definition_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    names = get_or_create(spec, "names")
    kind = names.get("kind") or ""
    if kind:
        set_if_empty(names, singular=kind.lower(), listKind=f"{kind}List")
    conversion = spec.setdefault("conversion", {"strategy": "None"})
    _set_service_port((conversion.get("webhook") or {}).get("clientConfig") or {})


def set_pod_certificate_request_defaults(obj: Object) -> None:
    set_if_absent(get_or_create(obj, "spec"), maxExpirationSeconds=86400)


def set_api_service_defaults(obj: Object) -> None:
    _set_service_port(spec_of(obj))


# -- fairness and devices


def set_flow_schema_defaults(obj: Object) -> None:
    set_if_empty(get_or_create(obj, "spec"), matchingPrecedence=1000)


def set_priority_level_configuration_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    if "exempt" in spec:
        set_if_absent(spec["exempt"], nominalConcurrencyShares=0, lendablePercent=0)
    if "limited" in spec:
        set_if_absent(spec["limited"], nominalConcurrencyShares=30, lendablePercent=0)
        queuing = (spec["limited"].get("limitResponse") or {}).get("queuing")
        if queuing is not None:
            set_if_empty(queuing, queues=64, handSize=8, queueLengthLimit=50)


def set_resource_claim_defaults(obj: Object) -> None:
    _set_device_request_defaults(spec_of(obj))


def set_resource_claim_template_defaults(obj: Object) -> None:
    _set_device_request_defaults(spec_of(spec_of(obj)))


def _set_device_request_defaults(spec: Object) -> None:
    for request in iterate_objects(spec.get("devices") or {}, "requests"):
        for device_request in (
            *iterate_objects(request, "firstAvailable"),
            *([request["exactly"]] if "exactly" in request else []),
        ):
            set_if_empty(device_request, allocationMode="ExactCount")
            if device_request["allocationMode"] == "ExactCount":
                set_if_empty(device_request, count=1)
            for toleration in iterate_objects(device_request, "tolerations"):
                set_if_empty(toleration, operator="Equal")
