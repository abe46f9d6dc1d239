"""Each built-in kind can be created, read, selected, watched, changed and deleted, alone and as a collection.

Kubernetes' conformance suite has such a spec for most kinds. This table contains the smallest valid object of each kind.
"""

from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Any

import yaml

from k8sfromscratch.api.registry import RESOURCES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema.null_fields import drop_nulls
from k8sfromscratch.component_base.tls import pki
from tests.support.cluster.apiserver.fixtures import Api, Events, RunWithApi

Check = Callable[[Api, Resource], Awaitable[None]]
MERGE = {"content-type": "application/merge-patch+json"}

OBJECTS: dict[str, dict[str, Any]] = yaml.safe_load("""
configmaps: {}
endpoints: {}
events: {involvedObject: {kind: Pod, name: a, namespace: default}}
limitranges: {spec: {limits: [{type: Container, default: {cpu: 100m}}]}}
namespaces: {}
nodes: {}
persistentvolumeclaims: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
persistentvolumes: {spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /a}}}
pods: {spec: &pod {containers: [{name: a, image: a}]}}
podtemplates: {template: &template {metadata: {labels: {a: b}}, spec: *pod}}
replicationcontrollers: {spec: {selector: {a: b}, template: *template}}
resourcequotas: {spec: {hard: {pods: 1}}}
secrets: {}
serviceaccounts: {}
services: {spec: {ports: [{port: 80}]}}
mutatingwebhookconfigurations: {}
validatingwebhookconfigurations: {}
mutatingadmissionpolicies:
  spec:
    failurePolicy: Fail
    reinvocationPolicy: Never
    matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}
    mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{metadata: Object.metadata{}}"}}]
mutatingadmissionpolicybindings: {spec: {policyName: a}}
validatingadmissionpolicies:
  spec:
    matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}
    validations: [{expression: "true"}]
validatingadmissionpolicybindings: {spec: {policyName: a, validationActions: [Deny]}}
controllerrevisions: {revision: 1, data: {a: b}}
daemonsets: {spec: &workload {selector: {matchLabels: {a: b}}, template: *template}}
deployments: {spec: *workload}
replicasets: {spec: *workload}
statefulsets: {spec: {<<: *workload, serviceName: a}}
horizontalpodautoscalers: {spec: {maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}}}
cronjobs:
  spec: {schedule: "0 0 * * *", jobTemplate: {spec: &job {template: {spec: {<<: *pod, restartPolicy: Never}}}}}
jobs: {spec: {<<: *job, suspend: true}}
leases: {}
endpointslices: {addressType: IPv4, endpoints: [{addresses: [10.0.0.1]}]}
events.k8s.io:
  action: Run
  eventTime: "2024-01-01T00:00:00.000000Z"
  reason: A
  type: Normal
  reportingController: example.com/a
  reportingInstance: a
  regarding: {kind: Pod, name: a, namespace: default}
flowschemas: {spec: {priorityLevelConfiguration: {name: global-default}}}
prioritylevelconfigurations: {spec: {type: Limited, limited: {limitResponse: {type: Reject}}}}
ingressclasses: {spec: {controller: example.com/a}}
ingresses: {spec: {defaultBackend: {service: {name: a, port: {number: 80}}}}}
ipaddresses: {metadata: {name: 10.0.0.9}, spec: {parentRef: {resource: services, namespace: default, name: a}}}
networkpolicies: {spec: {podSelector: {}}}
servicecidrs: {spec: {cidrs: [10.99.0.0/24]}}
runtimeclasses: {handler: a}
poddisruptionbudgets: {spec: {minAvailable: 1, selector: {matchLabels: {a: b}}}}
clusterrolebindings: {roleRef: &role {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}}
clusterroles: {}
rolebindings: {roleRef: *role}
roles: {}
deviceclasses: {}
resourceclaims: {spec: &claim {devices: {requests: [{name: a, exactly: {deviceClassName: a}}]}}}
resourceclaimtemplates: {spec: {spec: *claim}}
resourceslices: {spec: {driver: a.example.com, nodeName: a, pool: {name: a, resourceSliceCount: 1}}}
devicetaintrules: {spec: {deviceSelector: {driver: a.example.com}, taint: {key: a, effect: NoSchedule}}}
priorityclasses: {value: 1}
csidrivers: {}
csinodes: {spec: {drivers: []}}
csistoragecapacities: {storageClassName: a}
storageclasses: {provisioner: example.com/a}
volumeattachments: {spec: {attacher: a, nodeName: a, source: {persistentVolumeName: a}}}
volumeattributesclasses: {driverName: a.example.com, parameters: {a: b}}
storageversionmigrations: {spec: {resource: {group: "", resource: configmaps}}}
""")

_AUTHORITY = pki.issue(pki.Spec("a", usages=(), ca=True), pki.make_key(), None, datetime(2026, 1, 1, tzinfo=UTC))
OBJECTS["clustertrustbundles"] = {"spec": {"trustBundle": pki.certificate_pem(_AUTHORITY).decode()}}

TESTED_ELSEWHERE = {
    "customresourcedefinitions": "the server changes them at once: test_crd_lifecycle.py",
    "apiservices": "the server changes them at once: test_aggregation.py",
    "certificatesigningrequests": "they contain signed requests: test_certificate_decisions.py",
    "podcertificaterequests": "only kubelets create them: test_validation_pod_certificates.py",
}
KINDS = [each for each in RESOURCES if {"create", "list"} <= set(each.verbs) and each.plural not in TESTED_ELSEWHERE]


def body(resource: Resource, name: str = "") -> dict[str, Any]:
    key = "events.k8s.io" if resource.group == "events.k8s.io" else resource.plural
    metadata = {"name": "a", **OBJECTS[key].get("metadata", {}), "labels": {"test": "lifecycle"}}
    return {
        "apiVersion": resource.api_version,
        "kind": resource.kind,
        **OBJECTS[key],
        "metadata": {**metadata, "name": name or metadata["name"]},
    }


async def next_of(events: Events, kind: str) -> dict[str, Any]:
    """Returns the object of the next event, which must be of this type."""
    event = await events.next()
    assert event["type"] == kind, event
    return event["object"]


async def remove(api: Api, path: str, events: Events) -> None:
    """Deletes an object. Removes the finalizers that admission has added, as their controllers do."""
    await api.json("DELETE", path, status=200, gracePeriodSeconds="0")
    event = await events.next()
    while event["type"] == "MODIFIED":
        assert event["object"]["metadata"]["deletionTimestamp"]
        if event["object"]["kind"] == "Namespace":
            await api.json("PUT", f"{path}/finalize", {**event["object"], "spec": {}}, status=200)
        elif event["object"]["metadata"].get("finalizers"):
            await api.json("PATCH", path, {"metadata": {"finalizers": None}}, headers=MERGE, status=200)
        event = await events.next()
    assert event["type"] == "DELETED"


async def live(api: Api, resource: Resource) -> None:
    all_paths, sent = resource.path("default"), body(resource)
    path = f"{all_paths}/{sent['metadata']['name']}"
    async with api.watch(all_paths, labelSelector="test=lifecycle") as events:
        created = await api.json("POST", all_paths, sent, status=201)
        assert (await next_of(events, "ADDED"))["metadata"]["uid"] == created["metadata"]["uid"]
        if resource.kind == "FlowSchema":  # the server adds the condition Dangling
            created = await next_of(events, "MODIFIED")
        assert (await api.json("GET", path, status=200))["metadata"] == created["metadata"]
        found = await api.json("GET", resource.path(), status=200, labelSelector="test=lifecycle")
        assert [item["metadata"]["name"] for item in found["items"]] == [sent["metadata"]["name"]]

        change = {"metadata": {"labels": {"step": "patched"}}}
        patched = await api.json("PATCH", path, change, headers=MERGE, status=200)
        assert (await next_of(events, "MODIFIED"))["metadata"]["labels"]["step"] == "patched"
        patched["metadata"]["annotations"] = {"step": "updated"}
        updated = await api.json("PUT", path, patched, status=200)
        assert (await next_of(events, "MODIFIED"))["metadata"]["annotations"]["step"] == "updated"
        assert updated["metadata"]["labels"]["step"] == "patched"
        await api.json("PUT", path, patched, status=409)

        if "status" in resource.subresources:
            status = await api.json("GET", f"{path}/status", status=200)
            assert status["metadata"]["uid"] == created["metadata"]["uid"]
        await remove(api, path, events)
        await api.json("GET", path, status=404)


async def live_in_a_collection(api: Api, resource: Resource) -> None:
    path, sent = resource.path("default"), body(resource)
    await api.json("POST", path, sent, status=201)
    await api.json("DELETE", path, status=200, labelSelector="test=other")
    kept = await api.json("GET", f"{path}/{sent['metadata']['name']}", status=200)
    assert "deletionTimestamp" not in kept["metadata"]
    await api.json("DELETE", path, status=200, labelSelector="test=lifecycle", gracePeriodSeconds="0")
    for item in (await api.json("GET", path, status=200, labelSelector="test=lifecycle"))["items"]:
        assert item["metadata"]["deletionTimestamp"]
        assert item["metadata"]["finalizers"], "only a finalizer delays the deletion"


CONDITION = {"type": "Checked", "status": "True", "lastTransitionTime": "2024-01-01T00:00:00Z"}
STATUSES: dict[str, dict[str, Any]] = {
    "daemonsets": {"conditions": [CONDITION]},
    "deployments": {"conditions": [CONDITION]},
    "replicasets": {"conditions": [CONDITION]},
    "replicationcontrollers": {"conditions": [CONDITION]},
    "statefulsets": {"conditions": [CONDITION]},
    "services": {"loadBalancer": {"ingress": [{"ip": "203.0.113.1", "ipMode": "VIP"}]}},
    "ingresses": {"loadBalancer": {"ingress": [{"ip": "203.0.113.1"}]}},
    "persistentvolumes": {"reason": "Checked", "message": "by a test"},
    "persistentvolumeclaims": {"conditions": [CONDITION]},
    "poddisruptionbudgets": {"disruptionsAllowed": 1, "observedGeneration": 1},
    "resourcequotas": {"hard": {"pods": "1"}},
    "jobs": {"active": 1},
    "cronjobs": {"lastScheduleTime": "2024-01-01T00:00:00Z"},
    "namespaces": {"conditions": [CONDITION]},
    "nodes": {"conditions": [CONDITION]},
    "servicecidrs": {"conditions": [{**CONDITION, "reason": "A", "message": ""}]},
}


async def report(api: Api, resource: Resource) -> None:
    """Changes the status with a patch and an update. Neither changes the specification."""
    sent = body(resource)
    path = f"{resource.path('default')}/{sent['metadata']['name']}"
    if resource.plural == "services":
        sent["spec"] = {**sent["spec"], "type": "LoadBalancer"}
    created = await api.json("POST", resource.path("default"), sent, status=201)
    status = STATUSES[resource.plural]
    patched = await api.json("PATCH", f"{path}/status", {"status": status}, headers=MERGE, status=200)
    assert drop_nulls(patched)["status"].items() >= status.items()
    patched["metadata"]["annotations"] = {"step": "updated"}
    await api.json("PUT", f"{path}/status", {**patched, "spec": {}}, status=200)
    final = await api.json("GET", path, status=200)
    assert drop_nulls(final)["status"].items() >= status.items()
    assert final["spec"] == created["spec"]


async def check_kinds(api: Api, check: Check, kinds: list[Resource]) -> None:
    """Checks all kinds with one server, because each start of a server takes longer than a check."""
    failures = {}
    for resource in kinds:
        try:
            await check(api, resource)
        except AssertionError as error:
            failures[resource.group_resource] = str(error)
    assert failures == {}


def test_objects_of_each_kind_live_as_clients_expect(with_api: RunWithApi) -> None:
    with_api(lambda api: check_kinds(api, live, KINDS))


def test_a_selector_limits_the_deletion_of_a_collection(with_api: RunWithApi) -> None:
    kinds = [each for each in KINDS if "deletecollection" in each.verbs]
    with_api(lambda api: check_kinds(api, live_in_a_collection, kinds))


def test_the_status_is_changed_only_by_its_subresource(with_api: RunWithApi) -> None:
    with_api(lambda api: check_kinds(api, report, [each for each in KINDS if each.plural in STATUSES]))
