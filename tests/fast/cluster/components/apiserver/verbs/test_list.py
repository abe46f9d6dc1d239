"""Tests LIST: selectors, pages, resource versions and formats."""

import pytest

from k8sfromscratch.components.apiserver.verbs.reads import encode_continue
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"


async def fill(api: Api, count=10):
    for index in range(count):
        body = api.config_map(f"c{index:02}")
        body["metadata"]["labels"] = {"parity": "even" if index % 2 == 0 else "odd", "n": str(index)}
        await api.json("POST", CONFIG_MAPS, body, status=201)


def names(listed):
    return [item["metadata"]["name"] for item in listed["items"]]


def test_lists_are_sorted_by_name(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await fill(api, 3)
        listed = await api.json("GET", CONFIG_MAPS, status=200)
        assert (listed["kind"], listed["apiVersion"]) == ("ConfigMapList", "v1")
        assert names(listed) == ["c00", "c01", "c02"]
        assert int(listed["metadata"]["resourceVersion"]) >= int(listed["items"][-1]["metadata"]["resourceVersion"])
        assert names(await api.json("GET", "/api/v1/configmaps", status=200)) == ["c00", "c01", "c02"]
        assert (await api.json("GET", "/api/v1/namespaces/kube-public/configmaps"))["items"] == []

    with_api(main)


def test_lists_contain_all_acknowledged_writes(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for index in range(50):
            await api.json("POST", CONFIG_MAPS, api.config_map(f"c{index}"))
            assert len((await api.json("GET", CONFIG_MAPS))["items"]) == index + 1

    with_api(main)


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ({"labelSelector": "parity=even"}, [0, 2, 4, 6, 8]),
        ({"labelSelector": "parity!=even,n notin (1,3)"}, [5, 7, 9]),
        ({"labelSelector": "missing"}, []),
        ({"labelSelector": "n in (7, 8)"}, [7, 8]),
        ({"fieldSelector": "metadata.name=c04"}, [4]),
        ({"fieldSelector": "metadata.name!=c00", "labelSelector": "parity=even"}, [2, 4, 6, 8]),
        ({"fieldSelector": "metadata.namespace=default,metadata.name=c01"}, [1]),
        ({"fieldSelector": "metadata.namespace=kube-system"}, []),
    ],
)
def test_lists_with_label_and_field_selectors(with_api: RunWithApi, query, expected):
    async def main(api: Api) -> None:
        await fill(api)
        assert names(await api.json("GET", CONFIG_MAPS, status=200, **query)) == [f"c{index:02}" for index in expected]

    with_api(main)


def test_all_pages_have_the_same_revision(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await fill(api)
        page = await api.json("GET", CONFIG_MAPS, limit="3", status=200)
        seen, version = names(page), page["metadata"]["resourceVersion"]
        assert page["metadata"]["remainingItemCount"] == 7
        await api.json("DELETE", f"{CONFIG_MAPS}/c05")
        await api.json("POST", CONFIG_MAPS, api.config_map("c055"))
        while page["metadata"].get("continue"):
            page = await api.json("GET", CONFIG_MAPS, limit="3", continue_=page["metadata"]["continue"], status=200)
            assert page["metadata"]["resourceVersion"] == version
            seen += names(page)
        assert seen == [f"c{index:02}" for index in range(10)]

    with_api(main)


def test_pages_contain_only_selected_objects_up_to_the_limit(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await fill(api)
        page = await api.json("GET", CONFIG_MAPS, limit="2", labelSelector="parity=odd")
        assert names(page) == ["c01", "c03"]
        assert "remainingItemCount" not in page["metadata"]
        page = await api.json(
            "GET", CONFIG_MAPS, limit="2", labelSelector="parity=odd", continue_=page["metadata"]["continue"]
        )
        assert names(page) == ["c05", "c07"]

    with_api(main)


def test_an_expired_list_can_continue_with_the_present_objects(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await fill(api)
        page = await api.json("GET", CONFIG_MAPS, limit="3")
        await api.json("DELETE", f"{CONFIG_MAPS}/c00")
        await api.storage.compact(await api.server.feed.caught_up())
        expired = await api.json("GET", CONFIG_MAPS, limit="3", continue_=page["metadata"]["continue"], status=410)
        assert expired["reason"] == "Expired"
        names, token = [item["metadata"]["name"] for item in page["items"]], expired["metadata"]["continue"]
        await api.json("DELETE", f"{CONFIG_MAPS}/c04")
        while token:
            page = await api.json("GET", CONFIG_MAPS, limit="3", continue_=token, status=200)
            names += [item["metadata"]["name"] for item in page["items"]]
            token = page["metadata"].get("continue")
        assert names[0] == "c00" and "c04" not in names
        present = await api.json("GET", CONFIG_MAPS, status=200)
        assert names[1:] == [item["metadata"]["name"] for item in present["items"]]

    with_api(main)


def test_an_exact_resource_version_returns_old_objects(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await fill(api, 3)
        then = (await api.json("GET", CONFIG_MAPS))["metadata"]["resourceVersion"]
        await api.json("DELETE", f"{CONFIG_MAPS}/c01")
        query = {"resourceVersion": then, "resourceVersionMatch": "Exact"}
        listed = await api.json("GET", CONFIG_MAPS, status=200, **query)
        assert names(listed) == ["c00", "c01", "c02"]
        assert listed["metadata"]["resourceVersion"] == then

    with_api(main)


@pytest.mark.parametrize(
    "query",
    [
        {"labelSelector": "a in"},
        {"labelSelector": "="},
        {"fieldSelector": "spec.nodeName=x"},
        {"fieldSelector": "nonsense"},
        {"limit": "x"},
        {"continue": "???"},
        {"continue": "e30"},
        {"resourceVersion": "x"},
        {"timeoutSeconds": "x"},
        {"watch": "true", "timeoutSeconds": "x"},
    ],
)
def test_invalid_parameters_are_bad_requests(with_api: RunWithApi, query):
    async def main(api: Api) -> None:
        rejected = await api.json("GET", CONFIG_MAPS, **query)
        assert rejected["code"] == 400, rejected
        assert rejected["status"] == "Failure"

    with_api(main)


@pytest.mark.parametrize(
    "query",
    [
        {"resourceVersionMatch": "Exact"},
        {"resourceVersionMatch": "Whatever", "resourceVersion": "1"},
        {"resourceVersionMatch": "Exact", "resourceVersion": "0"},
    ],
)
def test_contradictory_options_are_invalid(with_api: RunWithApi, query):
    async def main(api: Api) -> None:
        rejected = await api.json("GET", CONFIG_MAPS, status=422, **query)
        assert rejected["details"]["kind"] == "ListOptions"
        assert [cause["field"] for cause in rejected["details"]["causes"]] == ["resourceVersionMatch"]

    with_api(main)


def test_a_table_has_rows_of_cells_with_their_metadata(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a", k="v", l="w"))
        table = await api.json("GET", CONFIG_MAPS, headers={"accept": TABLE}, status=200)
        assert (table["kind"], table["apiVersion"]) == ("Table", "meta.k8s.io/v1")
        assert [column["name"] for column in table["columnDefinitions"]] == ["Name", "Data", "Age"]
        assert table["rows"][0]["cells"][:2] == ["a", 2]
        assert table["rows"][0]["object"]["kind"] == "PartialObjectMetadata"
        one = await api.json("GET", f"{CONFIG_MAPS}/a", headers={"accept": TABLE}, includeObject="Object")
        assert one["rows"][0]["object"]["data"] == {"k": "v", "l": "w"}
        none = await api.json("GET", f"{CONFIG_MAPS}/a", headers={"accept": TABLE}, includeObject="None")
        assert "object" not in none["rows"][0]

    with_api(main)


def test_lists_of_metadata_contain_no_specs(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a", k="v"))
        accept = {"accept": "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"}
        listed = await api.json("GET", CONFIG_MAPS, headers=accept)
        assert listed["kind"] == "PartialObjectMetadataList"
        assert set(listed["items"][0]) == {"kind", "apiVersion", "metadata"}

    with_api(main)


def test_responses_in_yaml(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a", k="v"))
        response = await api.request("GET", f"{CONFIG_MAPS}/a", headers={"accept": "application/yaml"})
        assert response.content_type == "application/yaml"
        assert b"k: v\n" in response.body
        rejected = await api.request("GET", f"{CONFIG_MAPS}/a", headers={"accept": "application/cbor"})
        assert rejected.status == 406

    with_api(main)


def test_large_responses_are_compressed_if_the_client_supports_it(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for index in range(40):
            await api.json("POST", CONFIG_MAPS, api.config_map(f"c{index}", k="x" * 5000))
        plain = await api.request("GET", CONFIG_MAPS)
        packed = await api.request("GET", CONFIG_MAPS, headers={"accept-encoding": "gzip"})
        assert "Content-Encoding" not in plain.headers
        assert packed.headers["Content-Encoding"] == "gzip"
        assert len(packed.body) * 10 < len(plain.body)

    with_api(main)


@pytest.mark.parametrize("start", ["a", "default/a", "kube-public/", "kube-public/a", "kube-system/a", "z"])
@pytest.mark.parametrize("name", ["", "c"])
def test_no_continue_token_leads_out_of_the_namespace_or_name(with_api: RunWithApi, start: str, name: str) -> None:
    async def main(api: Api) -> None:
        for namespace in ("default", "kube-public", "kube-system"):
            for each in "bc":
                await api.json("POST", f"/api/v1/namespaces/{namespace}/secrets", {"metadata": {"name": each}})
        path, selector = "/api/v1/namespaces/kube-public/secrets", name and f"metadata.name={name}"
        page = await api.json("GET", path, continue_=encode_continue(-1, start), fieldSelector=selector)
        keys = ["{namespace}/{name}".format(**item["metadata"]) for item in page["items"]]
        assert keys == [key for each in name or "bc" if (key := f"kube-public/{each}") > start]

    with_api(main)
