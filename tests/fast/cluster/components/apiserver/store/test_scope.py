"""A mistake in a verb reaches no object for which the request was not authorized."""

import re
from pathlib import Path

import pytest

from k8sfromscratch.api.registry import CONFIG_MAPS, POD_DISRUPTION_BUDGETS, PODS
from k8sfromscratch.components import apiserver
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.selection import Selection
from k8sfromscratch.components.apiserver.store.scope import OutOfScope, Scope
from k8sfromscratch.components.apiserver.verbs import deletes, reads, watches
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

OWN = "/api/v1/namespaces/kube-public/secrets"


async def create_secrets(api: Api) -> None:
    for namespace in ("default", "kube-public", "kube-system"):
        for name in "abc":
            await api.json("POST", f"/api/v1/namespaces/{namespace}/secrets", {"metadata": {"name": name}}, status=201)


@pytest.mark.parametrize(
    ("path", "selector", "expected"),
    [
        (OWN, "", ["kube-public/a", "kube-public/b", "kube-public/c"]),
        (OWN, "metadata.name=b", ["kube-public/b"]),
        ("/api/v1/secrets", "metadata.name=b", ["default/b", "kube-public/b", "kube-system/b"]),
    ],
)
def test_verbs_that_select_everything_get_only_their_scope(with_api: RunWithApi, monkeypatch, path, selector, expected):
    async def select_all(call: Call) -> Selection:
        return Selection(None, None, None, call.served.cache.read_fields)

    for verb in (reads, watches, deletes):
        monkeypatch.setattr(verb, "parse_selection", select_all)

    async def main(api: Api) -> None:
        version = str(await api.server.feed.caught_up())
        await create_secrets(api)
        answers = [
            (await api.json("GET", path, fieldSelector=selector, continue_=token))["items"]
            for token in ("", reads.encode_continue(-1, "a"))
        ]
        for start in ("", version):
            async with api.watch(path, fieldSelector=selector, resourceVersion=start, timeoutSeconds="1") as events:
                answers.append([event["object"] for event in await events.rest()])
        if not selector:
            answers.append((await api.json("DELETE", path))["items"])
        for items in answers:
            assert ["{namespace}/{name}".format(**item["metadata"]) for item in items] == expected

    with_api(main)


@pytest.mark.parametrize("key", ["kube-system/a", "kube-public/b"])
def test_a_verb_with_a_wrong_key_changes_nothing(with_api: RunWithApi, monkeypatch, key: str) -> None:
    async def main(api: Api) -> None:
        await create_secrets(api)
        monkeypatch.setattr(Call, "key", key)
        await api.json("PATCH", f"{OWN}/a", {}, headers={"content-type": "application/merge-patch+json"}, status=403)
        await api.json("DELETE", f"{OWN}/a", status=403)
        monkeypatch.undo()

    with_api(main)


def test_only_listed_resources_of_the_same_namespace_are_related(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        scope = Scope(api.server.whole, api.server.catalog.get(PODS), "shop", "web", "eviction")
        budgets = POD_DISRUPTION_BUDGETS
        assert scope.list(budgets, "shop") == []
        for resource, namespace in ((budgets, "bank"), (budgets, None), (CONFIG_MAPS, "shop"), (PODS, "shop")):
            with pytest.raises(OutOfScope):
                scope.list(resource, namespace)
            with pytest.raises(OutOfScope):
                scope.get(resource, "other", namespace)

    with_api(main)


def test_verbs_have_no_way_around_their_scope() -> None:
    root = Path(apiserver.__file__).parent
    files = {*root.glob("verbs/*.py"), root / "nodes/proxy.py", root / "identity/token_request.py"}
    unlimited = re.compile(r"\.cache\b|\._whole|\b(Store|WholeStore|Storage|Catalog|CacheView)\b|\bScope\(")
    # The default objects are created without requests.
    assert {file.name for file in files if unlimited.search(file.read_text())} == {"default_objects.py"}
