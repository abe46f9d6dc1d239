"""Tests the admission of quotas: parallel requests never exceed the limit, and rejected requests do not count."""

import asyncio

import pytest

from k8sfromscratch.api import errors
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.store.objects import Store
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi, ServeApi
from tests.support.faults.virtual import run_virtual

QUOTAS, PODS = "/api/v1/namespaces/default/resourcequotas", "/api/v1/namespaces/default/pods"


async def quota(api: Api, name, counted=True, used=None, scopes=(), **hard):
    hard = {key.replace("__", "/").replace("_", "."): value for key, value in hard.items()}
    body = {"metadata": {"name": name}, "spec": {"hard": hard, "scopes": scopes}}
    created = await api.json("POST", QUOTAS, body, status=201)
    if counted:
        created["status"] = {"hard": hard, "used": {key: (used or {}).get(key, "0") for key in hard}}
        await api.json("PUT", f"{QUOTAS}/{name}/status", created, status=200)
    await api.server.feed.caught_up()


async def used(api: Api, name):
    return (await api.json("GET", f"{QUOTAS}/{name}"))["status"]["used"]


def pod(name, **requests):
    resources = {"requests": requests} if requests else {}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name},
        "spec": {"containers": [{"name": "c", "image": "i", "resources": resources}]},
    }


def test_parallel_requests_do_not_exceed_the_limit(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        await quota(api, "q", pods="10")
        answers = await asyncio.gather(*(api.json("POST", PODS, pod(f"p{i}")) for i in range(50)))
        rejected = [answer for answer in answers if answer["kind"] == "Status"]
        assert len(rejected) == 40
        assert len((await api.json("GET", PODS))["items"]) == 10
        assert await used(api, "q") == {"pods": "10"}
        for answer in rejected:
            assert (answer["code"], answer["reason"]) == (403, "Forbidden")
        last = await api.json("POST", PODS, pod("last"), status=403)
        assert (
            last["message"]
            == 'pods "last" is forbidden: exceeded quota: q, requested: pods=1, used: pods=10, limited: pods=10'
        )

    with_api(test)


def test_two_apiservers_together_do_not_exceed_the_limit(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        async with api_server(env) as first, api_server(env, first.storage) as second:
            await first.json(
                "POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}}, status=201
            )
            await quota(first, "q", pods="10")
            await second.server.feed.caught_up()
            answers = await asyncio.gather(
                *(api.json("POST", PODS, pod(f"p{i}-{n}")) for i in range(15) for n, api in enumerate((first, second)))
            )
            assert sum(answer["kind"] == "Pod" for answer in answers) == 10
            assert await used(first, "q") == {"pods": "10"}

    run_virtual(main)


def test_a_rejected_request_is_charged_to_no_quota(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        await quota(api, "a", pods="5")
        await quota(api, "b", requests_cpu="1")
        for name in ("x", "y", "z"):
            await api.json("POST", PODS, pod(name, cpu="400m"))
        assert (await used(api, "a"), await used(api, "b")) == ({"pods": "2"}, {"requests.cpu": "800m"})

    with_api(test)


def test_a_failed_write_does_not_charge_a_quota_twice(with_api: RunWithApi, monkeypatch: pytest.MonkeyPatch) -> None:
    async def test(api: Api) -> None:
        await quota(api, "a", pods="10")
        await quota(api, "b", requests_cpu="1")
        update, failures = Store.update, [errors.ServiceUnavailable("the store does not answer"), None]

        async def failing_once(self, served, key, *rest, **more):
            for _ in range(20):
                await asyncio.sleep(0)  # other requests enter the queue in the meantime
            if key.endswith("/b") and failures and (failure := failures.pop()) is not None:
                raise failure
            return await update(self, served, key, *rest, **more)

        monkeypatch.setattr(Store, "update", failing_once)
        # The first request charges the quotas only for itself. The second one charges them for all that wait, and gets
        # the error.
        answers = await asyncio.gather(*(api.json("POST", PODS, pod(f"p{i}", cpu="100m")) for i in range(5)))
        assert not failures and sum(answer["kind"] == "Pod" for answer in answers) == 4
        assert await used(api, "b") == {"requests.cpu": "400m"}
        # The usage of the failed request remains until the controller corrects it.
        assert await used(api, "a") == {"pods": "5"}

    with_api(test)


def test_dry_runs_are_checked_but_not_charged(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        await quota(api, "q", pods="1")
        await api.json("POST", PODS, pod("a"), dryRun="All", status=201)
        assert await used(api, "q") == {"pods": "0"}
        await api.json("POST", PODS, pod("a"), status=201)
        await api.json("POST", PODS, pod("b"), dryRun="All", status=403)

    with_api(test)


def test_a_quota_applies_after_the_controller_has_counted(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        await quota(api, "q", counted=False, pods="0")
        await api.json("POST", PODS, pod("before"), status=201)

    with_api(test)


def test_containers_must_specify_the_resources_of_a_quota(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        await quota(api, "q", limits_cpu="10", requests_memory="1Gi")
        answer = await api.json("POST", PODS, pod("p"), status=403)
        assert (
            answer["message"]
            == 'pods "p" is forbidden: failed quota: q: must specify limits.cpu for: c; requests.memory for: c'
        )

    with_api(test)


def test_updates_are_charged_the_difference(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        await quota(api, "q", services="2", services_nodeports="2")
        services = "/api/v1/namespaces/default/services"
        body = {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "s"},
            "spec": {"ports": [{"port": 80}], "selector": {"a": "b"}},
        }
        created = await api.json("POST", services, body, status=201)
        assert await used(api, "q") == {"services": "1", "services.nodeports": "0"}
        created["spec"]["type"] = "NodePort"
        created = await api.json("PUT", f"{services}/s", created, status=200)
        assert await used(api, "q") == {"services": "1", "services.nodeports": "1"}
        created["spec"]["ports"] = [{"name": f"p{port}", "port": port} for port in (80, 81, 82)]
        answer = await api.json("PUT", f"{services}/s", created, status=403)
        assert (
            "exceeded quota: q, requested: services.nodeports=2, used: services.nodeports=1, limited:"
            " services.nodeports=2" in answer["message"]
        )

    with_api(test)


def test_quotas_can_count_objects_of_any_kind(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        await quota(api, "q", count__configmaps="1", count__deployments_apps="0")
        await api.json("POST", "/api/v1/namespaces/default/configmaps", api.config_map("a"), status=201)
        answer = await api.json("POST", "/api/v1/namespaces/default/configmaps", api.config_map("b"), status=403)
        assert answer["message"].endswith(
            "exceeded quota: q, requested: count/configmaps=1, used: count/configmaps=1, limited: count/configmaps=1"
        )

    with_api(test)


def test_an_update_is_charged_to_the_quota_whose_scope_the_pod_enters(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        await quota(api, "all", pods="2")
        await quota(api, "ending", scopes=["Terminating"], pods="1")
        patch, headers = {"spec": {"activeDeadlineSeconds": 60}}, {"content-type": "application/merge-patch+json"}
        for name in ("a", "b"):
            await api.json("POST", PODS, pod(name), status=201)
        await api.json("PATCH", f"{PODS}/a", patch, headers=headers, status=200)
        for query in ({"dryRun": "All"}, {}):
            refusal = await api.json("PATCH", f"{PODS}/b", patch, headers=headers, status=403, **query)
            assert "exceeded quota: ending, requested: pods=1, used: pods=1" in refusal["message"]
        assert (await used(api, "all"), await used(api, "ending")) == ({"pods": "2"}, {"pods": "1"})

    with_api(test)
