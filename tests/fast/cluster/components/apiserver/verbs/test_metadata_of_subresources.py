"""Tests which metadata an update of a subresource can change. This depends on the kind."""

import pytest

from k8sfromscratch.api.registry import RESOURCES
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

SENT = {"labels": {"set": "sent"}, "annotations": {"set": "sent"}, "finalizers": ["example.com/sent"]}
TEMPLATE = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
WORKLOAD = {"selector": {"matchLabels": {"a": "b"}}, "template": TEMPLATE}
DEFINITION = {
    "group": "example.com",
    "scope": "Cluster",
    "names": {"plural": "things", "kind": "Thing"},
    "versions": [
        {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}},
    ],
}
LEVEL = {"type": "Limited", "limited": {"limitResponse": {"type": "Reject"}}}
ATTACHMENT = {"attacher": "example.com", "nodeName": "n", "source": {"persistentVolumeName": "v"}}

CASES = [
    ("deployments", "status", WORKLOAD, {"annotations", "finalizers"}),
    ("replicasets", "status", WORKLOAD, {"labels", "annotations", "finalizers"}),
    ("pods", "status", TEMPLATE["spec"], {"labels", "annotations", "finalizers"}),
    ("namespaces", "status", {}, {"labels", "annotations", "finalizers"}),
    ("namespaces", "finalize", {}, {"labels", "annotations", "finalizers"}),
    ("customresourcedefinitions", "status", DEFINITION, {"finalizers"}),
    ("prioritylevelconfigurations", "status", LEVEL, set()),
    ("volumeattachments", "status", ATTACHMENT, set()),
    ("pods", "ephemeralcontainers", TEMPLATE["spec"], set()),
]


@pytest.mark.parametrize(
    ("plural", "subresource", "spec", "changed"), CASES, ids=[f"{plural}-{name}" for plural, name, *_ in CASES]
)
def test_each_subresource_changes_only_its_metadata(with_api: RunWithApi, plural, subresource, spec, changed):
    resource = next(candidate for candidate in RESOURCES if candidate.plural == plural)
    root = f"/apis/{resource.group}/{resource.version}" if resource.group else f"/api/{resource.version}"
    path = f"{root}/{'namespaces/default/' if resource.namespaced else ''}{plural}"
    name = "things.example.com" if plural == "customresourcedefinitions" else "one"

    async def test(api: Api) -> None:
        await api.json("POST", path, {"metadata": {"name": name}, "spec": spec}, status=201)
        present = await api.json("GET", f"{path}/{name}")
        sent = {**present, "metadata": {**present["metadata"], **SENT}}
        answer = await api.json("PUT", f"{path}/{name}/{subresource}", sent, status=200)
        stored = answer["metadata"]
        assert {key for key in SENT if "sent" in str(stored.get(key))} == changed
        owners = [{"apiVersion": "v1", "kind": "ConfigMap", "name": "o", "uid": "u"}]
        sent["metadata"] = {**stored, "ownerReferences": owners}
        answer = await api.json("PUT", f"{path}/{name}/{subresource}", sent, status=200)
        has_owners = "ownerReferences" in answer["metadata"]
        assert has_owners == (plural in ("deployments", "replicasets", "namespaces"))

    with_api(test)
