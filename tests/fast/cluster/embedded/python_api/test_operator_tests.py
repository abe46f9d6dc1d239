"""What tests of operators need from the Python API: patches, statuses, versions, webhooks, and nodes of their own."""

import asyncio
import base64
import json

import pytest

from k8sfromscratch import Cluster, simulate
from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.embedded.python_api import ApiError, BadRequest, InternalError, NotFound, UnknownResource

SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as running:
        yield running


def build(kind, name, api_version="v1", labels=None, **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "labels": labels or {}}, **fields}


def define(kind, conversion=None, **version_fields):
    """Returns a definition as controller-gen writes it, with an empty status."""
    plural = f"{kind.lower()}s"
    versions = [
        {"name": name, "served": True, "storage": name == "v1", "schema": SCHEMA, **version_fields}
        for name in ("v1beta1", "v1")
    ]
    names = {"kind": kind, "plural": plural}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": versions}
    status = {"acceptedNames": {"kind": "", "plural": ""}, "conditions": [], "storedVersions": []}
    spec |= {"conversion": conversion} if conversion else {}
    return build(
        "CustomResourceDefinition", f"{plural}.example.com", "apiextensions.k8s.io/v1", spec=spec, status=status
    )


def test_patches_of_each_type(cluster):
    cluster.apply(build("ConfigMap", "patched", data={"a": "1", "b": "2"}))
    assert cluster.patch("cm/patched", {"data": {"a": None}})["data"] == {"b": "2"}
    step = {"op": "move", "from": "/data/b", "path": "/data/c"}
    assert cluster.patch("cm/patched", [step], patch_type="json")["data"] == {"c": "2"}
    replacement = {"data": {"$patch": "replace", "d": "3"}}
    assert cluster.patch("cm/patched", replacement, patch_type="strategic")["data"] == {"d": "3"}


def test_an_unknown_patch_type_is_rejected(cluster):
    with pytest.raises(ValueError, match="merge, strategic, json, not 'foo'"):
        cluster.patch("namespace/default", {}, patch_type="foo")


@pytest.mark.parametrize(
    ("patch", "patch_type"),
    [('{"spec": {}}', "merge"), ([{"op": "remove"}], "strategic"), ("[]", "json"), (["remove"], "json"), ({}, "json")],
)
def test_a_patch_of_the_wrong_shape_is_rejected(cluster, patch, patch_type):
    with pytest.raises(ValueError, match=r"must be a (dict|list)"):
        cluster.patch("namespace/default", patch, patch_type=patch_type)


def test_a_patch_with_an_unknown_field_is_rejected(cluster):
    with pytest.raises(ApiError, match='unknown field "spce"'):
        cluster.patch("namespace/default", {"spce": {}})
    with pytest.raises(ApiError, match=r'unknown field "status\.phaes"'):
        cluster.patch_status("namespace/default", {"phaes": "Active"})


def test_a_status_is_written_with_and_without_its_subresource(cluster):
    for version_fields in ({}, {"subresources": {"status": {}}}):
        cluster.apply(define("Boat", **version_fields))
        (boat,) = cluster.apply(build("Boat", "ada", "example.com/v1", status={"isMoored": False}))
        assert boat["status"] == {"isMoored": False}
        assert cluster.patch_status("boat/ada", {"crew": 2})["status"] == {"isMoored": False, "crew": 2}
        cluster.delete("boat/ada")
    for patch, patch_type in (({"status": {}}, "merge"), ([{"op": "remove", "path": "/status/crew"}], "json")):
        with pytest.raises(ValueError, match="patch_status"):
            cluster.patch("boat/ada", patch, patch_type=patch_type)


def test_a_name_can_select_a_version(cluster):
    cluster.apply([define("Raft"), build("Raft", "r", "example.com/v1")])
    assert cluster.get("rafts/r")["apiVersion"] == "example.com/v1"
    assert cluster.get("rafts.v1beta1.example.com/r")["apiVersion"] == "example.com/v1beta1"
    assert cluster.list("raft.v1beta1.example.com")[0]["apiVersion"] == "example.com/v1beta1"
    with pytest.raises(UnknownResource):
        cluster.get("rafts.v2.example.com/r")


# Webhooks


def configure(kind, path, **rule):
    default_rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"], "operations": ["CREATE"]}
    webhook = {
        "name": "test.example.com",
        "clientConfig": {"service": {"namespace": "system", "name": "operator", "path": path}},
        "rules": [default_rule | rule],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    return build(f"{kind}WebhookConfiguration", "test", "admissionregistration.k8s.io/v1", webhooks=[webhook])


def respond(review, **response):
    return {**review, "response": {"uid": review["request"]["uid"], **response}}


def allow(review):
    return respond(review, allowed=True)


async def deny(review):
    return respond(review, allowed=False, status={"message": "not today"})


def test_admission_webhooks_apply_only_during_the_block(cluster):
    def mutate(review):
        uid = cluster.get("namespace/default")["metadata"]["uid"]  # a handler can wait for the cluster
        patch = json.dumps([{"op": "add", "path": "/metadata/labels", "value": {"home": uid}}])
        return respond(review, allowed=True, patchType="JSONPatch", patch=base64.b64encode(patch.encode()).decode())

    async def validate(review):
        return await deny(review) if review["request"]["name"] == "bad" else respond(review, allowed=True)

    manifest = [configure("Mutating", "/mutate"), configure("Validating", "/validate")]
    with cluster.serve_webhook(manifest, {"/mutate": mutate, "/validate": validate}):
        assert "home" in cluster.apply(build("Secret", "good"))[0]["metadata"]["labels"]
        with pytest.raises(BadRequest, match="denied the request: not today"):
            cluster.apply(build("Secret", "bad"))
    assert "labels" not in cluster.apply(build("Secret", "bad"))[0]["metadata"]
    assert "service" in manifest[0]["webhooks"][0]["clientConfig"]


def test_an_error_of_a_handler_fails_the_request_and_is_logged(cluster, caplog):
    with (
        cluster.serve_webhook(configure("Validating", "/"), lambda review: 1 / 0),
        pytest.raises(InternalError, match="failed calling webhook"),
    ):
        cluster.apply(build("Secret", "unchecked"))
    assert "ZeroDivisionError" in caplog.text


def test_a_conversion_webhook_is_removed_with_its_objects_and_their_finalizers(cluster):
    def convert(review):
        request = review["request"]
        objects = [{**obj, "apiVersion": request["desiredAPIVersion"], "seen": True} for obj in request["objects"]]
        return respond(review, convertedObjects=objects, result={"status": "Success"})

    definition = define("Ship", {"strategy": "Webhook", "webhook": {"conversionReviewVersions": ["v1"]}})
    with cluster.serve_webhook(definition, convert):
        cluster.apply(build("Ship", "s", "example.com/v1"))
        cluster.patch("ships.v1beta1.example.com/s", {"metadata": {"finalizers": ["example.com/never"]}})
        assert cluster.get("ships.v1beta1.example.com/s")["seen"]
    with pytest.raises(NotFound):
        cluster.get("crd/ships.example.com")


@pytest.mark.parametrize(
    ("manifest", "text"), [(configure("Mutating", "/b"), "no handler: /b"), (build("Secret", "s"), "without a webhook")]
)
def test_a_manifest_that_the_handlers_cannot_serve_is_rejected(cluster, manifest, text):
    with pytest.raises(ValueError, match=text), cluster.serve_webhook(manifest, {"/a": deny}):
        pass


def test_a_handler_receives_a_review_that_is_larger_than_a_request(cluster):
    cluster.apply([define("Barge"), build("Barge", "b", "example.com/v1", load="x" * 2_000_000)])
    manifest = configure("Validating", "/", apiGroups=["example.com"], resources=["barges"], operations=["UPDATE"])
    with cluster.serve_webhook(manifest, allow):
        assert cluster.patch("barge/b", {"crew": 2})["crew"] == 2


def test_an_asynchronous_handler_cannot_block_the_cluster(cluster, caplog):
    async def validate(review):
        cluster.get("namespace/default")

    with cluster.serve_webhook(configure("Validating", "/"), validate), pytest.raises(InternalError):
        cluster.apply(build("Secret", "blocked"))
    assert "with `def` instead of `async def`" in caplog.text


@pytest.mark.parametrize("path", ["/validate/", "//validate", "/a%20b"])
def test_a_handler_is_found_for_each_form_of_a_path(cluster, path):
    with cluster.serve_webhook(configure("Validating", path), {path: deny}), pytest.raises(BadRequest, match="today"):
        cluster.apply(build("Secret", "denied"))


def test_pytest_fail_in_a_handler_fails_the_request_and_is_logged(cluster, caplog):
    with (
        cluster.serve_webhook(configure("Validating", "/"), lambda review: pytest.fail("unexpected review")),
        pytest.raises(InternalError),
    ):
        cluster.apply(build("Secret", "unexpected"))
    assert "the webhook at / has failed" in caplog.text
    assert "unexpected review" in caplog.text


def test_a_webhook_can_change_true_to_1(cluster):
    def mutate(review):
        patch = json.dumps([{"op": "replace", "path": "/crew", "value": 1}])
        return respond(review, allowed=True, patchType="JSONPatch", patch=base64.b64encode(patch.encode()).decode())

    cluster.apply(define("Canoe"))
    with cluster.serve_webhook(configure("Mutating", "/", apiGroups=["example.com"], resources=["canoes"]), mutate):
        (canoe,) = cluster.apply(build("Canoe", "c", "example.com/v1", crew=True))
    assert json.dumps(canoe["crew"]) == "1"


def test_a_webhook_on_virtual_time():
    async def scenario(cluster):
        async with cluster.serve_webhook(configure("Validating", "/"), deny):
            with pytest.raises(BadRequest, match="not today"):
                await cluster.apply(build("Secret", "s"))

    simulate(scenario, seeds=[0], nodes=0)


# Nodes


def test_a_node_that_a_test_creates_runs_pods_until_it_is_deleted():
    async def scenario(cluster):
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        container = {"name": "c", "image": "i", "resources": {"limits": {"example.com/gpu": "1"}}}
        spec = {"containers": [container], "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]}
        await cluster.apply([build("PersistentVolumeClaim", "data", spec=claim), build("Pod", "p", spec=spec)])
        status = {"capacity": {"cpu": "2", "example.com/gpu": "1"}}
        await cluster.apply(build("Node", "gpu", labels={"kubernetes.io/arch": "arm64"}, status=status))
        pod = await cluster.wait_for("pod/p", "Ready", timeout_s=120)
        assert (pod["spec"]["nodeName"], pod["status"]["podIP"][:11]) == ("gpu", "10.247.255.")

        await cluster.disconnect_node("gpu")
        await cluster.wait_for("node/gpu", "Ready=Unknown", timeout_s=120)
        await cluster.reconnect_node("gpu")
        node = await cluster.wait_for("node/gpu", "Ready")
        assert node["metadata"]["labels"]["kubernetes.io/arch"] == "arm64"
        assert node["spec"]["podCIDR"] == "10.247.255.0/24"
        for amounts in (node["status"]["capacity"], node["status"]["allocatable"]):
            assert (amounts["cpu"], amounts["pods"], amounts["example.com/gpu"]) == ("2", "110", "1")

        await cluster.delete("node/gpu")
        await cluster.wait_for("pod/p", "deleted", timeout_s=120)
        for resource in ("nodes", "leases"):
            found = await cluster.list(resource, namespace="kube-node-lease")
            assert [obj["metadata"]["name"] for obj in found] == ["node-1"]

    simulate(scenario, seeds=[0])


def test_a_node_with_the_label_or_with_a_kubelet_is_not_simulated():
    async def scenario(cluster):
        ready = {"conditions": [{"type": "Ready", "status": "True"}]}
        await cluster.apply(build("Node", "passive", labels={"k8sfromscratch.io/simulated": "false"}, status=ready))
        registered = {
            "metadata": {"generateName": "real-"},
            "status": {"daemonEndpoints": {"kubeletEndpoint": {"Port": 1}}},
        }
        await cluster.apply(build("Node", "") | registered)  # a single request creates it with its status
        await cluster.apply([build("Node", "plain"), build("Node", "ready", status=ready)])
        await asyncio.sleep(120)
        nodes = [node for node in await cluster.list("nodes") if is_condition_true(node, "Ready")]
        assert [(node["metadata"]["name"], node["status"]["allocatable"]["cpu"]) for node in nodes] == [
            ("plain", "32"),
            ("ready", "32"),
        ]

    simulate(scenario, seeds=[0], nodes=0)


@pytest.mark.parametrize("name", ["node-1", "adopted"])
def test_a_disconnected_node_that_is_created_again_becomes_ready(name):
    async def scenario(cluster):
        await cluster.apply(build("Node", name))
        await cluster.wait_for(f"node/{name}", "Ready")
        await cluster.disconnect_node(name)
        await cluster.delete(f"node/{name}")
        await asyncio.sleep(20)
        with pytest.raises(NotFound):
            await cluster.get(f"node/{name}")
        await cluster.apply(build("Node", name))
        await cluster.wait_for(f"node/{name}", "Ready")

    simulate(scenario, seeds=[0])


def test_nodes_with_long_names_become_ready_with_different_hostname_labels():
    async def scenario(cluster):
        names = [f"{'n' * 62}.example.{ending}" for ending in ("com", "org")]
        await cluster.apply([build("Node", name) for name in names])
        nodes = [await cluster.wait_for(f"node/{name}", "Ready") for name in names]
        assert len({node["metadata"]["labels"]["kubernetes.io/hostname"] for node in nodes}) == 2

    simulate(scenario, seeds=[0], nodes=0)
