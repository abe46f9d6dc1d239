"""A chart behaves as with Helm: its refusals are reported, and its records stay. Protected data outlasts its release."""

import base64
import gzip
import json
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.manifests import releases
from k8sfromscratch.provisioning.manifests.steps import Manifests
from tests.support.checks.error_codes import naming
from tests.support.provisioner.manifests.manifest_data import UPGRADE, define, helm
from tests.support.provisioner.manifests.user_manifests import CLAIM, PODS, Site, build, site

__all__ = ["helm", "site"]

pytestmark = pytest.mark.usefixtures("helm")


def test_helms_refusal_is_reported_and_nothing_is_replaced(site: Site) -> None:
    web = build("Deployment", "web", "apps/v1", spec=PODS)
    selector = {"matchExpressions": [{"key": "app", "operator": "Exists"}]}
    source = site.write_chart(web, build("ConfigMap", "old"))
    site.deploy(source)
    uid = site.api.get(web)["metadata"]["uid"]
    with pytest.raises(ProvisioningError, match="invalid ownership metadata"):
        site.deploy(source.model_copy(update={"release": "renamed"}), prune=True)
    site.write_chart(web | {"spec": PODS | {"selector": selector}}, build("ConfigMap", "new"))
    change = Manifests(Path(site.cluster.kubeconfig), [source]).plan()[0]
    assert change.reason == (
        "adds ConfigMap/new in shop; changes Deployment/web in shop; no longer has ConfigMap/old in shop"
    )
    with pytest.raises(ProvisioningError, match="immutable"):
        site.deploy(source, prune=True)
    assert site.api.get(web)["metadata"]["uid"] == uid


def test_the_advice_after_a_killed_helm_works(site: Site) -> None:
    source = site.write_chart(build("ConfigMap", "settings"))
    site.deploy(source)
    killed = releases.read_revision(site.api, releases.refer_to_release(source))
    killed.content["info"]["status"] = "pending-install"
    text = base64.b64encode(gzip.compress(json.dumps(killed.content).encode())).decode()
    path = f"/api/v1/namespaces/shop/secrets/{killed.secret['metadata']['name']}"
    site.api.request("PATCH", path, {"stringData": {"release": text}})
    with pytest.raises(ProvisioningError, match=naming(Code.MANIFEST_REJECTED, "secret/sh.helm.release.v1.shop.v1")):
        site.deploy(source)
    site.api.request("DELETE", path)
    assert site.deploy(source) == ["create HelmRelease/shop in shop"]


def test_a_changed_custom_resource_causes_at_most_one_upgrade(site: Site) -> None:
    widget = build("Widget", "w", "example.org/v1", color="red")
    sources = [site.write(define("Widget", "color")), site.write_chart(widget)]
    site.deploy(*sources)
    site.api.request("PATCH", str(site.api.locate(widget)), {"color": "gray"})
    assert (site.deploy(*sources), site.api.get(widget)["color"]) in (([], "gray"), ([UPGRADE], "red"))


def build_hook(event: str) -> Object:
    hook = build("ConfigMap", event, data={"text": '{{ "{{" }} no template }}'})
    hook["metadata"]["annotations"] = {"helm.sh/hook": event}
    return hook


def test_a_release_with_a_claim_runs_only_the_hooks_of_its_deletion(site: Site) -> None:
    claim, settings = build("PersistentVolumeClaim", "data", spec=CLAIM), build("ConfigMap", "settings")
    hooks = [build_hook(event) for event in ("pre-delete", "post-delete", "pre-upgrade")]
    source = site.write_chart(claim, settings, *hooks)
    site.deploy(source)
    site.deploy(prune=True)
    assert [site.has(each) for each in (claim, settings, *hooks)] == [True, False, True, True, False]
    assert site.api.get(hooks[0])["data"] == {"text": "{{ no template }}"}
    assert releases.read_revision(site.api, releases.refer_to_release(source)) is None
    assert site.deploy(source) == ["create HelmRelease/shop in shop"], "the release gets its claim again"


def test_an_object_moves_from_a_chart_to_a_file(site: Site) -> None:
    settings, users = build("ConfigMap", "settings"), build("Secret", "users")
    site.deploy(site.write_chart(settings, users))
    uid = site.api.get(users)["metadata"]["uid"]
    site.deploy(site.write_chart(settings), site.write(users))
    assert site.api.get(users)["metadata"]["uid"] == uid


def test_a_namespace_that_leaves_a_chart_stays_for_the_objects_of_a_file(site: Site) -> None:
    settings = build("ConfigMap", "settings")
    inside = build("ConfigMap", "inside", namespace="other")
    site.deploy(site.write_chart(settings, build("Namespace", "other")), site.write(inside))
    site.deploy(site.write_chart(settings), site.write(inside))
    assert site.has(build("Namespace", "other")) and site.has(inside)
