"""Tests priority and fairness: a client with many requests must not delay other clients."""

import asyncio
import re

import pytest

from k8sfromscratch.components.apiserver.requests import flow_control, inflight
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

pytestmark = pytest.mark.default_objects

NOISY, QUIET = UserInfo("noisy", ("system:authenticated",)), UserInfo("quiet", ("system:authenticated",))
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
FLOW_CONTROL = "/apis/flowcontrol.apiserver.k8s.io/v1"
ADMIN = UserInfo("root", ("system:masters", "system:authenticated"))
PATH = "/api"


async def block_requests(api: Api, users):
    """Blocks all requests of these users during their authorization, until the returned event is set."""
    go = asyncio.Event()
    dispatch = api.server.handler._dispatch

    async def slow(request, info, user):
        if user in users:
            await go.wait()
        return await dispatch(request, info, user)

    api.server.handler._dispatch = slow
    return go


def level(api: Api, name="global-default"):
    return api.server.handler.flow_control.levels.by_name[name]


async def fill_level(api: Api, queued):
    """Sends requests of the user NOISY until they occupy all seats of the level, and until `queued` requests wait."""
    go = await block_requests(api, [NOISY])
    tasks = []
    while level(api).queues.waiting < queued:
        tasks.append(asyncio.create_task(api.request("GET", PATH, user=NOISY)))
        await asyncio.sleep(0)
    return go, tasks


def test_a_busy_client_delays_only_its_own_requests(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        go, many = await fill_level(api, queued=100)
        many += [asyncio.create_task(api.request("GET", PATH, user=NOISY)) for _ in range(1000)]
        quiet = asyncio.create_task(api.request("GET", PATH, user=QUIET))
        await asyncio.sleep(1)
        running = level(api).seats
        assert not quiet.done() and level(api).queues.waiting == 301, "six queues with 50 requests are full"
        ended = []
        for task in (quiet, *many):
            task.add_done_callback(ended.append)
        go.set()
        await asyncio.gather(quiet, *many)
        served = [task for task in ended if task.result().status == 200]
        assert served.index(quiet) <= running + 10, "it runs before most of the requests that waited longer"
        statuses = [(await task).status for task in many]
        assert set(statuses) == {200, 429} and statuses.count(200) > 300
        assert (level(api).seats, level(api).queues.waiting) == (0, 0)

    with_api(test)


def test_the_dumps_show_waiting_and_running_requests(with_api: RunWithApi) -> None:
    async def dump(api: Api, name: str, **query: str) -> list[dict[str, str]]:
        answer = await api.request("GET", f"/debug/api_priority_and_fairness/dump_{name}", **query)
        head, *rows = (line.split(", ") for line in answer.body.decode().splitlines())
        return [dict(zip(head, row, strict=True)) for row in rows if row[0] == "global-default"]

    async def test(api: Api) -> None:
        go, many = await fill_level(api, queued=3)
        assert sum(int(row["PendingRequests"]) for row in await dump(api, "queues")) == 3
        requests = await dump(api, "requests", includeRequestDetails="1")
        assert [(row["UserName"], row["APIPath"]) for row in requests] == [("noisy", PATH)] * len(many)
        await asyncio.sleep(flow_control.WAIT_S + 1)
        (row,) = await dump(api, "priority_levels")
        assert (row["TimedoutRequests"], row["ExecutingRequests"]) == ("3", str(len(many) - 3))
        go.set()
        await asyncio.gather(*many)
        assert await dump(api, "requests") == []

    with_api(test)


def test_other_priority_levels_are_not_delayed(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        go, many = await fill_level(api, queued=1)
        started_s = api.server.env.clock.monotonic()
        for user in (UserInfo("system:kube-scheduler", ("system:authenticated",)), ADMIN):
            assert (await api.request("GET", PATH, user=user)).status == 200
        assert api.server.env.clock.monotonic() == started_s
        go.set()
        await asyncio.gather(*many)

    with_api(test)


def test_a_request_that_waits_too_long_is_rejected(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        go, many = await fill_level(api, queued=1)
        started_s = api.server.env.clock.monotonic()
        answer = await api.request("GET", PATH, user=QUIET)
        assert (answer.status, answer.headers["Retry-After"]) == (429, "1")
        assert "X-Kubernetes-PF-FlowSchema-UID" in answer.headers
        assert api.server.env.clock.monotonic() - started_s == pytest.approx(flow_control.WAIT_S, abs=0.1)
        go.set()
        await asyncio.gather(*many)
        assert (await api.request("GET", PATH, user=QUIET)).status == 200
        metrics = (await api.request("GET", "/metrics")).body.decode()
        labels = 'flow_schema="global-default",priority_level="global-default"'
        assert f'apiserver_flowcontrol_rejected_requests_total{{{labels},reason="time-out"}} 2.0' in metrics
        assert f"apiserver_flowcontrol_current_executing_requests{{{labels}}} 0.0" in metrics
        assert re.search(r'apiserver_request_terminations_total{code="429",.*verb="GET",version=""} 2.0', metrics)
        without_waits_s, total_s = (
            sum(map(float, re.findall(rf"^apiserver_request_{kind}_seconds_sum{{.*}} (.*)$", metrics, re.MULTILINE)))
            for kind in ("sli_duration", "duration")
        )
        assert total_s - without_waits_s == pytest.approx(2 * flow_control.WAIT_S, abs=0.5)

    with_api(test)


def test_a_canceled_request_releases_its_seat(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        go, tasks = await fill_level(api, queued=10)
        # Cancels a waiting request, and one that gets its seat in the same turn of the event loop.
        tasks[-5].cancel()
        go.set()
        await asyncio.sleep(0)
        tasks[-10].cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        assert (level(api).seats, level(api).queues.waiting, api.server.handler.flow_control._turns) == (0, 0, {})

    with_api(test)


def test_responses_contain_the_ids_of_schema_and_level(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        uids = {}
        for plural in ("flowschemas", "prioritylevelconfigurations"):
            for each in (await api.json("GET", f"{FLOW_CONTROL}/{plural}"))["items"]:
                uids[each["metadata"]["uid"]] = each["metadata"]["name"]
        for user, path, schema, name in (
            (ADMIN, PATH, "exempt", "exempt"),
            (QUIET, PATH, "global-default", "global-default"),
            (QUIET, CONFIG_MAPS, "global-default", "global-default"),
            (QUIET, "/livez", "probes", "exempt"),
        ):
            headers = (await api.request("GET", path, user=user)).headers
            assert uids[headers["X-Kubernetes-PF-FlowSchema-UID"]] == schema
            assert uids[headers["X-Kubernetes-PF-PriorityLevel-UID"]] == name

    with_api(test)


def test_new_schemas_and_levels_apply_immediately(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        limited = {"nominalConcurrencyShares": 1, "borrowingLimitPercent": 0, "limitResponse": {"type": "Reject"}}
        spec = {"type": "Limited", "limited": limited}
        await api.json(
            "POST",
            f"{FLOW_CONTROL}/prioritylevelconfigurations",
            {"metadata": {"name": "few"}, "spec": spec},
            status=201,
        )
        rule = {
            "subjects": [{"kind": "User", "user": {"name": "noisy"}}],
            "nonResourceRules": [{"verbs": ["get"], "nonResourceURLs": [PATH]}],
        }
        spec = {"priorityLevelConfiguration": {"name": "few"}, "matchingPrecedence": 50, "rules": [rule]}
        await api.json("POST", f"{FLOW_CONTROL}/flowschemas", {"metadata": {"name": "noisy"}, "spec": spec}, status=201)
        go = await block_requests(api, [NOISY])
        tasks = [asyncio.create_task(api.request("GET", PATH, user=NOISY)) for _ in range(20)]
        await asyncio.sleep(1)
        assert level(api, "few").seats == level(api, "few").nominal == 3
        go.set()
        assert [(await task).status for task in tasks] == [200] * 3 + [429] * 17

    with_api(test)


def test_large_lists_need_more_seats(with_api: RunWithApi, monkeypatch: pytest.MonkeyPatch) -> None:
    async def test(api: Api) -> None:
        for number in range(250):
            await api.json("POST", CONFIG_MAPS, api.config_map(f"c{number}"), status=201)
        await api.json("GET", CONFIG_MAPS, status=200)  # returns when the watch cache contains all of them
        widths = []
        admit = api.server.handler.flow_control.levels.admit
        monkeypatch.setattr(
            api.server.handler.flow_control.levels,
            "admit",
            lambda *arguments: widths.append(arguments[3]) or admit(*arguments),
        )
        manager = UserInfo("system:kube-controller-manager", ("system:authenticated",))
        for query in ({}, {"limit": "150"}, {"fieldSelector": "metadata.name=c1"}):
            await api.request("GET", CONFIG_MAPS, user=manager, **query)
        await api.request("GET", f"{CONFIG_MAPS}/c1", user=manager)
        assert widths == [3, 2, 1, 1]

    with_api(test)


def test_the_number_of_watches_of_a_user_is_limited(with_api: RunWithApi, monkeypatch: pytest.MonkeyPatch) -> None:
    async def test(api: Api) -> None:
        monkeypatch.setattr(inflight, "STREAMS_PER_USER_MAX", 2)
        reader = UserInfo("system:kube-scheduler", ("system:authenticated",))
        open_ones = []
        for _ in range(2):
            response = await api.request("GET", "/api/v1/nodes", watch="true", user=reader)
            await anext(response.body)
            open_ones.append(response.body)
        assert (await api.request("GET", "/api/v1/nodes", watch="true", user=reader)).status == 429
        assert (await api.request("GET", "/api/v1/nodes", user=reader)).status == 200
        for body in open_ones:
            await body.aclose()
        response = await api.request("GET", "/api/v1/nodes", watch="true", user=reader)
        assert response.status == 200
        await response.body.aclose()

    with_api(test)
