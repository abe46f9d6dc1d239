"""Tests the additional fields in field selectors of some kinds."""

from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

EVENTS = "/apis/events.k8s.io/v1/namespaces/default/events"
SLICES = "/apis/resource.k8s.io/v1/resourceslices"


async def selected(api: Api, path, selector):
    return [one["metadata"]["name"] for one in (await api.json("GET", path, fieldSelector=selector))["items"]]


def test_events_without_a_source_are_selected_by_their_reporting_component(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        event = {
            "metadata": {"name": "new"},
            "eventTime": "2026-01-01T00:00:00.000000Z",
            "reportingController": "example.com/one",
            "reportingInstance": "one-1",
            "action": "Testing",
            "reason": "Test",
            "type": "Normal",
            "regarding": {"namespace": "default"},
        }
        await api.json("POST", EVENTS, event, status=201)
        old = {"metadata": {"name": "old"}, "involvedObject": {"namespace": "default"}, "source": {"component": "two"}}
        await api.json("POST", "/api/v1/namespaces/default/events", old, status=201)
        for path in (EVENTS, "/api/v1/events"):
            assert await selected(api, path, "source=example.com/one") == ["new"]
            assert await selected(api, path, "source=two") == ["old"]

    with_api(test)


def test_resource_slices_are_selected_by_node_and_driver(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        for name, node, driver in (
            ("a", "n1", "gpu.example.com"),
            ("b", "n2", "gpu.example.com"),
            ("c", "n1", "nic.example.com"),
        ):
            pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
            spec = {"driver": driver, "nodeName": node, "pool": pool, "devices": [{"name": "d0"}]}
            await api.json("POST", SLICES, {"metadata": {"name": name}, "spec": spec}, status=201)
        assert await selected(api, SLICES, "spec.nodeName=n1") == ["a", "c"]
        assert await selected(api, SLICES, "spec.nodeName=n1,spec.driver=gpu.example.com") == ["a"]

    with_api(test)
