"""Tests several apiservers with the same store. Clients must not notice which one they use."""

import asyncio
from contextlib import AsyncExitStack
from ipaddress import ip_network
from typing import Any

import orjson

from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.apiserver.services.allocation import Ranges
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from k8sfromscratch.core.protocols.etcd.types import PutOp
from tests.support.faults.virtual import run_virtual

_KEY = pki.make_key()
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
SERVICES = "/api/v1/namespaces/default/services"


class Pair:
    def __init__(self, servers: list[ApiServer]) -> None:
        self.servers = servers
        self.clients = [Client(DirectTransport(server.handle, LOOPBACK)) for server in servers]

    async def send(
        self, which: int, method: str, path: str, body: Any = None, *, user: UserInfo = LOOPBACK, **query: str
    ) -> tuple[int, Any]:
        content = "application/merge-patch+json" if method == "PATCH" else "application/json"
        raw = b"" if body is None else orjson.dumps(body)
        request = Request(
            method,
            path,
            {name: [value] for name, value in query.items()},
            {"content-type": content},
            raw,
            direct_user=user,
        )
        response = await self.servers[which].handle(request)
        assert isinstance(response, Response) and isinstance(response.body, bytes)
        return response.status, orjson.loads(response.body)


def run(test: Any, *, ranges: Ranges = Ranges()) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with AsyncExitStack() as stack:
            servers = []
            for number in (1, 2):
                server = embedded(storage, env, signing_key=_KEY, address=f"192.0.2.{number}", ranges=ranges)
                await server.start()
                stack.push_async_callback(server.stop)
                servers.append(server)
            await test(Pair(servers))

    run_virtual(main)


def test_reads_return_writes_of_the_other_server() -> None:
    """A consistent read asks the store for its revision, and waits until the cache has this revision."""

    async def test(pair: Pair) -> None:
        for turn in range(20):
            status, created = await pair.send(turn % 2, "POST", CONFIG_MAPS, {"metadata": {"name": f"c{turn}"}})
            assert status == 201
            other = (turn + 1) % 2
            assert (await pair.send(other, "GET", f"{CONFIG_MAPS}/c{turn}"))[1] == created
            status, listed = await pair.send(other, "GET", CONFIG_MAPS)
            assert f"c{turn}" in {item["metadata"]["name"] for item in listed["items"]}
            assert int(listed["metadata"]["resourceVersion"]) >= int(created["metadata"]["resourceVersion"])

    run(test)


def test_only_one_of_two_creations_of_the_same_name_succeeds() -> None:
    async def test(pair: Pair) -> None:
        answers = await asyncio.gather(
            *(
                pair.send(n % 2, "POST", CONFIG_MAPS, {"metadata": {"name": "one"}, "data": {"by": str(n)}})
                for n in range(10)
            )
        )
        assert sorted(status for status, _ in answers) == [201] + [409] * 9
        winner = next(body for status, body in answers if status == 201)
        assert [(await pair.send(which, "GET", f"{CONFIG_MAPS}/one"))[1]["data"] for which in (0, 1)] == [
            winner["data"]
        ] * 2

    run(test)


def test_concurrent_patches_are_all_applied() -> None:
    """Merge patches contain no resourceVersion. The server repeats them until no other write was in between."""

    async def test(pair: Pair) -> None:
        await pair.send(0, "POST", CONFIG_MAPS, {"metadata": {"name": "shared"}})
        answers = await asyncio.gather(
            *(pair.send(n % 2, "PATCH", f"{CONFIG_MAPS}/shared", {"data": {f"k{n}": "v"}}) for n in range(12))
        )
        assert {status for status, _ in answers} <= {200, 409}
        done = {f"k{n}" for n, (status, _) in enumerate(answers) if status == 200}
        assert set((await pair.send(0, "GET", f"{CONFIG_MAPS}/shared"))[1]["data"]) == done and len(done) > 1

        _, old = await pair.send(0, "GET", f"{CONFIG_MAPS}/shared")
        answers = await asyncio.gather(
            *(pair.send(n, "PUT", f"{CONFIG_MAPS}/shared", {**old, "data": {"by": str(n)}}) for n in (0, 1))
        )
        assert sorted(status for status, _ in answers) == [200, 409]

    run(test)


def test_cluster_ips_and_node_ports_are_allocated_once() -> None:
    async def test(pair: Pair) -> None:
        spec = {"type": "NodePort", "ports": [{"port": 80}], "selector": {"a": "b"}}
        answers = await asyncio.gather(
            *(pair.send(n % 2, "POST", SERVICES, {"metadata": {"name": f"s{n}"}, "spec": spec}) for n in range(8))
        )
        assert [status for status, _ in answers] == [201] * 8, answers
        addresses = [body["spec"]["clusterIP"] for _, body in answers]
        ports = [body["spec"]["ports"][0]["nodePort"] for _, body in answers]
        assert len(set(addresses)) == len(set(ports)) == 8

    # The range is hardly larger than the number of Services, so that both servers select the same addresses.
    run(test, ranges=Ranges((ip_network("10.96.0.0/28"),), (30000, 30009)))


def test_changed_permissions_apply_to_all_servers() -> None:
    async def test(pair: Pair) -> None:
        ann = UserInfo("ann", ("system:authenticated",))
        roles = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
        assert (await pair.send(1, "GET", CONFIG_MAPS, user=ann))[0] == 403
        await pair.send(
            0,
            "POST",
            f"{roles}/roles",
            {"metadata": {"name": "r"}, "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]}]},
        )
        subject = {"kind": "User", "apiGroup": "rbac.authorization.k8s.io", "name": "ann"}
        reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "r"}
        await pair.send(
            0, "POST", f"{roles}/rolebindings", {"metadata": {"name": "r"}, "roleRef": reference, "subjects": [subject]}
        )
        await pair.send(1, "GET", CONFIG_MAPS)  # waits until the caches are current
        assert (await pair.send(1, "GET", CONFIG_MAPS, user=ann))[0] == 200
        await pair.send(0, "DELETE", f"{roles}/rolebindings/r")
        await pair.send(1, "GET", CONFIG_MAPS)
        assert (await pair.send(1, "GET", CONFIG_MAPS, user=ann))[0] == 403

    run(test)


def test_the_kubernetes_service_lists_running_servers() -> None:
    async def test(pair: Pair) -> None:
        async def addresses() -> list[str]:
            _, found = await pair.send(1, "GET", "/api/v1/namespaces/default/endpoints/kubernetes")
            return [address["ip"] for subset in found["subsets"] for address in subset["addresses"]]

        assert await addresses() == ["192.0.2.1", "192.0.2.2"]
        await pair.servers[0].stop()
        assert await addresses() == ["192.0.2.2"]
        _, slice_ = await pair.send(1, "GET", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes")
        assert [endpoint["addresses"] for endpoint in slice_["endpoints"]] == [["192.0.2.2"]]

    run(test)


def test_a_killed_server_is_removed_when_its_lease_expires() -> None:
    async def test(pair: Pair) -> None:
        async def addresses() -> list[str]:
            _, found = await pair.send(0, "GET", "/api/v1/namespaces/default/endpoints/kubernetes")
            return [address["ip"] for subset in found["subsets"] for address in subset["addresses"]]

        storage = pair.servers[0].storage
        lease = await storage.lease_grant(15)
        await storage.txn([], [PutOp(b"/registry/masterleases/192.0.2.3", b"{}", lease=lease)])
        await asyncio.sleep(1)
        assert await addresses() == ["192.0.2.1", "192.0.2.2", "192.0.2.3"], "a new apiserver is added immediately"
        await asyncio.sleep(13)
        assert "192.0.2.3" in await addresses()
        await asyncio.sleep(3)
        assert await addresses() == ["192.0.2.1", "192.0.2.2"]

    run(test)


def test_watches_report_changes_through_the_other_server() -> None:
    async def test(pair: Pair) -> None:
        _, listed = await pair.send(1, "GET", CONFIG_MAPS)
        query = {"watch": ["1"], "resourceVersion": [listed["metadata"]["resourceVersion"]]}
        response = await pair.servers[1].handle(Request("GET", CONFIG_MAPS, query, {}, direct_user=LOOPBACK))
        assert isinstance(response, Response) and not isinstance(response.body, bytes)
        await pair.send(0, "POST", CONFIG_MAPS, {"metadata": {"name": "c"}})
        await pair.send(0, "DELETE", f"{CONFIG_MAPS}/c")
        seen: list[tuple[str, str]] = []
        async for chunk in response.body:
            seen += [
                (event["type"], event["object"]["metadata"]["name"]) for event in map(orjson.loads, chunk.splitlines())
            ]
            if len(seen) == 2:
                break
        await response.body.aclose()  # type: ignore[attr-defined]
        assert seen == [("ADDED", "c"), ("DELETED", "c")]

    run(test)
