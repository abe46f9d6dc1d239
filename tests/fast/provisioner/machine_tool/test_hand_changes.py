"""A deployment takes back what a user has changed by hand in the add-ons, and leaves what belongs to others.

Each test runs with new objects, and with those that an earlier release has written without server-side apply.
"""

import hashlib
import json
from collections.abc import Iterator
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.api.annotations import DEFAULT_INGRESS_CLASS
from k8sfromscratch.api.objects import annotations_of
from k8sfromscratch.core import on_demand
from k8sfromscratch.machine_tool.api import Api, Object, read_manifests
from k8sfromscratch.machine_tool.apply import apply
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.hand_changes import KEEP_CHANGES, KUBECTL
from k8sfromscratch.machine_tool.objects import ANNOTATION, REPLACEABLE, converge, is_removed
from k8sfromscratch.machine_tool.waiting import wait_until
from k8sfromscratch.roles.addons import render_addons
from tests.support.deploys.run import build_hosts, cluster_data, describe_machines

DNS = "Deployment/coredns"
INGRESS = "Service/ingress-nginx-controller"
DEFAULT_STORAGE_CLASS = "storageclass.kubernetes.io/is-default-class"


class Addons:
    """All add-ons in a cluster without nodes."""

    def __init__(self, api: Api, manifests: list[Object], *, is_earlier: bool) -> None:
        self.api = api
        self.is_earlier = is_earlier
        self.manifests = {f"{manifest['kind']}/{manifest['metadata']['name']}": manifest for manifest in manifests}

    def deploy(self, *names: str, is_dry: bool = False) -> list[str]:
        manifests = [deepcopy(self.manifests[name]) for name in names or self.manifests]
        return list(converge(self.api, manifests, is_dry=is_dry))

    def locate(self, name: str) -> str:
        return str(self.api.locate(self.manifests[name]))

    def read(self, name: str) -> Object:
        live = self.api.get(self.manifests[name])
        return {key: value for key, value in live.items() if key not in ("metadata", "status")}

    def edit(self, name: str, path: str, value: Any) -> None:
        """The keys of `path` are separated by spaces."""
        for key in reversed(path.split()):
            value = {key: value}
        self.api.request("PATCH", f"{self.locate(name)}?fieldManager=kubectl-edit", value)

    def create(self, name: str) -> None:
        manifest = deepcopy(self.manifests[name])
        if not self.is_earlier:
            self.deploy(name)
        elif not is_removed(manifest):
            create_as_earlier_release(self.api, manifest)

    def create_again(self, name: str) -> None:
        self.api.request("DELETE", self.locate(name))
        self.create(name)

    def upgrade(self, name: str) -> None:
        self.edit(name, f"metadata annotations {ANNOTATION}", "older")
        assert self.deploy(name) == [f"update {name}"]
        assert self.deploy(name) == []


def create_as_earlier_release(api: Api, manifest: Object) -> None:
    """Sends the requests of the releases that wrote the add-ons with POST and merge patches."""
    digest = hashlib.sha256(json.dumps(manifest, sort_keys=True).encode()).hexdigest()[:16]
    annotations = manifest["metadata"].setdefault("annotations", {})
    annotations[ANNOTATION] = digest
    assert wait_until(lambda: api.locate(manifest), 30, 0.1)
    if REPLACEABLE in annotations:
        apply(api, manifest, KUBECTL)
    else:
        created = on_demand.build_waiting(manifest) if on_demand.ON_DEMAND in annotations else manifest
        api.request("POST", str(api.collection(manifest)), created)


@pytest.fixture(scope="module", params=[False, True], ids=["new", "earlier release"])
def addons(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Addons]:
    data = cluster_data(tmp_path_factory.mktemp("addons")) | {"monitoring": True, "kubeadm_join": True}
    texts = render_addons(next(describe_machines(build_hosts(data, workers=0))))
    manifests = [found for text in texts.values() for found in read_manifests(text) if found["kind"] != "Node"]
    with Cluster(nodes=0) as cluster:
        addons = Addons(Api(Path(cluster.kubeconfig)), manifests, is_earlier=request.param)
        for name in addons.manifests:
            addons.create(name)
        yield addons


def test_a_second_deployment_changes_nothing(addons: Addons) -> None:
    assert addons.deploy() == []


def test_an_upgrade_with_the_same_content_changes_no_field(addons: Addons) -> None:
    for name, manifest in addons.manifests.items():
        if not is_removed(manifest):
            before = addons.read(name)
            addons.upgrade(name)
            assert addons.read(name) == before, name


@pytest.mark.parametrize("name", ["DaemonSet/local-path-provisioner", "Deployment/ingress-nginx-controller"])
def test_a_workload_that_has_started_keeps_its_pods(addons: Addons, name: str) -> None:
    addons.create_again(name)
    live = addons.api.request("GET", addons.locate(name))
    assert on_demand.is_waiting(live)
    addons.api.request("PATCH", f"{addons.locate(name)}?fieldManager=addon-starter", on_demand.build_start(live))
    before = addons.read(name)
    assert addons.deploy(name) == []
    addons.upgrade(name)
    assert addons.read(name) == before
    assert on_demand.WAITING not in annotations_of(addons.api.request("GET", addons.locate(name)))


@pytest.mark.parametrize("is_customized", [False, True])
def test_what_leaves_the_manifest_leaves_the_object(addons: Addons, is_customized: bool) -> None:
    addons.create_again(DNS)
    if is_customized:
        addons.edit(DNS, f"metadata annotations {KEEP_CHANGES}", "true")
    later = deepcopy(addons.manifests[DNS])
    pod = later["spec"]["template"]["spec"]
    del pod["affinity"], pod["containers"][0]["livenessProbe"], pod["containers"][0]["ports"][1]
    assert list(converge(addons.api, [later], is_dry=False)) == [f"update {DNS}"]
    pod = addons.read(DNS)["spec"]["template"]["spec"]
    assert "affinity" not in pod and "livenessProbe" not in pod["containers"][0]
    assert [port["name"] for port in pod["containers"][0]["ports"]] == ["dns", "metrics"]
    addons.create_again(DNS)


def edit_container(addons: Addons, **fields: Any) -> None:
    (container,) = addons.read(DNS)["spec"]["template"]["spec"]["containers"]
    addons.edit(DNS, "spec template spec containers", [container | fields])


@pytest.mark.parametrize(
    "fields", [{"env": [{"name": "A", "value": "1"}]}, {"livenessProbe": {"tcpSocket": {"port": 53}}}]
)
def test_a_field_that_was_added_to_a_container_is_taken_back(addons: Addons, fields: Object) -> None:
    addons.create_again(DNS)
    before = addons.read(DNS)
    edit_container(addons, **fields)
    assert addons.deploy(DNS) == [f"update {DNS} (changed by hand: spec.template.spec.containers)"]
    assert addons.read(DNS) == before and addons.deploy(DNS) == []


def test_a_customized_container_loses_only_what_contradicts_a_new_manifest(addons: Addons) -> None:
    addons.create_again(DNS)
    before = addons.read(DNS)
    addons.edit(DNS, f"metadata annotations {KEEP_CHANGES}", "true")
    own = before["spec"]["template"]["spec"]["containers"][0]["env"]
    edit_container(addons, env=[*own, {"name": "A", "value": "1"}], terminationMessagePolicy="FallbackToLogsOnError")
    customized = addons.read(DNS)
    addons.upgrade(DNS)
    assert addons.read(DNS) == customized
    edit_container(addons, livenessProbe={"tcpSocket": {"port": 53}})
    addons.upgrade(DNS)
    assert addons.read(DNS) == before
    addons.create_again(DNS)


@pytest.mark.parametrize(
    ("name", "path", "value"),
    [
        ("Service/kube-dns", "spec selector k8s-app", "typo"),
        ("Service/kube-dns", "spec selector by", "hand"),
        ("Service/kube-dns", "spec selector", None),
        ("Service/kube-dns", "spec ports", [{"name": "dns", "port": 54}]),
        ("Service/kube-dns", "spec internalTrafficPolicy", "Local"),
        ("Service/kube-dns", "metadata labels k8s-app", None),
        (DNS, "spec template spec nodeSelector", {"disk": "none"}),
        (DNS, "spec template spec containers", [{"name": "coredns", "image": "other"}]),
        (DNS, "spec paused", True),
        ("DaemonSet/local-path-provisioner", "spec template spec tolerations", None),
        ("ClusterRole/system:coredns", "rules", []),
        ("ClusterRoleBinding/system:coredns", "subjects", None),
        ("ValidatingAdmissionPolicyBinding/addon-starter", "spec validationActions", ["Audit"]),
        ("ConfigMap/kfs-agent", "data image", "other"),
        ("APIService/v1beta1.metrics.k8s.io", "spec versionPriority", 5),
    ],
)
def test_a_change_by_hand_is_shown_and_taken_back(addons: Addons, name: str, path: str, value: Any) -> None:
    addons.create_again(name)
    before = addons.read(name)
    addons.edit(name, path, value)
    change = f"update {name} (changed by hand: {path.replace(' ', '.')})"
    assert addons.deploy(name, is_dry=True) == [change]
    assert addons.deploy(name) == [change]
    assert addons.read(name) == before
    assert addons.deploy(name) == []


@pytest.mark.parametrize(
    ("name", "path", "value"),
    [
        (DNS, "spec replicas", 3),
        (DNS, "spec template metadata annotations kubectl.kubernetes.io/restartedAt", "now"),
        (DNS, "metadata labels team", "a"),
        (INGRESS, "spec loadBalancerSourceRanges", ["10.0.0.0/8"]),
        ("StorageClass/local-path", f"metadata annotations {DEFAULT_STORAGE_CLASS}", "false"),
        ("IngressClass/nginx", f"metadata annotations {DEFAULT_INGRESS_CLASS}", None),
        ("ConfigMap/cluster-info", "data other", "signature"),
    ],
)
def test_a_field_of_others_stays_also_in_an_upgrade(addons: Addons, name: str, path: str, value: Any) -> None:
    addons.create_again(name)
    addons.edit(name, path, value)
    assert addons.deploy(name) == []
    addons.upgrade(name)
    found = addons.api.request("GET", addons.locate(name))
    for key in path.split():
        found = found.get(key)
    assert found == value


@pytest.mark.parametrize(
    ("name", "path", "value"),
    [
        ("ConfigMap/coredns", "data Corefile", "mine"),
        ("ConfigMap/load-balancer-pools", "data config", "address-pools: []"),
        ("CustomResourceDefinition/gateways.gateway.networking.k8s.io", "spec names shortNames", ["newer"]),
    ],
)
def test_a_default_that_users_may_edit_stays(addons: Addons, name: str, path: str, value: Any) -> None:
    addons.edit(name, path, value)
    assert addons.deploy(name) == []


@pytest.mark.parametrize("way", ["annotation", "server-side apply"])
def test_a_customized_object_keeps_its_changes(addons: Addons, way: str) -> None:
    addons.create_again(DNS)
    if way == "annotation":
        addons.edit(DNS, f"metadata annotations {KEEP_CHANGES}", "true")
        addons.edit(DNS, "spec minReadySeconds", 5)
    else:
        own = addons.manifests[DNS] | {"spec": {"minReadySeconds": 5}}
        path = f"{addons.locate(DNS)}?fieldManager=k8sfromscratch"
        addons.api.request("PATCH", path, own, "application/apply-patch+yaml")
    assert addons.deploy(DNS) == []
    addons.upgrade(DNS)
    assert addons.read(DNS)["spec"]["minReadySeconds"] == 5
    addons.create_again(DNS)


def test_an_object_that_was_created_again_with_another_immutable_field_is_replaced(addons: Addons) -> None:
    name = "ClusterRoleBinding/system:coredns"
    before = addons.read(name)
    other = addons.api.request("GET", addons.locate(name))
    del other["metadata"]["resourceVersion"]
    other["roleRef"]["name"] = "view"
    addons.api.request("DELETE", addons.locate(name))
    addons.api.request("POST", str(addons.api.collection(other)), other)
    assert addons.deploy(name) == [f"replace {name} (changed by hand: roleRef)"]
    assert addons.read(name) == before


def test_a_dead_webhook_delays_only_one_comparison(addons: Addons, monkeypatch: pytest.MonkeyPatch) -> None:
    request = addons.api.request
    failed = []

    def fail_writes(method: str, path: str, *arguments: Any) -> Any:
        if method == "GET":
            return request(method, path)
        failed.append(path)
        raise ApiFailure(500, "failed calling webhook")

    addons.edit("Service/kube-dns", "spec selector k8s-app", "typo")
    with monkeypatch.context() as patch:
        patch.setattr(addons.api, "request", fail_writes)
        assert addons.deploy(is_dry=True) == ["update Service/kube-dns (changed by hand: spec)"]
    assert len(failed) == 1
    addons.deploy("Service/kube-dns")
