"""What a change of `manifests` does to stored data: existing definitions, and the keys of Secrets."""

import base64
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.machine_tool.apply import apply
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.manifests.objects import MANAGER, run_program
from k8sfromscratch.provisioning.manifests.steps import Manifests, list_contents
from k8sfromscratch.provisioning.model.sections.manifests import Source
from tests.support.checks.error_codes import naming
from tests.support.provisioner.manifests.manifest_data import UPGRADE, define, helm, use_helm, write_definitions
from tests.support.provisioner.manifests.user_manifests import SPACE, Site, build, site

__all__ = ["helm", "site"]


PASSWORD = "hunter2 ä"
ENCODED = base64.b64encode(PASSWORD.encode()).decode()


@pytest.mark.usefixtures("helm")
def test_a_chart_creates_only_the_definitions_that_are_missing(site: Site) -> None:
    newer = [define(kind, "size", "color") for kind in ("Widget", "Gadget")]
    owner = site.write_chart(newer[0]).model_copy(update={"release": "owner"})
    site.deploy(owner, site.write(newer[1]))
    before = [site.api.get(definition) for definition in newer]

    chart = site.directory / "chart"
    subcharts = [{"name": name, "version": "1.0.0", "condition": f"{name}.enabled"} for name in ("used", "unused")]
    source = site.write_chart(build("Tool", "a", "example.org/v1"), values={"unused": {"enabled": False}})
    write_definitions(chart, define("Widget", "size"), define("Part"), dependencies=subcharts)
    write_definitions(chart / "charts" / "used", define("Gadget", "size"), define("Tool"))
    write_definitions(chart / "charts" / "unused", define("Toy"))
    assert site.deploy(source)[0] == "create HelmRelease/shop in shop"
    assert [site.has(define(kind)) for kind in ("Part", "Tool", "Toy")] == [True, True, False]
    assert site.deploy(source.model_copy(update={"values": {"other": 1}}))[0] == UPGRADE
    for earlier in before:
        live = site.api.get(earlier)
        assert live["spec"] == earlier["spec"]
        assert live["metadata"].get("annotations") == earlier["metadata"].get("annotations")


def test_helm_4_keeps_the_only_definition_and_repairs_its_objects(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    use_helm("4", site.directory, monkeypatch)
    newer = define("Widget", "size", "color")
    widget = build("Widget", "w", "example.org/v1", size="1", color="red")
    sources = [site.write(newer), site.write_chart(widget)]
    write_definitions(site.directory / "chart", define("Widget", "size"))
    site.deploy(*sources)
    site.api.request("PATCH", str(site.api.locate(widget)), {"color": "gray"})
    assert site.deploy(*sources) == [UPGRADE]
    assert site.api.get(widget)["color"] == "red"


def test_helm_4_upgrades_a_release_of_helm_3(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    pods = {"spec": {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}}
    job = build("Job", "once", "batch/v1", spec={"template": pods})
    use_helm("3", site.directory, monkeypatch)
    site.deploy(site.write_chart(job))
    use_helm("4", site.directory, monkeypatch)
    assert site.deploy(site.write_chart(job, build("ConfigMap", "settings"))) == [UPGRADE]


@pytest.mark.usefixtures("helm")
def test_a_release_continues_after_a_failed_installation_and_after_its_removal(site: Site) -> None:
    settings = build("ConfigMap", "settings")
    with pytest.raises(ProvisioningError, match="Not_Valid"):
        site.deploy(site.write_chart(settings, build("ConfigMap", "Not_Valid")))
    assert site.deploy(site.write_chart(settings)) == [UPGRADE]
    run_program("helm", "uninstall", "shop", "-n=shop", "--keep-history", kubeconfig=Path(site.cluster.kubeconfig))
    assert site.deploy(site.write_chart(settings)) == ["create HelmRelease/shop in shop"] and site.has(settings)


def build_secret(*, data: str = "", texts: str = "") -> Object:
    """Each letter is a key."""
    fields = {"data": dict.fromkeys(data, ENCODED), "stringData": dict.fromkeys(texts, PASSWORD)}
    return build("Secret", "users", **{name: keys for name, keys in fields.items() if keys})


def add_keys_of_others(site: Site) -> None:
    apply(site.api, build_secret(texts="x"), manager="other")
    site.api.request("PATCH", f"{site.api.locate(build_secret())}?fieldManager=operator", {"data": {"y": ENCODED}})


def follow(site: Site, source: Source, keys: str) -> list[str]:
    """Returns the reasons of the plan. Afterwards, the Secret must have exactly the keys."""
    plan = Manifests(Path(site.cluster.kubeconfig), [source]).plan()
    site.deploy(source)
    assert site.api.get(build_secret()).get("data", {}) == dict.fromkeys(keys, ENCODED)
    return [change.reason for change in plan if change.reason.startswith("data.")]


@pytest.mark.parametrize("is_old", [False, True], ids=["new", "applied by 0.37.1"])
def test_a_key_that_leaves_the_file_leaves_the_secret(site: Site, is_old: bool) -> None:
    first = build_secret(data="ab", texts="cde")
    if is_old:
        apply(site.api, SPACE, MANAGER)
        apply(site.api, first, manager=MANAGER)
    follow(site, site.write(first, namespace="shop"), "abcde")
    add_keys_of_others(site)
    assert follow(site, site.write(build_secret(data="c", texts="ad")), "acdxy") == ["data.b, data.e"]
    assert follow(site, site.write(build_secret(data="ad", texts="c")), "acdxy") == []
    assert follow(site, site.write(build_secret(texts="c")), "cxy") == ["data.a, data.d"]
    assert follow(site, site.write(build_secret()), "xy") == ["data.c"]


def test_the_only_key_leaves_a_secret_of_an_earlier_release(site: Site) -> None:
    apply(site.api, SPACE, MANAGER)
    apply(site.api, build_secret(texts="a"), manager=MANAGER)
    assert follow(site, site.write(build_secret()), "") == ["data.a"]


@pytest.mark.usefixtures("helm")
def test_a_password_that_a_chart_generates_only_once_stays(site: Site) -> None:
    source = site.write_chart()
    (site.directory / "chart" / "templates" / "secret.yaml").write_text(
        "apiVersion: v1\nkind: Secret\nmetadata: {name: users}\nstringData:\n  user: '{{ .Values.user }}'\n"
        "{{- if .Release.IsInstall }}\n  password: '{{ randAlpha 9 }}'\n{{- end }}\n"
    )
    site.deploy(source.model_copy(update={"values": {"user": "a"}}))
    password = site.api.get(build("Secret", "users"))["data"]["password"]
    site.deploy(source.model_copy(update={"values": {"user": "b"}}))
    assert site.api.get(build("Secret", "users"))["data"] == {"user": "Yg==", "password": password}


def test_an_error_about_a_secret_contains_no_value(site: Site) -> None:
    with pytest.raises(
        ProvisioningError, match=naming(Code.MANIFEST_INVALID, "1.yaml", "Secret/users", "stringData.pin")
    ):
        list_contents(None, [site.write(build("Secret", "users", stringData={"pin": 4711}))])
