"""Tests which changes of objects the validation rejects, for all kinds except pods."""

from typing import Any

import pytest

from k8sfromscratch.api import registry as r
from k8sfromscratch.api.resource import Resource
from tests.support.cluster.api.validation_kinds import NEVER, SELECTOR, TEMPLATE, find_faults, find_update_faults


@pytest.mark.parametrize(
    ("resource", "old", "new", "field", "message"),
    [
        *(
            (
                resource,
                {"spec": {"selector": SELECTOR, "template": TEMPLATE}},
                {
                    "spec": {
                        "selector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]},
                        "template": TEMPLATE,
                    }
                },
                "spec.selector",
                'Invalid value: {"matchExpressions":[{"key":"app","operator":"Exists"}]}: field is immutable',
            )
            for resource in (r.DEPLOYMENTS, r.REPLICA_SETS, r.DAEMON_SETS)
        ),
        (
            r.STATEFUL_SETS,
            {"spec": {"selector": SELECTOR, "template": TEMPLATE}},
            {"spec": {"selector": SELECTOR, "template": TEMPLATE, "serviceName": "s"}},
            "spec",
            (
                "Forbidden: updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template',"
                " 'updateStrategy', 'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and"
                " 'minReadySeconds' are forbidden"
            ),
        ),
        (
            r.JOBS,
            {"spec": {"template": NEVER}},
            {"spec": {"template": NEVER, "completions": 2, "parallelism": 1}},
            "spec.completions",
            "Invalid value: 2: field is immutable",
        ),
        (
            r.SERVICES,
            {"spec": {"clusterIP": "10.0.0.1", "clusterIPs": ["10.0.0.1"], "ports": [{"port": 80}]}},
            {"spec": {"clusterIP": "10.0.0.2", "clusterIPs": ["10.0.0.2"], "ports": [{"port": 80}]}},
            "spec.clusterIPs[0]",
            'Invalid value: ["10.0.0.2"]: may not change once set',
        ),
        (
            r.CONFIG_MAPS,
            {"immutable": True, "data": {"a": "b"}},
            {"immutable": True, "data": {}},
            "data",
            "Forbidden: field is immutable when `immutable` is set",
        ),
        (r.SECRETS, {}, {"type": "a/b"}, "type", 'Invalid value: "a/b": field is immutable'),
        (
            r.NODES,
            {"spec": {"podCIDR": "10.0.0.0/24", "podCIDRs": ["10.0.0.0/24"]}},
            {"spec": {"podCIDR": "10.0.1.0/24", "podCIDRs": ["10.0.1.0/24"]}},
            "spec.podCIDRs",
            'Forbidden: node updates may not change podCIDR except from "" to valid',
        ),
        (
            r.ROLE_BINDINGS,
            {"roleRef": {"kind": "Role", "name": "a"}},
            {"roleRef": {"kind": "Role", "name": "b"}},
            "roleRef",
            'Invalid value: {"kind":"Role","name":"b","apiGroup":"rbac.authorization.k8s.io"}: cannot change roleRef',
        ),
        (
            r.CSI_DRIVERS,
            {"spec": {"fsGroupPolicy": "None"}},
            {"spec": {"fsGroupPolicy": "File", "attachRequired": False}},
            "spec.attachedRequired",
            "Invalid value: false: field is immutable",
        ),
        (r.PRIORITY_CLASSES, {"value": 1}, {"value": 2}, "value", "Forbidden: may not be changed in an update."),
        (
            r.STORAGE_CLASSES,
            {"provisioner": "a"},
            {"provisioner": "b"},
            "provisioner",
            "Forbidden: updates to provisioner are forbidden.",
        ),
        (
            r.PERSISTENT_VOLUME_CLAIMS,
            {
                "spec": {
                    "accessModes": ["ReadWriteOnce"],
                    "volumeName": "v",
                    "resources": {"requests": {"storage": "1Gi"}},
                }
            },
            {
                "spec": {
                    "accessModes": ["ReadWriteMany"],
                    "volumeName": "v",
                    "resources": {"requests": {"storage": "2Gi"}},
                }
            },
            "spec",
            (
                "Forbidden: spec is immutable after creation except resources.requests and volumeAttributesClassName"
                " for bound claims"
            ),
        ),
        (
            r.ENDPOINT_SLICES,
            {"addressType": "IPv4", "endpoints": []},
            {"addressType": "IPv6", "endpoints": []},
            "addressType",
            'Invalid value: "IPv6": field is immutable',
        ),
    ],
)
def test_invalid_updates_are_rejected_with_upstreams_message(
    resource: Resource, old: dict[str, Any], new: dict[str, Any], field: str, message: str
) -> None:
    assert find_update_faults(resource, new, old) == [(field, message)]


def test_a_service_can_become_an_external_name() -> None:
    old = {"spec": {"clusterIP": "10.0.0.1", "ports": [{"port": 80}]}}
    assert find_update_faults(r.SERVICES, {"spec": {"type": "ExternalName", "externalName": "a.b"}}, old) == []


def test_a_bound_claim_can_request_more_storage() -> None:
    old = {"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "volumeName": "v",
        "storageClassName": "fast",
        "resources": {"requests": {"storage": "2Gi"}},
    }
    assert find_update_faults(r.PERSISTENT_VOLUME_CLAIMS, {"spec": spec, "status": {"phase": "Bound"}}, old) == []
    assert [field for field, _ in find_update_faults(r.PERSISTENT_VOLUME_CLAIMS, {"spec": spec}, old)] == ["spec"]


def test_the_node_selector_of_a_suspended_job_can_change() -> None:
    elsewhere = {**NEVER, "spec": {**NEVER["spec"], "nodeSelector": {"a": "b"}}}
    suspended = {"spec": {"template": NEVER, "suspend": True}}
    assert find_update_faults(r.JOBS, {"spec": {"template": elsewhere}}, suspended) == []
    assert [
        field
        for field, _ in find_update_faults(r.JOBS, {"spec": {"template": elsewhere}}, {"spec": {"template": NEVER}})
    ] == ["spec.template"]


def test_the_resources_of_a_suspended_job_can_change() -> None:
    container = {**NEVER["spec"]["containers"][0], "resources": {"requests": {"cpu": "2"}}}
    larger = {"spec": {"template": {**NEVER, "spec": {**NEVER["spec"], "containers": [container]}}}}
    spec = {"template": NEVER, "suspend": True}
    suspended = {"type": "Suspended", "status": "True"}
    started = {"startTime": "2026-01-01T00:00:00Z"}
    for status in ({}, {**started, "conditions": [suspended]}):
        assert find_update_faults(r.JOBS, larger, {"spec": spec, "status": status}) == []
    for status in (started, {"active": 1}, {**started, "conditions": [suspended], "active": 1}):
        assert [field for field, _ in find_update_faults(r.JOBS, larger, {"spec": spec, "status": status})] == [
            "spec.template"
        ]


def test_only_unchanged_address_ranges_can_have_host_bits() -> None:
    def policy(cidr: str, **labels: str) -> dict[str, Any]:
        spec = {"podSelector": {}, "ingress": [{"from": [{"ipBlock": {"cidr": cidr}}]}]}
        return {"metadata": {"labels": labels}, "spec": spec}

    assert find_faults(r.NETWORK_POLICIES, policy("192.168.0.0/24")) == []
    wrong = "must not have bits set beyond the prefix length"
    path = "spec.ingress[0].from[0].ipBlock.cidr"
    assert find_faults(r.NETWORK_POLICIES, policy("192.168.0.5/24")) == [
        (path, f'Invalid value: "192.168.0.5/24": {wrong}')
    ]
    assert find_update_faults(r.NETWORK_POLICIES, policy("192.168.0.5/24", a="b"), policy("192.168.0.5/24")) == []
    assert find_update_faults(r.NETWORK_POLICIES, policy("192.168.0.6/24"), policy("192.168.0.5/24")) != []
