"""A deployment takes back what a user has changed by hand in the add-ons, and leaves what belongs to others."""

from collections.abc import Iterator
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.api.annotations import DEFAULT_INGRESS_CLASS
from k8sfromscratch.machine_tool.api import Api, Object, read_manifests
from k8sfromscratch.machine_tool.drift import KEEP_CHANGES
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.objects import ANNOTATION, converge
from k8sfromscratch.roles.addons import render_addons
from tests.support.deploys.run import build_hosts, cluster_data, describe_machines

DNS = "Deployment/coredns"
INGRESS = "Service/ingress-nginx-controller"
DEFAULT_STORAGE_CLASS = "storageclass.kubernetes.io/is-default-class"


class Addons:
    """All add-ons in a cluster without nodes."""

    def __init__(self, api: Api, manifests: list[Object]) -> None:
        self.api = api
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

    def create_again(self, name: str) -> None:
        self.api.request("DELETE", self.locate(name))
        assert self.deploy(name) == [f"create {name}"]


@pytest.fixture(scope="module")
def addons(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Addons]:
    data = cluster_data(tmp_path_factory.mktemp("addons")) | {"monitoring": True, "kubeadm_join": True}
    texts = render_addons(next(describe_machines(build_hosts(data, workers=0))))
    manifests = [manifest for text in texts.values() for manifest in read_manifests(text)]
    with Cluster(nodes=0) as cluster:
        addons = Addons(Api(Path(cluster.kubeconfig)), [found for found in manifests if found["kind"] != "Node"])
        addons.deploy()
        yield addons


def test_a_second_deployment_changes_nothing(addons: Addons) -> None:
    assert addons.deploy() == []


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
    before = addons.read(name)
    addons.edit(name, path, value)
    field = "metadata.labels" if path.startswith("metadata") else path.replace(" ", ".")
    change = f"update {name} (changed by hand: {field})"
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
    addons.edit(name, path, value)
    assert addons.deploy(name) == []
    addons.edit(name, f"metadata annotations {ANNOTATION}", "older")
    assert addons.deploy(name) == [f"update {name}"]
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
    if way == "annotation":
        addons.edit(DNS, f"metadata annotations {KEEP_CHANGES}", "true")
        addons.edit(DNS, "spec minReadySeconds", 5)
    else:
        own = addons.manifests[DNS] | {"spec": {"minReadySeconds": 5}}
        path = f"{addons.locate(DNS)}?fieldManager=k8sfromscratch"
        addons.api.request("PATCH", path, own, "application/apply-patch+yaml")
    assert addons.deploy(DNS) == []
    addons.edit(DNS, f"metadata annotations {ANNOTATION}", "older")
    addons.deploy(DNS)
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
