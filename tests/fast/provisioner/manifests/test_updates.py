"""An object of a file becomes what a new one would be. It is replaced only with `prune`, and never with its data."""

from pathlib import Path
from typing import Any
from unittest.mock import MagicMock

import pytest

from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.manifests import synchronize
from k8sfromscratch.provisioning.manifests.decisions.replacement import is_disposable, list_unique_keys
from k8sfromscratch.provisioning.manifests.steps import Manifests
from tests.support.checks.error_codes import naming
from tests.support.provisioner.manifests.manifest_removal import CLAIM, DATABASE, Shop, kubeconfig, shop

__all__ = ["kubeconfig", "shop"]


def build_web(shop: Shop, *, app: str = "a", image: str = "web:1", account: str = "", **fields: Any) -> Object:
    pod = {"containers": [{"name": "web", "image": image}], **({"serviceAccountName": account} if account else {})}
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


def test_the_defaults_of_the_earlier_manifest_leave_and_fields_of_others_stay(shop: Shop) -> None:
    first = deploy(shop, build_web(shop, image="web:latest", account="web"))
    edit(shop, first, {"spec": {"replicas": 0, "template": {"metadata": {"annotations": {"restartedAt": "now"}}}}})
    assert plan(shop, build_web(shop, image="web:latest")) == [
        "update web: spec.template.spec.serviceAccount, spec.template.spec.serviceAccountName"
    ]
    live = deploy(shop, build_web(shop, strategy={"type": "Recreate"}))
    template = live["spec"]["template"]
    assert live["metadata"]["uid"] == first["metadata"]["uid"]
    assert live["spec"]["strategy"] == {"type": "Recreate"}
    assert "serviceAccountName" not in template["spec"]
    assert template["spec"]["containers"][0]["imagePullPolicy"] == "IfNotPresent"
    assert (live["spec"]["replicas"], template["metadata"]["annotations"]) == (0, {"restartedAt": "now"})
    assert deploy(shop, build_web(shop))["spec"]["strategy"]["type"] == "RollingUpdate"


def test_a_new_rule_for_egress_takes_effect(shop: Shop) -> None:
    policy = shop.build("NetworkPolicy", "walls", "networking.k8s.io/v1", spec={"podSelector": {}})
    deploy(shop, policy)
    policy["spec"]["egress"] = [{"ports": [{"port": 53}]}]
    assert deploy(shop, policy)["spec"]["policyTypes"] == ["Ingress", "Egress"]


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
    monkeypatch.setattr(synchronize, "_list_sources", lambda _: [source])
    assert list(synchronize.apply_manifests.plan(master)) == []
    master.deployment.report.report_removal.assert_called_once_with(
        f"the earlier Deployment/web in {shop.name} (to create it again: spec.selector cannot change)"
    )
    master.data.prune = True
    assert [change.action for change in synchronize.apply_manifests.plan(master)] == ["replace", "create"]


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


@pytest.mark.parametrize(
    ("previous", "manifest", "installation", "is_unique"),
    [
        pytest.param("old", "old", "old", False, id="it is in the file"),
        pytest.param("old", "new", "random", False, id="it changes anyway"),
        pytest.param("old", None, None, False, id="it has left the file"),
        pytest.param("old", "old", "random", True, id="the chart copies it from the cluster"),
        pytest.param("old", None, "random", True, id="the chart renders it only for an installation"),
        pytest.param(None, None, None, True, id="another client has written it"),
    ],
)
def test_a_key_is_unique_if_no_manifest_can_bring_it_back(
    previous: str | None, manifest: str | None, installation: str | None, is_unique: bool
) -> None:
    secrets = [{"data": {"key": value} if value else {}} for value in ("old", previous, manifest, installation)]
    assert list_unique_keys(*secrets) == ["key"] * is_unique


def test_a_service_keeps_no_allocation_that_a_new_one_would_lack(shop: Shop) -> None:
    deploy(shop, build_service(shop, clusterIP="None"))
    balanced = build_service(shop, type="LoadBalancer", ipFamilyPolicy="PreferDualStack")
    assert plan(shop, balanced) == ["replace web: spec.clusterIP cannot change"]
    deploy(shop, balanced, prune=True)
    spec = deploy(shop, build_service(shop, type="LoadBalancer", allocateLoadBalancerNodePorts=False))["spec"]
    assert spec["ipFamilyPolicy"] == "SingleStack" and "nodePort" not in spec["ports"][0]


def test_a_node_port_moves_to_another_service_only_from_one_of_the_file(shop: Shop) -> None:
    old, new = (build_service(shop, name, 30080, type="NodePort") for name in ("old", "new"))
    deploy(shop, old)
    assert plan(shop, new)[0] == f"delete old: Service/new in {shop.name} needs the node port 30080"
    shop.apply(shop.write(new))
    assert shop.has(old) and not shop.has(new)
    deploy(shop, new, prune=True)

    others = shop.create(build_service(shop, "others", 30081, type="NodePort"))
    for fields in ({}, {"clusterIP": "10.96.0.99"}):
        with pytest.raises(ProvisioningError, match=naming(Code.MANIFEST_REJECTED, "30081")):
            shop.apply(shop.write(build_service(shop, "new", 30081, type="NodePort", **fields)), prune=True)
        assert shop.has(others) and shop.has(new)
