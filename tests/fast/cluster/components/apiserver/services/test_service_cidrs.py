"""Services get addresses from all ServiceCIDRs that are ready. The apiserver maintains the one of its flag."""

import asyncio
from ipaddress import ip_address, ip_network

import pytest

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.services.allocation import Ranges
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.protocols.etcd.types import DeleteOp, prefix_end
from tests.support.cluster.apiserver.fixtures import Api, ServeApi
from tests.support.faults.virtual import run_virtual

SERVICES = "/api/v1/namespaces/default/services"
NETWORKING = "/apis/networking.k8s.io/v1"
CIDRS, ADDRESSES = f"{NETWORKING}/servicecidrs", f"{NETWORKING}/ipaddresses"
MERGE = {"content-type": "application/merge-patch+json"}
SMALL = Ranges((ip_network("10.96.0.0/30"),))
"""A range with two addresses."""


async def expose(api: Api, name: str, status: int = 201, **spec: object):
    return await api.json(
        "POST", SERVICES, {"metadata": {"name": name}, "spec": {"ports": [{"port": 80}], **spec}}, status=status
    )


async def add_range(api: Api, name: str, *cidrs: str, ready: str = "True") -> None:
    """Creates a ServiceCIDR and sets its condition, as the controller manager does."""
    await api.json("POST", CIDRS, {"metadata": {"name": name}, "spec": {"cidrs": list(cidrs)}}, status=201)
    await set_ready(api, name, ready)


async def set_ready(api: Api, name: str, ready: str) -> None:
    condition = {"type": "Ready", "status": ready, "lastTransitionTime": "2026-01-01T00:00:00Z"}
    change = {"status": {"conditions": [{**condition, "reason": "Test", "message": "set by a test"}]}}
    await api.json("PATCH", f"{CIDRS}/{name}/status", change, headers=MERGE, status=200)
    await api.server.feed.caught_up()


async def find_event(api: Api, reason: str):
    for _ in range(100):
        events = (await api.json("GET", "/api/v1/namespaces/default/events"))["items"]
        found = [event for event in events if event["reason"] == reason]
        if found:
            return found[0]
        await asyncio.sleep(1)
    raise AssertionError(f"no event {reason}")


def test_services_get_addresses_of_an_additional_range(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        async with api_server(env, ranges=SMALL) as api:
            assert (await expose(api, "a"))["spec"]["clusterIP"] == "10.96.0.2"
            full = await expose(api, "b", status=500)
            assert full["message"] == "failed to allocate a serviceIP: range is full"
            await add_range(api, "extra", "10.112.0.0/28")
            address = (await expose(api, "b"))["spec"]["clusterIP"]
            assert ip_address(address) in ip_network("10.112.0.0/28")
            allocation = await api.json("GET", f"{ADDRESSES}/{address}", status=200)
            assert allocation["spec"]["parentRef"] == {"resource": "services", "namespace": "default", "name": "b"}
            assert allocation["metadata"]["labels"] == {
                "ipaddress.kubernetes.io/ip-family": "IPv4",
                "ipaddress.kubernetes.io/managed-by": "ipallocator.k8s.io",
            }

    run_virtual(main)


def test_a_service_can_request_an_address_of_an_additional_range(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        async with api_server(env) as api:
            rejected = await expose(api, "a", status=422, clusterIP="10.112.0.5")
            reason = "failed to allocate IP 10.112.0.5: the provided network does not match the current range"
            assert reason in rejected["message"]
            await add_range(api, "extra", "10.112.0.0/28")
            assert (await expose(api, "a", clusterIP="10.112.0.5"))["spec"]["clusterIP"] == "10.112.0.5"
            await expose(api, "b", status=422, clusterIP="10.112.0.0")
            # The repair accepts the address, too.
            await asyncio.sleep(120)
            assert (await api.request("GET", f"{ADDRESSES}/10.112.0.5")).status == 200
            events = (await api.json("GET", "/api/v1/namespaces/default/events"))["items"]
            assert [event["reason"] for event in events if event["involvedObject"]["name"] == "a"] == []

    run_virtual(main)


@pytest.mark.parametrize("state", ["not ready", "deleted"])
def test_services_get_no_addresses_of_closed_ranges(api_server: ServeApi, state: str) -> None:
    async def main(env: Env) -> None:
        async with api_server(env, ranges=SMALL) as api:
            await expose(api, "a")
            await add_range(api, "extra", "10.112.0.0/28", ready="False" if state == "not ready" else "True")
            if state == "deleted":
                finalizer = {"metadata": {"finalizers": ["example.com/keep"]}}
                await api.json("PATCH", f"{CIDRS}/extra", finalizer, headers=MERGE, status=200)
                await api.json("DELETE", f"{CIDRS}/extra", status=200)
                await api.server.feed.caught_up()
            await expose(api, "b", status=500)
            await expose(api, "b", status=422, clusterIP="10.112.0.5")

    run_virtual(main)


def test_the_default_range_is_ready_and_is_created_again(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        async with api_server(env) as api:
            first = await api.json("GET", f"{CIDRS}/kubernetes", status=200)
            assert first["spec"]["cidrs"] == ["10.96.0.0/12"] and is_condition_true(first, "Ready")
            await api.json("DELETE", f"{CIDRS}/kubernetes", status=200)
            await asyncio.sleep(1)
            again = await api.json("GET", f"{CIDRS}/kubernetes", status=200)
            assert again["metadata"]["uid"] != first["metadata"]["uid"] and is_condition_true(again, "Ready")

    run_virtual(main)


def test_the_default_range_gets_the_second_family(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        storage, networks = LocalStorage.memory(env), (ip_network("10.96.0.0/16"), ip_network("fd00:10:96::/112"))
        async with api_server(env, storage, ranges=Ranges(networks[:1])):
            pass
        async with api_server(env, storage, ranges=Ranges(networks)) as api:
            changed = await api.json("GET", f"{CIDRS}/kubernetes", status=200)
            assert changed["spec"]["cidrs"] == ["10.96.0.0/16", "fd00:10:96::/112"]

    run_virtual(main)


def test_another_default_range_is_reported_and_kept(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage):
            pass
        async with api_server(env, storage, ranges=SMALL) as api:
            event = await find_event(api, "KubernetesDefaultServiceCIDRInconsistent")
            assert event["source"]["component"] == "kubernetes-service-cidr-controller"
            assert "[10.96.0.0/12]" in event["message"] and "[10.96.0.0/30]" in event["message"]
            assert (await api.json("GET", f"{CIDRS}/kubernetes"))["spec"]["cidrs"] == ["10.96.0.0/12"]

    run_virtual(main)


def test_data_without_these_objects_is_completed(api_server: ServeApi) -> None:
    """Releases before Kubernetes 1.33 stored neither ServiceCIDRs nor IPAddresses."""

    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage) as api:
            address = (await expose(api, "web"))["spec"]["clusterIP"]
        for directory in (b"/registry/servicecidrs/", b"/registry/ipaddresses/"):
            await storage.txn([], [DeleteOp(directory, prefix_end(directory))])
        async with api_server(env, storage) as api:
            await find_event(api, "ClusterIPNotAllocated")
            await api.server.feed.caught_up()
            assert (await api.json("GET", f"{ADDRESSES}/{address}", status=200))["spec"]["parentRef"]["name"] == "web"
            await expose(api, "other")

    run_virtual(main)


def test_a_stored_default_range_without_a_status_becomes_ready(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage) as api:
            await api.json("PATCH", f"{CIDRS}/kubernetes/status", {"status": None}, headers=MERGE, status=200)
        async with api_server(env, storage) as api:
            assert is_condition_true(await api.json("GET", f"{CIDRS}/kubernetes"), "Ready")
            await expose(api, "web")

    run_virtual(main)


def test_a_webhook_that_is_down_does_not_prevent_the_start(api_server: ServeApi) -> None:
    webhook = {
        "name": "ranges.example.com",
        "clientConfig": {"url": "https://127.0.0.1:1/"},
        "rules": [
            {
                "apiGroups": ["networking.k8s.io"],
                "apiVersions": ["*"],
                "operations": ["*"],
                "resources": ["servicecidrs/status"],
            }
        ],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    webhooks = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"

    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage) as api:
            await api.json("PATCH", f"{CIDRS}/kubernetes/status", {"status": None}, headers=MERGE, status=200)
            await api.json("POST", webhooks, {"metadata": {"name": "ranges"}, "webhooks": [webhook]}, status=201)
        async with api_server(env, storage) as api:
            assert (await api.request("GET", "/readyz")).status == 200
            await find_event(api, "KubernetesDefaultServiceCIDRError")
            await api.json("DELETE", f"{webhooks}/ranges", status=200)
            await asyncio.sleep(15)
            assert is_condition_true(await api.json("GET", f"{CIDRS}/kubernetes"), "Ready")

    run_virtual(main)
