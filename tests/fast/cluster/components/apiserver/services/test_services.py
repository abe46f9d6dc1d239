"""Tests the allocation of cluster IPs and node ports to Services."""

import asyncio
import ipaddress

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.services.allocation import Ranges, parse_networks
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi, ServeApi
from tests.support.faults.virtual import run_virtual

SERVICES = "/api/v1/namespaces/default/services"
ADDRESSES = "/apis/networking.k8s.io/v1/ipaddresses"
MERGE = {"content-type": "application/merge-patch+json"}


def service(name="s", **spec):
    return {"metadata": {"name": name}, "spec": {"ports": [{"port": 80}], "selector": {"app": "web"}, **spec}}


def test_a_service_gets_a_cluster_ip_until_it_is_deleted(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await api.json("POST", SERVICES, service(), status=201)
        address = created["spec"]["clusterIP"]
        assert ipaddress.ip_address(address) in ipaddress.ip_network("10.96.0.0/12")
        assert created["spec"]["clusterIPs"] == [address]
        assert (created["spec"]["ipFamilies"], created["spec"]["ipFamilyPolicy"]) == (["IPv4"], "SingleStack")
        held = await api.json("GET", f"{ADDRESSES}/{address}", status=200)
        assert held["spec"]["parentRef"] == {"resource": "services", "namespace": "default", "name": "s"}
        rejected = await api.json("POST", SERVICES, service("t", clusterIP=address), status=422)
        assert "provided IP is already allocated" in rejected["message"]
        await api.json("DELETE", f"{SERVICES}/s", status=200)
        await api.json("GET", f"{ADDRESSES}/{address}", status=404)
        assert (await api.json("POST", SERVICES, service("t", clusterIP=address), status=201))["spec"][
            "clusterIP"
        ] == address

    with_api(main)


@pytest.mark.default_objects
def test_the_kubernetes_service_has_the_first_address_and_no_loopback_endpoint(with_api: RunWithApi) -> None:
    """test_several_apiservers.py tests the other endpoints."""

    async def main(api: Api) -> None:
        assert (await api.json("GET", f"{SERVICES}/kubernetes", status=200))["spec"]["clusterIP"] == "10.96.0.1"
        endpoints = await api.json("GET", "/api/v1/namespaces/default/endpoints/kubernetes", status=200)
        assert not endpoints.get("subsets")
        slice_ = await api.json(
            "GET", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes", status=200
        )
        assert slice_["metadata"]["labels"]["kubernetes.io/service-name"] == "kubernetes"

    with_api(main)


@pytest.mark.parametrize("address", ["192.168.0.1", "10.96.0.1", "10.96.0.0"])
@pytest.mark.default_objects
def test_unavailable_cluster_ips_are_rejected(with_api: RunWithApi, address):
    async def main(api: Api) -> None:
        rejected = await api.json("POST", SERVICES, service(clusterIP=address), status=422)
        assert rejected["details"]["causes"][0]["field"] == "spec.clusterIPs"

    with_api(main)


def test_parallel_requests_get_different_addresses_and_ports(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        made = await asyncio.gather(
            *(api.json("POST", SERVICES, service(f"s{index}", type="NodePort"), status=201) for index in range(100))
        )
        assert len({one["spec"]["clusterIP"] for one in made}) == 100
        ports = {one["spec"]["ports"][0]["nodePort"] for one in made}
        assert len(ports) == 100
        assert all(30000 <= port <= 32767 for port in ports)

    with_api(main)


def test_a_requested_node_port_must_be_free_and_in_the_range(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        named = service("a", type="NodePort", ports=[{"port": 80, "nodePort": 30080}])
        assert (await api.json("POST", SERVICES, named, status=201))["spec"]["ports"][0]["nodePort"] == 30080
        rejected = await api.json("POST", SERVICES, {**named, "metadata": {"name": "b"}}, status=422)
        assert rejected["details"]["causes"][0]["field"] == "spec.ports[0].nodePort"
        assert "provided port is already allocated" in rejected["message"]
        outside = service("c", type="NodePort", ports=[{"port": 80, "nodePort": 80}])
        assert "30000-32767" in (await api.json("POST", SERVICES, outside, status=422))["message"]

    with_api(main)


def test_tcp_and_udp_with_the_same_port_share_a_node_port(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        ports = [{"name": "t", "port": 53, "protocol": "TCP"}, {"name": "u", "port": 53, "protocol": "UDP"}]
        created = await api.json("POST", SERVICES, service(type="NodePort", ports=ports), status=201)
        assert len({port["nodePort"] for port in created["spec"]["ports"]}) == 1

    with_api(main)


def test_updates_without_addresses_and_ports_keep_them(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await api.json("POST", SERVICES, service(type="NodePort"), status=201)
        updated = await api.json(
            "PUT", f"{SERVICES}/s", service(type="NodePort", selector={"app": "other"}), status=200
        )
        assert updated["spec"]["clusterIP"] == created["spec"]["clusterIP"]
        assert updated["spec"]["ports"][0]["nodePort"] == created["spec"]["ports"][0]["nodePort"]

    with_api(main)


def test_a_changed_type_allocates_or_releases_node_ports(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", SERVICES, service(), status=201)
        with_port = await api.json("PATCH", f"{SERVICES}/s", {"spec": {"type": "NodePort"}}, headers=MERGE, status=200)
        port = with_port["spec"]["ports"][0]["nodePort"]
        without = await api.json("PATCH", f"{SERVICES}/s", {"spec": {"type": "ClusterIP"}}, headers=MERGE, status=200)
        assert "nodePort" not in without["spec"]["ports"][0]
        again = service("t", type="NodePort", ports=[{"port": 1, "nodePort": port}])
        await api.json("POST", SERVICES, again, status=201)

    with_api(main)


def test_headless_and_external_name_services_get_no_addresses(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        before = len((await api.json("GET", ADDRESSES))["items"])
        headless = await api.json("POST", SERVICES, service("h", clusterIP="None"), status=201)
        assert (headless["spec"]["clusterIP"], headless["spec"]["clusterIPs"]) == ("None", ["None"])
        external = await api.json(
            "POST",
            SERVICES,
            {"metadata": {"name": "e"}, "spec": {"type": "ExternalName", "externalName": "a.example"}},
            status=201,
        )
        assert "clusterIP" not in external["spec"]
        assert len((await api.json("GET", ADDRESSES))["items"]) == before

    with_api(main)


def test_a_dry_run_allocates_nothing(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        before = len((await api.json("GET", ADDRESSES))["items"])
        assert (await api.json("POST", SERVICES, service(), status=201, dryRun="All"))["spec"]["clusterIP"]
        assert len((await api.json("GET", ADDRESSES))["items"]) == before

    with_api(main)


@pytest.mark.parametrize(
    ("asked", "field"),
    [
        ({"ipFamilyPolicy": "RequireDualStack"}, "spec.ipFamilyPolicy"),
        ({"ipFamilies": ["IPv4", "IPv6"]}, "spec.ipFamilyPolicy"),
        ({"ipFamilies": ["IPv4", "IPv6"], "ipFamilyPolicy": "SingleStack"}, "spec.ipFamilyPolicy"),
        ({"ipFamilies": ["IPv4", "IPv6"], "ipFamilyPolicy": "PreferDualStack"}, "spec.ipFamilies[1]"),
        ({"ipFamilies": ["IPv6"], "clusterIP": "None"}, "spec.ipFamilies[0]"),
        ({"ipFamilyPolicy": "PreferDualStack"}, None),
        ({"ipFamilyPolicy": "RequireDualStack", "clusterIP": "None", "selector": {}}, None),
    ],
)
def test_missing_address_families_are_rejected(with_api: RunWithApi, asked, field):
    async def main(api: Api) -> None:
        answer = await api.json("POST", SERVICES, service(**asked), status=422 if field else 201)
        assert field is None or [cause["field"] for cause in answer["details"]["causes"]] == [field]

    with_api(main)


def test_a_service_cannot_become_dual_stack(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", SERVICES, service(), status=201)
        rejected = await api.json(
            "PATCH", f"{SERVICES}/s", {"spec": {"ipFamilyPolicy": "RequireDualStack"}}, headers=MERGE, status=422
        )
        assert "this cluster is not configured for dual-stack services" in rejected["message"]

    with_api(main)


DUAL = Ranges((ipaddress.ip_network("10.96.0.0/16"), ipaddress.ip_network("fd00:10:96::/112")))


def families_of(stored):
    """Returns the families of the cluster IPs, which must match `ipFamilies`."""
    spec = stored["spec"]
    found = ["IPv6" if ":" in address else "IPv4" for address in spec["clusterIPs"]]
    assert spec["ipFamilies"] == found and spec["clusterIP"] == spec["clusterIPs"][0]
    return found


@pytest.mark.parametrize(
    ("spec", "families"),
    [
        ({}, ["IPv4"]),
        ({"ipFamilies": ["IPv6"]}, ["IPv6"]),
        ({"clusterIP": "fd00:10:96::77"}, ["IPv6"]),
        ({"ipFamilyPolicy": "PreferDualStack"}, ["IPv4", "IPv6"]),
        ({"ipFamilyPolicy": "RequireDualStack", "ipFamilies": ["IPv6"]}, ["IPv6", "IPv4"]),
        (
            {
                "ipFamilyPolicy": "RequireDualStack",
                "clusterIP": "fd00:10:96::77",
                "clusterIPs": ["fd00:10:96::77", "10.96.0.77"],
            },
            ["IPv6", "IPv4"],
        ),
    ],
)
def test_the_policy_selects_the_families_in_a_dual_stack_cluster(api_server: ServeApi, spec, families):
    async def main(env: Env) -> None:
        async with api_server(env, ranges=DUAL) as api:
            created = await api.json("POST", SERVICES, service(**spec), status=201)
            assert families_of(created) == families
            for address in created["spec"]["clusterIPs"]:
                await api.json("GET", f"{ADDRESSES}/{address}", status=200)

    run_virtual(main)


def test_a_service_becomes_dual_stack_and_single_stack_again(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        async with api_server(env, ranges=DUAL) as api:

            async def change(status: int = 200, **spec):
                return await api.json("PATCH", f"{SERVICES}/s", {"spec": spec}, headers=MERGE, status=status)

            first = (await api.json("POST", SERVICES, service(), status=201))["spec"]["clusterIP"]
            both = await change(ipFamilyPolicy="PreferDualStack")
            assert families_of(both) == ["IPv4", "IPv6"] and both["spec"]["clusterIP"] == first
            second = both["spec"]["clusterIPs"][1]
            for spec, reason in (
                ({"clusterIPs": [first]}, "must be 'SingleStack' to release the secondary cluster IP"),
                ({"ipFamilies": ["IPv4"]}, "must be 'SingleStack' to release the secondary IP family"),
                ({"ipFamilies": ["IPv6", "IPv4"]}, "may not change once set"),
                ({"clusterIPs": [first, "fd00:10:96::99"]}, "may not change once set"),
            ):
                assert reason in (await change(422, **spec))["message"]
            assert families_of(await change(ipFamilyPolicy="SingleStack")) == ["IPv4"]
            await api.json("GET", f"{ADDRESSES}/{second}", status=404)

    run_virtual(main)


def test_services_keep_their_families_when_the_cluster_becomes_dual_stack(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage, ranges=Ranges(DUAL.networks[:1])) as api:
            await api.json("POST", SERVICES, service(ipFamilyPolicy="PreferDualStack"), status=201)
        async with api_server(env, storage, ranges=DUAL) as api:
            changed = {"spec": {"sessionAffinity": "ClientIP"}}
            kept = await api.json("PATCH", f"{SERVICES}/s", changed, headers=MERGE, status=200)
            assert families_of(kept) == ["IPv4"]
            required = {"spec": {"ipFamilyPolicy": "RequireDualStack"}}
            both = await api.json("PATCH", f"{SERVICES}/s", required, headers=MERGE, status=200)
            assert families_of(both) == ["IPv4", "IPv6"]

    run_virtual(main)


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"clusterIPs": ["10.96.0.7"]}, "must be empty when `clusterIP` is not specified"),
        (
            {"clusterIP": "10.96.0.7", "clusterIPs": ["10.96.0.7", "10.96.0.8"]},
            "no more than one IP for each IP family",
        ),
        ({"clusterIP": "None", "clusterIPs": ["None", "10.96.0.7"]}, "'None' must be the first and only value"),
        ({"clusterIP": "10.96.0.7", "ipFamilies": ["IPv6"]}, "expected an IPv6 value as indicated by `ipFamilies[0]`"),
        ({"clusterIP": "fd00:10:96::7"}, "IPv6 is not configured on this cluster"),
        ({"ipFamilies": ["IPv4", "IPv4"]}, 'spec.ipFamilies[1]: Duplicate value: "IPv4"'),
        (
            {"type": "ExternalName", "externalName": "a.example", "ipFamilies": ["IPv4"]},
            "spec.ipFamilies: Forbidden: may not be set for ExternalName services",
        ),
    ],
)
def test_contradicting_cluster_ips_and_families_are_rejected(with_api: RunWithApi, spec, message) -> None:
    async def main(api: Api) -> None:
        rejected = await api.json("POST", SERVICES, service(**spec), status=422)
        assert message in rejected["message"]

    with_api(main)


def test_an_address_in_another_spelling_is_the_same_address(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        async with api_server(env, ranges=DUAL) as api:
            first = await api.json("POST", SERVICES, service(clusterIP="FD00:10:96:0::7"), status=201)
            assert first["spec"]["clusterIP"] == "FD00:10:96:0::7"
            await api.json("GET", f"{ADDRESSES}/fd00:10:96::7", status=200)
            second = await api.json("POST", SERVICES, service("t", clusterIP="fd00:10:96::7"), status=422)
            assert "provided IP is already allocated" in second["message"]

    run_virtual(main)


def test_a_headless_service_can_change_its_families(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        async with api_server(env, ranges=DUAL) as api:
            await api.json("POST", SERVICES, service(clusterIP="None", ipFamilyPolicy="PreferDualStack"), status=201)
            for families in (["IPv6", "IPv4"], ["IPv4", "IPv6"]):
                change = {"spec": {"ipFamilies": families}}
                changed = await api.json("PATCH", f"{SERVICES}/s", change, headers=MERGE, status=200)
                assert changed["spec"]["ipFamilies"] == families
            change = {"spec": {"ipFamilies": ["IPv6", "IPv4"]}}
            await api.json("PATCH", f"{SERVICES}/s", change, headers=MERGE, status=200)
            default = await api.json("PUT", f"{SERVICES}/s", service(clusterIP="None"), status=200)
            assert default["spec"]["ipFamilies"] == ["IPv4", "IPv6"]

    run_virtual(main)


def test_services_can_change_after_the_cluster_has_lost_their_range(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage, ranges=DUAL) as api:
            before = await api.json("POST", SERVICES, service(ipFamilyPolicy="PreferDualStack"), status=201)
        async with api_server(env, storage, ranges=Ranges((ipaddress.ip_network("10.97.0.0/16"),))) as api:
            changed = {"spec": {"sessionAffinity": "ClientIP"}}
            kept = await api.json("PATCH", f"{SERVICES}/s", changed, headers=MERGE, status=200)
            assert kept["spec"]["clusterIPs"] == before["spec"]["clusterIPs"]

    run_virtual(main)


def test_wrong_ranges_name_the_flag() -> None:
    assert parse_networks(["10.96.0.1/16"]) == (ipaddress.ip_network("10.96.0.0/16"),)
    for ranges in (["x"], ["10.96.0.0"], ["10.96.0.0/16", "10.97.0.0/16"], []):
        with pytest.raises(ValueError, match=r"^--service-cluster-ip-range: "):
            parse_networks(ranges)
