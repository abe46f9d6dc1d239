"""Many objects cost one request each when they are new, and none when they are unchanged."""

from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest

from k8sfromscratch.machine_tool import apply
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.manifests import bulk, waiting
from k8sfromscratch.provisioning.manifests.decisions.applied import is_applied
from k8sfromscratch.provisioning.manifests.objects import MANAGER, refer_to
from k8sfromscratch.provisioning.manifests.steps import Manifests
from tests.support.checks.error_codes import naming
from tests.support.provisioner.manifests.manifest_removal import Shop, kubeconfig, shop

__all__ = ["kubeconfig", "shop"]

COUNT = 30
OVERHEAD = 20
"""Requests for the discovery, the lists and the record."""


@pytest.fixture
def requests(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[str]]:
    sent: list[str] = []
    request = Api.request_text

    def record(api: Api, method: str, *arguments: Any) -> str | None:
        sent.append(method)
        return request(api, method, *arguments)

    monkeypatch.setattr(Api, "request_text", record)
    yield sent


def build_maps(shop: Shop, count: int = COUNT, prefix: str = "many") -> list[Object]:
    return [shop.build("ConfigMap", f"{prefix}-{number}", data={"a": str(number)}) for number in range(count)]


def plan(shop: Shop, *manifests: Object) -> list[str]:
    changes = Manifests(shop.kubeconfig, [shop.write(*manifests)]).plan()
    return [f"{change.action} {change.subject.name}" for change in changes]


def test_new_objects_need_one_request_and_unchanged_ones_none(shop: Shop, requests: list[str]) -> None:
    maps = build_maps(shop)
    shop.apply(shop.write(*maps))
    assert Counter(requests)["PATCH"] >= COUNT and len(requests) <= COUNT + OVERHEAD + bulk.CONNECTIONS
    requests.clear()
    assert plan(shop, *maps) == []
    assert {*requests} == {"GET"} and len(requests) <= OVERHEAD


def test_a_list_shows_drift_and_changes(shop: Shop) -> None:
    maps = build_maps(shop)
    shop.apply(shop.write(*maps))
    shop.api.request("PATCH", str(shop.api.locate(maps[1])), {"data": {"a": "edited"}})
    shop.api.request("DELETE", str(shop.api.locate(maps[2])))
    maps[3]["data"] = {}
    assert plan(shop, *maps) == ["update many-1", "create many-2", "update many-3"]
    shop.apply(shop.write(*maps))
    assert plan(shop, *maps) == [] and "data" not in shop.api.get(maps[3])


def test_an_object_beyond_the_end_of_a_list_is_not_new(shop: Shop) -> None:
    maps = build_maps(shop, bulk.OBJECTS_MIN)
    for other in build_maps(shop, bulk.OBJECTS_MIN * bulk.LIST_FACTOR - 3, "earlier"):
        shop.create(other)
    shop.apply(shop.write(*maps))
    assert plan(shop, *maps) == []


def test_a_rejected_object_among_many_is_named(shop: Shop) -> None:
    maps = build_maps(shop)
    maps[7]["data"] = {"no key": ""}
    with pytest.raises(ProvisioningError, match=naming(Code.MANIFEST_REJECTED, "ConfigMap/many-7")):
        shop.apply(shop.write(*maps, later := shop.build("Secret", "later")))
    assert shop.has(maps[6]) and not shop.has(later)


def test_an_unknown_kind_is_not_searched_for_each_object(shop: Shop, requests: list[str]) -> None:
    widgets = [shop.build("Widget", f"many-{number}", "example.org/v1") for number in range(COUNT)]
    assert len(plan(shop, *widgets)) == COUNT and len(requests) <= OVERHEAD


def build_web(shop: Shop, name: str = "web", /, **container: Any) -> Object:
    usual = {"name": "web", "image": "web:1", "ports": [{"containerPort": 80}], "args": ["a", "b"]}
    usual["env"] = [{"name": "A", "value": "1"}, {"name": "B", "value": "2"}]
    fields = {name: value for name, value in (usual | container).items() if value is not None}
    template = {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [fields]}}
    spec = {"replicas": 0, "selector": {"matchLabels": {"app": "a"}}, "template": template}
    return shop.build("Deployment", name, "apps/v1", spec=spec)


def test_a_wait_reads_many_workloads_together(shop: Shop, requests: list[str]) -> None:
    webs = [build_web(shop, f"web-{number}") for number in range(bulk.OBJECTS_MIN)]
    shop.apply(shop.write(*webs))
    limits_s = {refer_to(shop.api, web): 60 for web in webs}
    proven = waiting.wait_until_ready(shop.api, limits_s)
    requests.clear()
    assert waiting.wait_until_ready(shop.api, limits_s, proven) == proven and len(proven) == len(webs)
    assert requests == ["GET"]


def test_a_long_wait_shows_what_it_waits_for(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shown: list[str] = []
    monkeypatch.setattr(waiting, "report_activity", shown.append)
    monkeypatch.setattr(waiting, "REPORT_S", 0)
    spec = {"nodeSelector": {"no": "node"}, "containers": [{"name": "web", "image": "web:1"}]}
    pods = [shop.build("Pod", name, spec=spec) for name in ("first", "second")]
    with pytest.raises(ProvisioningError, match=naming(Code.MANIFEST_TIMEOUT, "Pod/second")):
        shop.apply(shop.write(*pods).model_copy(update={"timeout_s": 3, "wait": None}))
    assert shown[0].startswith(f"Waiting for {refer_to(shop.api, pods[0])} and 1 more: ")


@pytest.mark.parametrize(
    "container",
    [
        {},
        {"image": "web:2"},
        {"name": "other"},
        {"args": None},
        {"args": ["a"]},
        {"args": ["b", "a"]},
        {"env": [{"name": "A", "value": "1"}]},
        {"env": [{"name": "A", "value": "1"}, {"name": "B"}]},
        {"env": [{"name": "B", "value": "2"}, {"name": "A", "value": "1"}]},
        {"ports": [{"containerPort": 80, "protocol": "UDP"}]},
        {"workingDir": "/"},
    ],
    ids=str,
)
def test_the_shortcut_agrees_with_the_dry_run_of_the_apiserver(shop: Shop, container: Object) -> None:
    live = apply.apply(shop.api, build_web(shop), MANAGER)
    changed = build_web(shop, **container)
    assert live is not None and is_applied(changed, live, MANAGER) == (not container)
    result = apply.apply(shop.api, changed, MANAGER, is_dry=True)
    assert result is not None and (result["spec"] == live["spec"]) == (not container)
