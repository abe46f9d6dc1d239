"""The Ingress controller with a real apiserver and a real nginx."""

import asyncio
import http.client
import http.server
import socket
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import (
    CUSTOM_RESOURCE_DEFINITIONS,
    ENDPOINT_SLICES,
    EVENTS,
    INGRESS_CLASSES,
    INGRESSES,
    NODES,
    SECRETS,
    SERVICES,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.ingress.config import IngressFlags
from k8sfromscratch.components.ingress.controller import IngressController
from k8sfromscratch.components.ingress.decisions.gateways.definitions import build_definitions
from k8sfromscratch.components.ingress.decisions.gateways.services import name_service, read_ports
from k8sfromscratch.components.ingress.decisions.ingresses.nginx_config import NginxSettings
from k8sfromscratch.components.ingress.gateway_api import HTTP_ROUTES, GatewayApi
from k8sfromscratch.components.ingress.nginx import Nginx
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.core.network.ingress.references import GATEWAY_CLASSES, GATEWAYS
from tests.support.cluster.ingress.permissions import connect_controller
from tests.support.programs.ports import free_port

ADDRESS = "192.0.2.200"


class Application(http.server.BaseHTTPRequestHandler):
    """Answers with its port, and keeps connections open."""

    protocol_version = "HTTP/1.1"
    wbufsize = -1  # one packet for headers and body; the kernel would delay a second one by 40 ms

    def do_GET(self) -> None:
        body = str(self.server.server_port).encode()  # type: ignore[attr-defined]
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments: object) -> None:
        """Does not log."""


class Cluster:
    """An apiserver and the port of nginx."""

    def __init__(self, client: Client, port: int, registry: CollectorRegistry) -> None:
        self.client, self.port, self.registry = client, port, registry

    @property
    def reloads(self) -> float | None:
        return self.registry.get_sample_value("nginx_ingress_controller_success_total")

    async def create_service(self, name: str, port: int, **spec: Any) -> None:
        made = {"metadata": {"name": name}, "spec": {"ports": [{"port": 80}], **spec}}
        await self.client.create(SERVICES, made, namespace="default")
        found = {
            "metadata": {"name": f"{name}-1", "labels": {"kubernetes.io/service-name": name}},
            "addressType": "IPv4",
            "ports": [{"name": "", "port": port, "protocol": "TCP"}],
            "endpoints": [{"addresses": [own_address()], "conditions": {"ready": True}}],
        }
        await self.client.create(ENDPOINT_SLICES, found, namespace="default")

    async def create_ingress(self, name: str, path: str = "/", host: str = "", **annotations: str) -> None:
        """Creates an Ingress for the host `<host or name>.example` with the Service `web`."""
        backend = {"service": {"name": "web", "port": {"number": 80}}}
        rule = {"http": {"paths": [{"path": path, "pathType": "ImplementationSpecific", "backend": backend}]}}
        named = {f"nginx.ingress.kubernetes.io/{key.replace('_', '-')}": value for key, value in annotations.items()}
        spec = {"rules": [{"host": f"{host or name}.example", **rule}]}
        await self.client.create(
            INGRESSES, {"metadata": {"name": name, "annotations": named}, "spec": spec}, namespace="default"
        )

    async def get(self, host: str, connection: http.client.HTTPConnection | None = None) -> tuple[int, str]:
        def ask() -> tuple[int, str]:
            used = connection or http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
            used.request("GET", "/", headers={"Host": host})
            answer = used.getresponse()
            body = answer.read().decode()
            if connection is None:
                used.close()
            return answer.status, body

        return await asyncio.to_thread(ask)

    async def events(self, name: str) -> dict[str, str]:
        """Returns the messages of an Ingress's events by their reasons. Events can have the same reason."""
        messages: dict[str, str] = {}
        for event in (await self.client.list(EVENTS, "default"))["items"]:
            if event["involvedObject"]["name"] == name:
                messages[event["reason"]] = f"{messages.get(event['reason'], '')}{event['message']}\n"
        return messages

    async def addresses(self, name: str) -> list[dict[str, str]]:
        status = (await self.client.get(INGRESSES, name, "default"))["status"]
        return status["loadBalancer"].get("ingress") or []


def own_address() -> str:
    """Returns the address of this host's uplink, because the apiserver rejects endpoints with loopback addresses."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.connect(("192.0.2.1", 9))  # sends nothing
        return probe.getsockname()[0]


async def until(check: Callable[[], Awaitable[Any]]) -> None:
    async with asyncio.timeout(120):
        while not await check():
            await asyncio.sleep(0.02)


@pytest.fixture
def applications() -> Any:
    """Yields the ports of two applications."""
    servers = [http.server.ThreadingHTTPServer(("", 0), Application) for _ in range(2)]
    for server in servers:
        threading.Thread(target=server.serve_forever, daemon=True).start()
    yield [server.server_port for server in servers]
    for server in servers:
        server.shutdown()
        server.server_close()


@pytest.fixture
def play(needs: Callable[..., None], tmp_path: Path, applications: list[int]) -> Any:
    """Returns a function that runs a story with a cluster. Its Service `web` has the first application."""
    needs("nginx", "openssl")

    @asynccontextmanager
    async def running(replicas: int) -> AsyncIterator[Cluster]:
        env, registry = Env(), CollectorRegistry()
        server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
        await server.start()
        client = Client(DirectTransport(server.handle, LOOPBACK))
        default = {"ingressclass.kubernetes.io/is-default-class": "true"}
        own = {"metadata": {"name": "nginx", "annotations": default}, "spec": {"controller": "k8s.io/ingress-nginx"}}
        await client.create(INGRESS_CLASSES, own)
        flags = IngressFlags(publish_service="default/front")
        settings = [NginxSettings(free_port(), free_port(), workers="1") for _ in range(replicas)]
        nginxes = [Nginx("nginx", tmp_path / str(index), found) for index, found in enumerate(settings)]
        registries = [registry, *(CollectorRegistry() for _ in range(replicas - 1))]
        limited = await connect_controller(server)
        controllers = [
            IngressController(limited, env, flags, nginx, own) for nginx, own in zip(nginxes, registries, strict=True)
        ]
        cluster = Cluster(client, settings[-1].http_port, registry)
        await cluster.create_service("web", applications[0])
        await cluster.create_service("front", 1, type="LoadBalancer")
        assigned = {"status": {"loadBalancer": {"ingress": [{"ip": ADDRESS, "ipMode": "VIP"}]}}}
        await client.patch(SERVICES, "front", assigned, "default", subresource="status")
        tasks = [asyncio.create_task(controller.run()) for controller in controllers]
        try:
            yield cluster
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            for nginx in nginxes:
                await nginx.stop()
            await server.stop()

    def run(story: Callable[[Cluster], Awaitable[None]], replicas: int = 1) -> None:
        async def main() -> None:
            async with running(replicas) as cluster:
                await story(cluster)

        asyncio.run(main())

    return run


def test_a_rejected_ingress_does_not_affect_others(play: Any, applications: list[int]) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.create_ingress("good")
        await until(lambda: cluster.addresses("good"))
        assert await cluster.addresses("good") == [{"ip": ADDRESS}]
        assert await cluster.get("good.example") == (200, str(applications[0]))
        await cluster.create_ingress("bad", "/(", use_regex="true")
        await cluster.create_ingress("unsafe", proxy_body_size="1m; return 200")
        await cluster.create_ingress("later")
        await until(lambda: cluster.addresses("later"))
        await until(lambda: serves(cluster, "later"))
        assert [await serves(cluster, host) for host in ("good", "bad", "unsafe")] == [True, False, False]
        for name, reason in (("bad", "missing closing parenthesis"), ("unsafe", "must be a size")):
            await until(lambda name=name: cluster.events(name))
            assert reason in (await cluster.events(name))["Rejected"]
            assert await cluster.addresses(name) == []
        await until(lambda: cluster.events("good"))
        assert {*await cluster.events("good")} == {"Sync"}

    async def serves(cluster: Cluster, name: str) -> bool:
        return (await cluster.get(f"{name}.example"))[0] == 200

    play(story)


def test_a_rejected_canary_does_not_affect_its_main_ingress(play: Any, applications: list[int]) -> None:
    async def story(cluster: Cluster) -> None:
        broken = {"canary": "true", "canary_by_header": "x", "canary_by_header_pattern": "("}
        await cluster.create_ingress("canary", host="main", **broken)
        await cluster.create_ingress("main")
        await until(lambda: cluster.addresses("main"))
        assert await cluster.get("main.example") == (200, str(applications[0]))

    play(story)


def test_external_names(play: Any, applications: list[int]) -> None:
    """Only addresses outside of the cluster are used. nginx gets them without a reload."""

    async def story(cluster: Cluster) -> None:
        async def create_service(name: str, external: str) -> None:
            spec = {"type": "ExternalName", "externalName": external, "ports": [{"port": applications[1]}]}
            await cluster.client.create(SERVICES, {"metadata": {"name": name}, "spec": spec}, namespace="default")

        async def is_answered(status: int, host: str) -> bool:
            return (await cluster.get(host))[0] == status

        for name in ("far", "near", "gone"):
            backend = {"service": {"name": name, "port": {"number": applications[1]}}}
            rule = {
                "host": f"{name}.example",
                "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]},
            }
            made = {"metadata": {"name": name}, "spec": {"rules": [rule]}}
            await cluster.client.create(INGRESSES, made, namespace="default")
        await until(lambda: cluster.addresses("gone"))
        assert (await cluster.get("far.example"))[0] == 503
        reloads = cluster.reloads
        await create_service("far", own_address())
        await create_service("near", "127.0.0.1")
        await create_service("gone", "missing.invalid")
        await until(lambda: is_answered(200, "far.example"))
        assert await cluster.get("far.example") == (200, str(applications[1]))
        assert cluster.reloads == reloads

        async def is_reported() -> bool:
            return "127.0.0.1, which is not outside" in (await cluster.events("near")).get("ServiceNotFound", "")

        await until(is_reported)
        assert (await cluster.get("near.example"))[0] == 503
        # The address now belongs to a node.
        address = {"type": "InternalIP", "address": own_address()}
        await cluster.client.create(NODES, {"metadata": {"name": "a"}, "status": {"addresses": [address]}})
        await cluster.create_ingress("later")
        await until(lambda: is_answered(503, "far.example"))

    play(story)


def test_only_one_replica_writes_events(play: Any) -> None:
    async def story(cluster: Cluster) -> None:
        for name in ("first", "second"):
            await cluster.create_ingress(name)
            await until(lambda name=name: cluster.addresses(name))
            await until(lambda name=name: serves(cluster, name))  # the port is that of the last replica
            await until(lambda name=name: cluster.events(name))
        events = (await cluster.client.list(EVENTS, "default"))["items"]
        found = [(event["involvedObject"]["name"], event.get("count", 1)) for event in events]
        assert sorted(found) == [("first", 1), ("second", 1)]

    async def serves(cluster: Cluster, name: str) -> bool:
        try:
            return (await cluster.get(f"{name}.example"))[0] == 200
        except ConnectionRefusedError:  # this replica starts later than the other one
            return False

    play(story, replicas=2)


def test_a_gateway_is_served_when_its_definitions_appear(play: Any, applications: list[int]) -> None:
    async def story(cluster: Cluster) -> None:
        client = cluster.client
        await cluster.create_ingress("first")
        await until(lambda: cluster.addresses("first"))
        for definition in build_definitions():
            await client.create(CUSTOM_RESOURCE_DEFINITIONS, definition)
        await until(lambda: exists(client, GATEWAY_CLASSES, "nginx"))
        listener = {"name": "http", "port": 80, "protocol": "HTTP"}
        front = {"gatewayClassName": "nginx", "listeners": [listener]}
        # This Gateway cannot have its Service, which does not affect the other one.
        await cluster.create_service(name_service("default/taken"), 1)
        await create(client, GATEWAYS, "taken", front)
        await create(client, GATEWAYS, "web", front)
        backend = {"name": "web", "port": 80}
        await create(
            client, HTTP_ROUTES, "web", {"parentRefs": [{"name": "web"}], "rules": [{"backendRefs": [backend]}]}
        )
        name = name_service("default/web")
        await until(lambda: exists(client, SERVICES, name, "default"))
        assigned = {"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.201"}]}}}
        await client.patch(SERVICES, name, assigned, "default", subresource="status")
        await until(lambda: is_programmed(client))
        port = read_ports(await client.get(SERVICES, name, "default"))[80]
        assert await Cluster(client, port, cluster.registry).get("any.example") == (200, str(applications[0]))
        reloads = cluster.reloads
        await client.patch(HTTP_ROUTES, "web", {"spec": {"hostnames": ["other.example"]}}, "default")
        await until(lambda: has_status(Cluster(client, port, cluster.registry), 404))
        assert cluster.reloads == reloads  # nginx needs none for a change of routes
        await check_start(client)
        await client.delete(GATEWAYS, "web", "default")
        await until(lambda: is_missing(client, SERVICES, name, "default"))
        await until(lambda: has_no_parents(client))  # the controller writes the status after the Services

    async def has_no_parents(client: Client) -> bool:
        return not (await client.get(HTTP_ROUTES, "web", "default"))["status"]["parents"]

    async def check_start(client: Client) -> None:
        """A new pod knows all Gateways before it becomes ready."""
        api = GatewayApi(client, Env(), lambda: None)
        running = asyncio.create_task(api.run())
        await api.wait_synced()
        assert {item["metadata"]["name"] for item in api.list(GATEWAYS)} == {"web", "taken"}
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)

    async def create(client: Client, resource: Resource, name: str, spec: dict[str, Any]) -> None:
        kind = {"apiVersion": resource.api_version, "kind": resource.kind}
        await client.create(resource, {**kind, "metadata": {"name": name}, "spec": spec}, namespace="default")

    async def exists(client: Client, *key: Any) -> bool:
        try:
            return bool(await client.get(*key))
        except NotFound:
            return False

    async def is_missing(client: Client, *key: Any) -> bool:
        return not await exists(client, *key)

    async def is_programmed(client: Client) -> bool:
        found = await client.get(GATEWAYS, "web", "default")
        addresses = [item["value"] for item in found["status"].get("addresses") or ()]
        return is_condition_true(found, "Programmed") and addresses == ["192.0.2.201"]

    async def has_status(cluster: Cluster, status: int) -> bool:
        return (await cluster.get("any.example"))[0] == status

    play(story)


def test_new_endpoints_interrupt_no_connection(play: Any, applications: list[int]) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.create_ingress("web")
        await until(lambda: cluster.addresses("web"))
        reloads = cluster.reloads
        connection = http.client.HTTPConnection("127.0.0.1", cluster.port, timeout=60)
        assert await cluster.get("web.example", connection) == (200, str(applications[0]))
        used = connection.sock
        ports = [{"name": "", "port": applications[1], "protocol": "TCP"}]
        await cluster.client.patch(ENDPOINT_SLICES, "web-1", {"ports": ports}, "default")

        async def answers(status: int, body: str) -> bool:
            answer = await cluster.get("web.example", connection)
            return answer[0] == status and body in answer[1]

        await until(lambda: answers(200, str(applications[1])))
        assert connection.sock is used
        await cluster.client.patch(ENDPOINT_SLICES, "web-1", {"endpoints": []}, "default")
        await until(lambda: answers(503, "503"))
        assert cluster.reloads == reloads
        connection.close()

    play(story)


def test_a_broken_certificate_is_reported(play: Any) -> None:
    async def story(cluster: Cluster) -> None:
        secret = {"metadata": {"name": "tls"}, "type": "kubernetes.io/tls", "data": {"tls.crt": "eA==", "tls.key": ""}}
        await cluster.client.create(SECRETS, secret, namespace="default")
        await cluster.create_ingress("web")
        await cluster.client.patch(INGRESSES, "web", {"spec": {"tls": [{"secretName": "tls"}]}}, "default")
        await until(lambda: reported(cluster))
        await until(lambda: redirects(cluster))

    async def redirects(cluster: Cluster) -> bool:
        return (await cluster.get("web.example"))[0] == 308

    async def reported(cluster: Cluster) -> bool:
        return "default certificate" in (await cluster.events("web")).get("CertificateNotFound", "")

    play(story)


def test_an_ingress_follows_the_secret_with_its_users(play: Any) -> None:
    async def story(cluster: Cluster) -> None:
        async def has_status(status: int) -> bool:
            return (await cluster.get("web.example"))[0] == status

        secret = {"metadata": {"name": "users"}, "stringData": {"auth": "ann:{PLAIN}secret"}}
        await cluster.client.create(SECRETS, secret, namespace="default")
        await cluster.create_ingress("web", auth_type="basic", auth_secret="users")
        await until(lambda: cluster.addresses("web"))
        await until(lambda: has_status(401))
        await cluster.client.delete(SECRETS, "users", "default")

        async def is_reported() -> bool:
            return "does not exist" in (await cluster.events("web")).get("Rejected", "")

        await until(is_reported)

    play(story)
