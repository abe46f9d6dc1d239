"""What leaves the setting `manifests` takes no volume and no object of others with it.

The apiserver is the real one. kubectl, which only converts the files, and helm are replaced here. `make e2e` runs them.
"""

from typing import Any
from unittest.mock import Mock

import pytest

from k8sfromscratch.api.objects import annotations_of
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.objects import ANNOTATION
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.manifests import objects, releases
from k8sfromscratch.provisioning.manifests.removal import Removal
from tests.support.provisioner.manifests.manifest_removal import CLAIM, DATABASE, Shop, kubeconfig, shop

__all__ = ["kubeconfig", "shop"]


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
        shop.apply(shop.write(shop.build("ConfigMap", "first"), shop.build("ConfigMap", "second", data={"no key": ""})))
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
    assert [found.get(releases.POLICY) == "keep" for found in annotations] == [True, True, False]


def test_helm_uninstalls_a_release_without_its_claims_and_shared_objects(shop: Shop) -> None:
    owner = shop.build("ConfigMap", "owner")
    shared = shop.build("ConfigMap", "shared")
    own = shop.build("PersistentVolumeClaim", "own", spec=CLAIM)
    source = shop.install_release(own, owner, shared)
    claim = shop.create_claim(owner)
    shop.apply(source)
    shop.apply(shop.write(shared), prune=True)
    assert [call.args[1] for call in shop.helm.call_args_list[-2:]] == ["upgrade", "uninstall"]
    policies = [annotations_of(shop.api.get(part)).get(releases.POLICY) for part in (own, owner, shared)]
    assert policies == ["keep", None, "keep"]
    assert shop.is_free(claim)
