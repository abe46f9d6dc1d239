"""An object of a file follows its manifest. It is replaced only with `prune`, and never with its data."""

from pathlib import Path
from typing import Any
from unittest.mock import MagicMock

import pytest

from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.manifests import synchronize
from k8sfromscratch.provisioning.manifests.decisions.replacement import is_disposable
from k8sfromscratch.provisioning.manifests.steps import Manifests
from tests.support.checks.error_codes import naming
from tests.support.provisioner.manifests.manifest_removal import CLAIM, DATABASE, Shop, kubeconfig, shop

__all__ = ["kubeconfig", "shop"]


def build_web(shop: Shop, *, app: str = "a", image: str = "web:1", **fields: Any) -> Object:
    pod = {"containers": [{"name": "web", "image": image}]}
    template = {"metadata": {"labels": {"app": app}}, "spec": pod}
    spec = {"selector": {"matchLabels": {"app": app}}, "template": template, **fields}
    return shop.build("Deployment", "web", "apps/v1", spec=spec)


def build_service(shop: Shop, name: str = "web", node_port: int | None = None, **fields: Any) -> Object:
    port = {"port": 80, **({"nodePort": node_port} if node_port else {})}
    return shop.build("Service", name, spec={"selector": {"app": "a"}, "ports": [port], **fields})


def plan(shop: Shop, *manifests: Object) -> list[str]:
    changes = Manifests(shop.kubeconfig, [shop.write(*manifests)]).plan()
    return [f"{change.action} {change.subject.name}: {change.reason}" for change in changes]


def deploy(shop: Shop, *manifests: Object, prune: bool = False) -> Object:
    """Returns the first live object. Afterwards, the plan must be empty."""
    shop.apply(shop.write(*manifests), prune=prune)
    assert plan(shop, *manifests) == []
    return shop.api.get(manifests[0])


def edit(shop: Shop, manifest: Object, patch: Object) -> None:
    shop.api.request("PATCH", f"{shop.api.locate(manifest)}?fieldManager=kubectl-edit", patch)


def test_a_default_that_contradicts_the_manifest_leaves_and_fields_of_others_stay(shop: Shop) -> None:
    first = deploy(shop, build_web(shop))
    edit(shop, first, {"spec": {"replicas": 0, "template": {"metadata": {"annotations": {"restartedAt": "now"}}}}})
    assert plan(shop, build_web(shop, image="web:2")) == ["update web: spec.template.spec.containers"]
    live = deploy(shop, build_web(shop, strategy={"type": "Recreate"}))
    assert live["metadata"]["uid"] == first["metadata"]["uid"]
    assert live["spec"]["strategy"] == {"type": "Recreate"}
    assert (live["spec"]["replicas"], live["spec"]["template"]["metadata"]["annotations"]) == (
        0,
        {"restartedAt": "now"},
    )
    assert deploy(shop, build_web(shop))["spec"]["strategy"]["type"] == "RollingUpdate"


def test_a_field_that_a_user_has_set_against_the_manifest_leaves(shop: Shop) -> None:
    web = build_web(shop, strategy={"type": "Recreate"})
    deploy(shop, web)
    edit(shop, web, {"spec": {"strategy": {"type": "RollingUpdate"}}})
    assert deploy(shop, web)["spec"]["strategy"] == {"type": "Recreate"}


def test_an_immutable_field_changes_only_with_prune(shop: Shop) -> None:
    uid = deploy(shop, build_web(shop))["metadata"]["uid"]
    changed = build_web(shop, app="b")
    settings = shop.build("ConfigMap", "settings")
    assert plan(shop, changed) == ["replace web: spec.selector cannot change"]
    assert shop.apply(shop.write(settings, changed)) == {"web": "spec.selector cannot change"}
    assert shop.api.get(changed)["metadata"]["uid"] == uid and not shop.has(settings)
    assert deploy(shop, changed, settings, prune=True)["spec"]["selector"] == changed["spec"]["selector"]


def test_a_deployment_asks_for_a_replacement_and_announces_nothing_that_waits(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    deploy(shop, build_web(shop))
    source = shop.write(build_web(shop, app="b"), shop.build("ConfigMap", "settings"))
    master = MagicMock()
    master.deployment.leading_master = master
    master.data.prune = False
    connect = MagicMock()
    connect.return_value.__enter__.return_value = Path(shop.kubeconfig)
    monkeypatch.setattr(synchronize, "connect", connect)
    monkeypatch.setattr(synchronize, "list_sources", lambda _: [source])
    assert list(synchronize.apply_manifests.plan(master)) == []
    master.deployment.report.report_removal.assert_called_once_with(
        f"the earlier Deployment/web in {shop.name} (to create it again: spec.selector cannot change)"
    )
    master.data.prune = True
    assert [change.action for change in synchronize.apply_manifests.plan(master)] == ["replace", "create"]


@pytest.mark.parametrize(
    ("fields", "text"), [({"replica": 2}, "spec.replica is no field"), ({"paused": "s3cret"}, "spec.paused")]
)
def test_a_plan_refuses_a_wrong_field(shop: Shop, fields: dict, text: str) -> None:
    with pytest.raises(ProvisioningError, match=f"Deployment/web: {text}") as raised:
        plan(shop, build_web(shop, **fields))
    assert "s3cret" not in str(raised.value)


def test_an_object_is_not_deleted_for_an_invalid_manifest(shop: Shop) -> None:
    deploy(shop, build_web(shop))
    with pytest.raises(ProvisioningError, match=naming(Code.MANIFEST_REJECTED, "Deployment/web")):
        shop.apply(shop.write(build_web(shop, app="b", replicas=-1)), prune=True)
    assert shop.has(build_web(shop))


def test_a_replaced_stateful_set_leaves_its_claims(shop: Shop) -> None:
    database = shop.build("StatefulSet", "db", "apps/v1", spec=DATABASE)
    deploy(shop, database)
    claim = shop.create_claim(database)
    deploy(shop, database | {"spec": DATABASE | {"serviceName": "other"}}, prune=True)
    assert shop.is_free(claim)


@pytest.mark.parametrize("holder", ["claim", "key of another client", "indirect owner"])
def test_an_object_with_data_is_never_replaced(shop: Shop, holder: str) -> None:
    first = shop.build("Secret", "data")
    second = first | {"type": "example.org/other"}
    if holder == "claim":
        first = shop.build("PersistentVolumeClaim", "data", spec=CLAIM)
        second = first | {"spec": CLAIM | {"accessModes": ["ReadWriteMany"]}}
    uid = deploy(shop, first)["metadata"]["uid"]
    if holder == "key of another client":
        edit(shop, first, {"stringData": {"password": "generated"}})
    if holder == "indirect owner":
        shop.create_claim(shop.create(shop.build("ConfigMap", "between"), first))
    assert "is not replaced" in plan(shop, second)[0]
    with pytest.raises(ProvisioningError, match=naming(Code.MANIFEST_IMMUTABLE, "/data")):
        shop.apply(shop.write(second), prune=True)
    assert shop.api.get(first)["metadata"]["uid"] == uid and shop.has(first)


def test_a_custom_resource_is_not_disposable() -> None:
    assert not is_disposable({"apiVersion": "serving.knative.dev/v1", "kind": "Service"})


def test_a_secret_is_replaced_without_the_keys_that_have_left_the_file(shop: Shop) -> None:
    deploy(shop, shop.build("Secret", "users", stringData={"a": "1", "b": "1"}))
    second = shop.build("Secret", "users", stringData={"a": "1"}, type="example.org/other")
    assert list(deploy(shop, second, prune=True)["data"]) == ["a"]


def test_a_service_is_replaced_for_another_address_but_not_for_a_taken_node_port(shop: Shop) -> None:
    deploy(shop, build_service(shop, node_port=30080, type="NodePort"))
    moved = build_service(shop, node_port=30080, type="NodePort", clusterIP="10.96.0.99")
    uid = deploy(shop, moved, prune=True)["metadata"]["uid"]
    shop.create(build_service(shop, "others", 30081, type="NodePort"))
    with pytest.raises(ProvisioningError, match=naming(Code.MANIFEST_REJECTED, "30081")):
        shop.apply(shop.write(build_service(shop, node_port=30081, type="NodePort")), prune=True)
    assert shop.api.get(moved)["metadata"]["uid"] == uid
