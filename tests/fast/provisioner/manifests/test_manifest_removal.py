"""What leaves the setting `manifests` takes no volume and no object of others with it.

The apiserver is the real one. kubectl, which only converts the files, and helm are replaced here. `make e2e` runs them.
"""

import base64
import gzip
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
import yaml

from k8sfromscratch import Cluster
from k8sfromscratch.machine_tool.api import Api, Object, read_manifests
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.objects import ANNOTATION
from k8sfromscratch.provisioning.errors import CommandFailed, ProvisioningError
from k8sfromscratch.provisioning.manifests import objects, releases
from k8sfromscratch.provisioning.manifests.removal import Removal
from k8sfromscratch.provisioning.manifests.steps import RECORD, Manifests
from k8sfromscratch.provisioning.model.sections.manifests import Source

CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
DATABASE = {
    "replicas": 0,
    "selector": {"matchLabels": {"app": "a"}},
    "template": {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}},
    "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
}


def run_helm(*words: str, **_: Any) -> str:
    if "template" in words or "--dry-run=server" in words:
        raise CommandFailed("the chart does not render")
    return "v3.0.0"


class Shop:
    """A namespace of the shared cluster, and a directory for the user's files."""

    def __init__(self, kubeconfig: Path, directory: Path) -> None:
        self.kubeconfig = kubeconfig
        self.directory = directory
        self.api = Api(kubeconfig)
        self.helm = Mock(side_effect=run_helm)
        self.name = directory.name.replace("_", "-")
        self.namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.name}}
        self.create(self.namespace)

    def build(self, kind: str, name: str, version: str = "v1", **fields: Any) -> Object:
        return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": self.name}, **fields}

    def create(self, manifest: Object, owner: Object | None = None) -> Object:
        if owner:
            identity = {"name": owner["metadata"]["name"], "uid": self.api.get(owner)["metadata"]["uid"]}
            reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], **identity}
            manifest = manifest | {"metadata": manifest["metadata"] | {"ownerReferences": [reference]}}
        self.api.request("POST", str(self.api.collection(manifest)), manifest)
        return manifest

    def create_claim(self, owner: Object | None = None) -> Object:
        return self.create(self.build("PersistentVolumeClaim", "data", spec=CLAIM), owner)

    def apply(self, *sources: Source, prune: bool = False) -> dict[str, str]:
        """Returns the reason to stay for each object that has left the file, by its name."""
        left = Manifests(self.kubeconfig, sources).apply(prune=prune)
        return {change.subject.name: change.reason for change in left}

    def write(self, *manifests: Object) -> Source:
        file = self.directory / "objects.yaml"
        file.write_text(yaml.safe_dump_all(manifests))
        return Source(path=str(file), wait=False)

    def install_release(self, *manifests: Object) -> Source:
        """Creates the objects and the record that helm would."""
        for manifest in manifests:
            self.create(manifest)
        info = {"status": "failed"}  # so that each deployment upgrades it
        content = {"name": "shop", "namespace": self.name, "info": info, "manifest": yaml.safe_dump_all(manifests)}
        encoded = base64.b64encode(gzip.compress(json.dumps(content).encode())).decode()
        secret = self.build("Secret", "release", stringData={"release": encoded})
        secret["metadata"]["labels"] = {"owner": "helm", "name": "shop", "version": "1"}
        self.create(secret)
        return Source(
            chart="oci://registry.example.org/shop", version="1.0.0", release="shop", namespace=self.name, wait=False
        )

    def has(self, manifest: Object) -> bool:
        found = self.api.get(manifest)
        return found is not None and "deletionTimestamp" not in found["metadata"]

    def is_free(self, claim: Object) -> bool:
        """Returns whether the claim exists, and the garbage collector has no reason to delete it."""
        return self.has(claim) and not self.api.get(claim)["metadata"].get("ownerReferences")


def convert(*words: str, stdin: str = "") -> str:
    path = words[-1].removeprefix("--filename=")
    return "".join(map(json.dumps, read_manifests(stdin if path == "-" else Path(path).read_text())))


@pytest.fixture(scope="module")
def kubeconfig() -> Iterator[Path]:
    with Cluster(nodes=0) as cluster:
        yield Path(cluster.kubeconfig)


@pytest.fixture
def shop(kubeconfig: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Shop:
    shop = Shop(kubeconfig, tmp_path)
    monkeypatch.setattr(objects, "_render", convert)
    monkeypatch.setattr(releases, "run_program", shop.helm)
    shop.api.request("DELETE", str(shop.api.locate(RECORD.build_stub())))
    return shop


def test_an_object_leaves_only_with_prune(shop: Shop) -> None:
    kept = shop.build("ConfigMap", "kept")
    leaving = shop.build("ConfigMap", "leaving")
    shop.apply(shop.write(shop.namespace, kept, leaving))
    assert shop.apply(shop.write(kept)) == {"leaving": "", shop.name: "the file still has objects in it"}
    assert shop.has(leaving)
    assert shop.apply(shop.write(kept), prune=True) == {"leaving": ""}
    assert shop.has(kept) and not shop.has(leaving)


def test_a_failed_deployment_has_recorded_its_objects(shop: Shop) -> None:
    with pytest.raises(ProvisioningError):
        shop.apply(shop.write(shop.build("ConfigMap", "first"), shop.build("ConfigMap", "second", typo=1)))
    assert shop.apply(prune=True) == {"first": "", "second": "it does not exist"}


def test_volumes_and_parts_of_the_cluster_stay(shop: Shop) -> None:
    addon = shop.build("ConfigMap", "addon")
    addon["metadata"]["annotations"] = {ANNOTATION: "0123"}
    claim = shop.build("PersistentVolumeClaim", "data", spec=CLAIM)
    volume = shop.build("PersistentVolume", "disk", spec={"accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/a"}})
    volume["spec"]["capacity"] = {"storage": "1Ki"}
    staying = (shop.namespace, claim, volume, addon, shop.build("Node", "a"), shop.build("Namespace", "kube-public"))
    shop.apply(shop.write(*staying))
    assert all(shop.apply(prune=True).values()) and all(map(shop.has, staying))


def test_a_stateful_set_retains_its_claims_before_it_is_deleted(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    database = shop.build("StatefulSet", "db", "apps/v1", spec=DATABASE)
    shop.apply(shop.write(database))
    claim = shop.create_claim(database)
    request = Api.request
    policies = []

    def record_policy(api: Api, method: str, path: str, *arguments: Any) -> Any:
        if method == "DELETE" and "/statefulsets/" in path:
            policies.append(shop.api.get(database)["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"])
        return request(api, method, path, *arguments)

    monkeypatch.setattr(Api, "request", record_policy)
    shop.apply(prune=True)
    assert policies == ["Retain"] and shop.is_free(claim) and not shop.has(database)


def test_an_indirect_owner_of_a_claim_stays(shop: Shop) -> None:
    owner = shop.build("ConfigMap", "owner")
    shop.apply(shop.write(owner))
    between = shop.create(shop.build("Secret", "between"), owner)
    shop.create_claim(shop.create(shop.build("Secret", "below"), between))
    assert shop.apply(prune=True) == {"owner": "its dependents may own volumes"} and shop.has(owner)


def test_a_definition_stays_with_the_objects_of_others(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    spec = {"group": "example.org", "scope": "Namespaced", "names": {"kind": "Widget", "plural": "widgets"}}
    definition = shop.build("CustomResourceDefinition", "widgets.example.org", "apiextensions.k8s.io/v1")
    shop.apply(shop.write(definition | {"spec": spec | {"versions": [version]}}))
    widget = shop.create(shop.build("Widget", "by-hand", "example.org/v1"))
    assert shop.apply(prune=True) == {"widgets.example.org": "it still has objects"} and shop.has(widget)

    claim = shop.create_claim(widget)
    api = Api(shop.kubeconfig)
    monkeypatch.setattr(api, "get", Mock(side_effect=ApiFailure(500, "conversion webhook failed", "GET")))
    monkeypatch.setattr(api, "list_items", lambda _: [shop.api.get(claim)])
    other = objects.refer_to(shop.api, shop.build("Widget", "other", "example.org/v1"))
    assert Removal(api, (), ()).owns_claims(other), "it may own the widget that cannot be read"


def test_an_upgrade_of_a_chart_cannot_delete_claims_or_their_owners(shop: Shop) -> None:
    parts = [shop.build("PersistentVolumeClaim", "own", spec=CLAIM), shop.build("ConfigMap", "owner")]
    settings = shop.build("ConfigMap", "settings")
    source = shop.install_release(*parts, settings)
    shop.create_claim(parts[1])
    shop.apply(source)
    annotations = [shop.api.get(part)["metadata"].get("annotations", {}) for part in (*parts, settings)]
    assert [releases.KEEP.items() <= found.items() for found in annotations] == [True, True, False]


def test_helm_uninstalls_a_release_without_its_claims_and_shared_objects(shop: Shop) -> None:
    owner = shop.build("ConfigMap", "owner")
    shared = shop.build("ConfigMap", "shared")
    source = shop.install_release(shop.build("PersistentVolumeClaim", "own", spec=CLAIM), owner, shared)
    claim = shop.create_claim(owner)
    shop.apply(source)
    shop.apply(shop.write(shared), prune=True)
    assert shop.helm.call_args.args[:3] == ("helm", "uninstall", "shop")
    assert releases.read_revision(shop.api, releases.refer_to_release(source)).list_objects() == [owner]
    assert shop.is_free(claim)
