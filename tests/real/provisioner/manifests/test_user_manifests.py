"""The user's manifests and charts, with the real kubectl and helm and an embedded cluster."""

from copy import deepcopy
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.components.ingress.decisions.gateways.definitions import build_definitions
from k8sfromscratch.machine_tool.api import Object, read_manifests
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.objects import converge
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.files import render
from k8sfromscratch.provisioning.manifests.objects import refer_to
from k8sfromscratch.provisioning.manifests.removal import Removal
from k8sfromscratch.provisioning.manifests.steps import RECORD, Manifests, list_contents
from k8sfromscratch.provisioning.model.sections.manifests import Source
from k8sfromscratch.roles.addons import build_gateway_class, build_removal
from tests.support.checks.error_codes import naming
from tests.support.programs.chart_repository import VERSIONS, serve_charts
from tests.support.provisioner.manifests.user_manifests import CLAIM, DEFINITION, PODS, SPACE, Site, build, site

__all__ = ["site"]


def test_objects_follow_their_files_and_leave_only_with_prune(site: Site) -> None:
    widget, secret = build("Widget", "w", "example.org/v1"), build("Secret", "s", stringData={"a": "1"})
    web = build("Deployment", "web", "apps/v1", spec=PODS)
    first = site.write(widget, secret, web, DEFINITION, SPACE, wait=True)
    created = ["Namespace/shop", "CustomResourceDefinition/widgets.example.org", "Widget/w in shop", "Secret/s in shop"]
    assert site.deploy(first) == [f"create {each}" for each in (*created, "Deployment/web in shop")]
    assert site.cluster.get("deployment/web", namespace="shop")["status"]["availableReplicas"] == 1
    site.api.request("PATCH", str(site.api.locate(secret)), {"stringData": {"a": "2"}})
    site.api.request("PATCH", str(site.api.locate(web)), {"spec": {"replicas": 3}})
    assert site.deploy(first) == ["update Secret/s in shop"], "the file contains no number of replicas"

    second = site.write(secret)
    leaving = [
        "delete Deployment/web in shop",
        "delete Widget/w",
        "delete CustomResourceDefinition/widgets.example.org",
    ]
    assert site.deploy(second) == [*leaving, "forget Namespace/shop"]
    assert site.has(web) and site.has(widget)
    assert site.deploy(second, prune=True) == leaving
    assert [site.has(each) for each in (web, DEFINITION, secret)] == [False, False, True]
    assert site.deploy(prune=True) == ["delete Secret/s in shop"]
    assert not site.has(RECORD.build_stub())


def build_database() -> Object:
    """Returns a StatefulSet that owns its claim."""
    templates = [{"metadata": {"name": "data"}, "spec": CLAIM}]
    retention = {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}, "volumeClaimTemplates": templates}
    return build("StatefulSet", "db", "apps/v1", spec=PODS | retention)


def test_volumes_and_the_objects_of_others_stay(site: Site) -> None:
    claim, owned = build("PersistentVolumeClaim", "c", spec=CLAIM), build("PersistentVolumeClaim", "data-db-0")
    system = build("Namespace", "kube-public")
    site.deploy(site.write(SPACE, system, DEFINITION, claim, build_database()))
    site.cluster.wait_for("pvc/data-db-0", lambda found: found["metadata"].get("ownerReferences"), namespace="shop")
    site.api.request("POST", "/apis/example.org/v1/widgets", build("Widget", "by-hand", "example.org/v1"))
    assert [each for each in site.deploy(prune=True) if not each.startswith("forget")] == [
        "delete StatefulSet/db in shop"
    ]
    site.cluster.wait_for("pod/db-0", "deleted", namespace="shop")
    assert all(map(site.has, (SPACE, system, DEFINITION, claim, owned)))
    assert not site.cluster.get("pvc/data-db-0", namespace="shop")["metadata"].get("ownerReferences")


def test_a_release_is_upgraded_only_after_a_change_and_leaves_its_volumes(site: Site) -> None:
    settings = build("ConfigMap", "settings", data={"color": "{{ .Values.color }}"})
    old, new = (build("PersistentVolumeClaim", name, spec=CLAIM) for name in ("old", "new"))
    chart = site.write_chart(settings, old, values={"color": "red"})
    assert site.deploy(chart) == ["create HelmRelease/shop in shop"]
    assert site.deploy(chart) == []
    site.api.request("PATCH", str(site.api.locate(settings)), {"data": {"color": "gray"}})
    assert site.deploy(chart) == ["update HelmRelease/shop in shop"]
    assert site.cluster.get("configmap/settings", namespace="shop")["data"] == {"color": "red"}

    assert site.deploy(site.write_chart(settings, new, values={"color": "blue"})) == ["update HelmRelease/shop in shop"]
    assert site.deploy() == ["delete HelmRelease/shop in shop"] and site.has(settings)
    site.deploy(prune=True)
    assert [site.has(each) for each in (settings, old, new)] == [False, True, True]


def test_the_owner_of_a_claim_leaves_a_chart_and_stays(site: Site) -> None:
    settings, database = build("ConfigMap", "settings"), build_database()
    site.deploy(site.write_chart(settings, database))
    site.cluster.wait_for("pvc/data-db-0", lambda found: found["metadata"].get("ownerReferences"), namespace="shop")
    site.deploy(site.write_chart(settings))
    assert site.has(database) and site.has(build("PersistentVolumeClaim", "data-db-0"))


def create_dependents(site: Site, owner: Object, *chain: Object) -> None:
    """Creates objects of which each belongs to the previous one."""
    live = site.api.request("GET", str(site.api.locate(owner)))
    for manifest in deepcopy(chain):
        identity = {"name": live["metadata"]["name"], "uid": live["metadata"]["uid"]}
        manifest["metadata"]["ownerReferences"] = [{"apiVersion": live["apiVersion"], "kind": live["kind"], **identity}]
        live = site.api.request("POST", str(site.api.collection(manifest)), manifest)


@pytest.mark.parametrize("leaves", ["chart", "file"])
def test_an_indirect_owner_of_a_claim_stays(site: Site, leaves: str) -> None:
    widget, scratch = build("Widget", "db", "example.org/v1"), build("ConfigMap", "scratch")
    base, write = site.write(SPACE, DEFINITION), site.write_chart if leaves == "chart" else site.write
    site.deploy(base, write(widget, scratch))
    create_dependents(site, widget, build("Secret", "between"), build_database())
    site.cluster.wait_for("pvc/data-db-0", lambda found: found["metadata"].get("ownerReferences"), namespace="shop")
    pod = build("Pod", "a", spec={"containers": [{"name": "a", "image": "a"}]})
    create_dependents(site, scratch, pod, build("PersistentVolumeClaim", "a-ephemeral", spec=CLAIM))
    site.deploy(write(build("ConfigMap", "settings")), prune=True)
    assert all(map(site.has, (widget, DEFINITION, build("PersistentVolumeClaim", "data-db-0"))))
    assert not site.has(scratch)


def test_custom_resources_may_be_indirect_owners_of_an_unreadable_one(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(manifest: Object) -> None:
        raise ApiFailure(500, "conversion webhook failed", "GET")

    widget = build("Widget", "db", "example.org/v1")
    site.deploy(site.write(SPACE, DEFINITION, widget))
    create_dependents(site, widget, build("PersistentVolumeClaim", "data", spec=CLAIM))
    monkeypatch.setattr(site.api, "get", fail)
    removal = Removal(site.api, (), ())
    assert removal.owns_claims(refer_to(site.api, build("Widget", "other", "example.org/v1")))
    assert not removal.owns_claims(refer_to(site.api, build("Deployment", "operator", "apps/v1")))


def test_a_definition_that_leaves_a_chart_stays_with_its_objects(site: Site) -> None:
    settings, widget = build("ConfigMap", "settings"), build("Widget", "by-hand", "example.org/v1")
    site.deploy(site.write_chart(settings, DEFINITION))
    site.api.request("POST", "/apis/example.org/v1/widgets", widget)
    site.deploy(site.write_chart(settings))
    assert site.has(DEFINITION) and site.has(widget)


def test_a_definition_whose_conversion_webhook_is_down_leaves_a_chart_and_stays(site: Site) -> None:
    settings, widget = build("ConfigMap", "settings"), build("Widget", "by-hand", "example.org/v1")
    definition = deepcopy(DEFINITION)
    spec = definition["spec"]
    webhook = {"conversionReviewVersions": ["v1"], "clientConfig": {"url": "https://127.0.0.1:1"}}
    spec["conversion"] = {"strategy": "Webhook", "webhook": webhook}
    spec["versions"].insert(0, spec["versions"][0] | {"name": "v2", "storage": False})
    site.deploy(site.write_chart(settings, definition))
    site.api.request("POST", "/apis/example.org/v1/widgets", widget)
    with pytest.raises(ApiFailure, match="conversion webhook"):
        site.api.list_instances(definition)
    assert site.deploy(site.write_chart(settings)) == ["update HelmRelease/shop in shop"]
    assert site.has(definition) and site.has(widget)


def test_a_release_follows_what_helm_renders_from_a_linked_subchart(site: Site) -> None:
    source, linked = site.write_chart(build("ConfigMap", "own")), site.directory / "linked"
    (linked / "templates").mkdir(parents=True)
    (linked / "Chart.yaml").write_text("{apiVersion: v2, name: linked, version: 1.0.0}")
    Path(source.chart, "charts").mkdir()
    Path(source.chart, "charts", "linked").symlink_to(linked)
    site.deploy(source)
    settings = build("ConfigMap", "linked", data={"password": "{{ randAlpha 20 }}"})
    (linked / "README.md").write_text("No template reads this file.")
    assert Manifests(Path(site.cluster.kubeconfig), [source]).plan() == []
    (linked / "templates" / "all.yaml").write_text(yaml.safe_dump(settings))
    assert site.deploy(source) == ["update HelmRelease/shop in shop"] and site.has(settings)


def test_a_chart_of_a_repository_follows_its_version(site: Site) -> None:
    with serve_charts(site.directory) as url:
        for version, action in zip(VERSIONS, ("create", "update"), strict=True):
            source = Source(chart="shop", release="shop", namespace="shop", repository=url, version=version)
            assert site.deploy(source) == [f"{action} HelmRelease/shop in shop"]
            assert site.cluster.get("configmap/shop", namespace="shop")["data"] == {"version": version}
    assert site.deploy(source) == [], "an unchanged release needs no repository"


def test_a_kustomization_is_built(site: Site) -> None:
    (site.directory / "kustomization.yaml").write_text("configMapGenerator: [{name: a, literals: [b=c]}]")
    (change,) = site.deploy(Source(path=str(site.directory), namespace="new"))
    assert change.startswith("create ConfigMap/a-") and change.endswith(" in new")


def test_errors_name_the_file_and_the_object(site: Site) -> None:
    settings = build("ConfigMap", "a", namespace="default")
    with pytest.raises(
        ProvisioningError, match=naming(Code.MANIFEST_INVALID, "ConfigMap/a in default", "1.yaml", "2.yaml")
    ):
        list_contents(None, [site.write(settings), site.write(settings)])
    with pytest.raises(ProvisioningError, match=naming(Code.MANIFEST_INVALID, "3.yaml", "ConfigMap/a", "dta")):
        list_contents(None, [site.write(settings | {"dta": {}})])
    with pytest.raises(
        ProvisioningError, match=naming(Code.MANIFEST_REJECTED, "4.yaml", "Gadget/a in shop", "kind in v1")
    ):
        site.deploy(site.write(build("Gadget", "a"), timeout_s=1))
    with pytest.raises(ProvisioningError, match=naming(Code.MANIFEST_INVALID, "5.yaml", "Kind")):
        list_contents(None, [site.write({"metadata": {}})])


def test_an_addon_keeps_the_users_replicas_and_can_be_removed(site: Site) -> None:
    def deploy(text: str, *, is_dry: bool = False) -> list[str]:
        return list(converge(site.api, read_manifests(text), is_dry=is_dry))

    first, second = (render("manifests/ingress.yaml.j2", image=image) for image in ("a", "b"))
    assert deploy(first, is_dry=True) == deploy(first) != []
    path = "/apis/apps/v1/namespaces/kube-system/deployments/ingress-nginx-controller"
    site.api.request("PATCH", path, {"spec": {"replicas": 5}})
    assert deploy(second) == ["update Deployment/ingress-nginx-controller"]
    assert site.api.request("GET", path)["spec"]["replicas"] == 5
    assert len(deploy(build_removal(second))) == len(read_manifests(second))
    assert deploy(build_removal(second)) == []


def test_a_claim_of_an_addon_grows_and_a_smaller_size_names_the_remedy(site: Site) -> None:
    access = render("manifests/monitoring-access.yaml")

    def deploy(disk_gb: int) -> list[str]:
        text = render(
            "manifests/monitoring.yaml.j2", image="a", configuration="", configuration_hash="", disk_gb=disk_gb
        )
        return list(converge(site.api, read_manifests(f"{access}---\n{text}"), is_dry=False))

    deploy(2)
    site.cluster.wait_for("deployment/prometheus", "Available", namespace="monitoring")
    with pytest.raises(ApiFailure, match="set its size back to 2Gi, or turn the add-on off"):
        deploy(1)
    assert deploy(2) == []
    assert any(change.endswith("PersistentVolumeClaim/prometheus") for change in deploy(3))
    list(converge(site.api, read_manifests(render("manifests/monitoring-removed.yaml")), is_dry=False))
    site.cluster.wait_for("namespace/monitoring", "deleted")
    assert "create PersistentVolumeClaim/prometheus" in deploy(1)

    rules = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "rules", "namespace": "monitoring"}}
    owner = site.api.request("GET", "/api/v1/namespaces/default")["metadata"]
    rules["metadata"]["ownerReferences"] = [
        {"apiVersion": "v1", "kind": "Namespace", "name": "default", "uid": owner["uid"]}
    ]
    site.api.request("POST", site.api.collection(rules), rules)
    removal = read_manifests(render("manifests/monitoring-removed.yaml"))
    assert "update Namespace/monitoring" in list(converge(site.api, removal, is_dry=False))
    site.cluster.wait_for("deployment/prometheus", "deleted", namespace="monitoring")
    assert list(converge(site.api, removal, is_dry=False)) == [] and site.api.get(rules)


def test_an_addon_waits_until_it_starts_and_never_again(site: Site) -> None:
    def deploy(image: str, *, on_demand: bool) -> int:
        text = render("manifests/ingress.yaml.j2", image=image, on_demand=on_demand)
        list(converge(site.api, read_manifests(text), is_dry=False))
        return site.api.request("GET", path)["spec"]["replicas"]

    path = "/apis/apps/v1/namespaces/kube-system/deployments/ingress-nginx-controller"
    steps = [("a", True), ("b", True), ("b", False), ("c", True)]
    assert [deploy(image, on_demand=on_demand) for image, on_demand in steps] == [0, 0, 2, 2]
    removal = build_removal(render("manifests/ingress.yaml.j2", image="a"))
    list(converge(site.api, read_manifests(removal), is_dry=False))


def test_the_gateway_class_is_accepted_directly_after_its_definition(site: Site) -> None:
    def deploy() -> list[str]:
        definition = next(each for each in build_definitions() if each["spec"]["names"]["kind"] == "GatewayClass")
        return list(converge(site.api, [deepcopy(definition), build_gateway_class()], is_dry=False))

    assert deploy()[-1] == "create GatewayClass/nginx" and deploy() == []
    assert is_condition_true(site.api.get(build_gateway_class()), "Accepted")
