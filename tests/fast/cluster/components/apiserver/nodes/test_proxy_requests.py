"""Tests the proxy to nodes, pods and Services: targets, permissions, headers and links."""

import asyncio
import gzip
import socket
from typing import Any

import pytest

from k8sfromscratch.api.registry import NODES, SERVICES
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.components.apiserver.nodes import proxy as streaming_proxy
from k8sfromscratch.core.network.service_endpoints import is_proxyable
from tests.fast.cluster.components.apiserver.nodes.backend import ANN, Backend, World, run


def test_the_node_proxy_forwards_requests_to_the_kubelet(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streaming_proxy, "is_proxyable", lambda host: True)

    async def story(w: World) -> None:
        headers = {
            "authorization": "Bearer root",
            "x_own": "kept",
            "impersonate_user": "root",
            "impersonate_group": "system:masters",
        }
        assert await w.send("GET", "/api/v1/nodes/n1/proxy/stats/summary?only_cpu=true&x=%2F", **headers) == (
            200,
            b"answer",
        )
        asked = w.kubelet.seen[0]
        assert (
            asked.raw_path == "/stats/summary?only_cpu=true&x=%2F"
            and asked.headers["x-own"] == "kept"
            and asked.headers["x-forwarded-for"] == "192.0.2.9"
        )
        assert not {"authorization", "impersonate-user"} & set(asked.headers)
        assert (await w.send("GET", "/api/v1/nodes/n1/proxy/metrics", user=ANN))[0] == 403
        assert (await w.send("GET", "/api/v1/nodes/n1/proxy%2Fa/b"))[0] == 400, (
            "admission would see /a/b, the kubelet /b"
        )
        assert (await w.send("GET", "/api/v1/nodes/none/proxy/metrics"))[0] == 404
        assert (await w.send("GET", "/api/v1/nodes/n1/proxy/x", connection="Upgrade", upgrade="websocket"))[0] == 400

    run(story)


@pytest.mark.parametrize(
    ("host", "allowed"),
    [
        ("10.1.2.3", True),
        ("fd00::1", True),
        ("::ffff:10.1.2.3", True),
        ("127.0.0.1", False),
        ("::1", False),
        ("::ffff:127.0.0.1", False),
        ("169.254.169.254", False),
        ("::ffff:169.254.169.254", False),
        ("0.0.0.0", False),
        ("a-name.example.com", False),
    ],
)
def test_the_proxy_rejects_loopback_and_link_local_addresses(host: str, allowed: bool) -> None:
    assert is_proxyable(host) is allowed


def test_the_proxy_does_not_connect_to_the_apiserver_itself() -> None:
    async def story(w: World) -> None:
        await w.pod(podIP="127.0.0.1", podIPs=[{"ip": "127.0.0.1"}])
        status, body = await w.send("GET", f"/api/v1/namespaces/default/pods/web:{w.api_port}/proxy/")
        assert (status, body["message"]) == (400, "address not allowed")

    run(story)


def test_the_proxy_to_nodes_does_not_reach_the_apiservers_own_machine() -> None:
    """CVE-2022-3294: clients could reach the apiserver's own machine through the proxy to nodes.

    A client that can change the status of a node can choose the address and the port of its kubelet.
    """

    async def story(w: World) -> None:
        for address in ({"type": "InternalIP", "address": "127.0.0.1"}, {"type": "Hostname", "address": "localhost"}):
            node = await w.client.get(NODES, "n1")
            await w.client.update(
                NODES, {**node, "status": {**node["status"], "addresses": [address]}}, subresource="status"
            )
            status, body = await w.send("GET", "/api/v1/nodes/n1/proxy/metrics")
            assert (status, body["message"]) == (400, "address not allowed")
        assert w.kubelet.seen == []
        status, body = await w.send("GET", f"/api/v1/nodes/n1:{w.api_port}/proxy/version")
        assert status == 400 and "only the kubelet's port" in body["message"]

    run(story)


def test_the_proxy_connects_to_the_address_that_it_has_checked(monkeypatch: pytest.MonkeyPatch) -> None:
    """CVE-2020-8562: the name server could return another address after the check."""
    monkeypatch.setattr(streaming_proxy, "is_proxyable", lambda host: True)

    async def story(w: World) -> None:
        node = await w.client.get(NODES, "n1")
        addresses = [{"type": "Hostname", "address": "node.example.com"}]
        await w.client.update(
            NODES, {**node, "status": {**node["status"], "addresses": addresses}}, subresource="status"
        )
        asked = []

        async def getaddrinfo(host: str, port: int, **options: Any) -> Any:
            asked.append(host)
            return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", ("127.0.0.1", port))]

        monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", getaddrinfo)
        assert (await w.send("GET", "/api/v1/nodes/n1/proxy/metrics"))[0] == 200
        assert asked.count("node.example.com") == 1

    run(story)


def test_a_closed_port_is_reported_as_unavailable(monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients repeat a request after 503, but not after 500."""
    monkeypatch.setattr(streaming_proxy, "is_proxyable", lambda host: True)

    async def story(w: World) -> None:
        await w.pod(podIP="127.0.0.1", podIPs=[{"ip": "127.0.0.1"}])
        port = w.kubelet_server.port
        await w.kubelet_server.close(grace_s=0)
        for target in (f"namespaces/default/pods/web:{port}", "nodes/n1"):
            status, body = await w.send("GET", f"/api/v1/{target}/proxy/")
            assert (status, body["reason"]) == (503, "ServiceUnavailable")
            assert body["message"].startswith("error trying to reach service: ")

    run(story)


def test_the_proxy_forwards_requests_to_pods_and_services(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streaming_proxy, "is_proxyable", lambda host: True)

    async def story(w: World) -> None:
        backend = Backend()
        listening = await serve(backend.handle, host="127.0.0.1", port=0)
        try:
            await w.pod(podIP="127.0.0.1", podIPs=[{"ip": "127.0.0.1"}])
            status, text = await w.send(
                "POST",
                f"/api/v1/namespaces/default/pods/web:{listening.port}/proxy/a%20b/?q=1",
                body=b"data",
                content_type="text/plain",
            )
            assert (status, text) == (200, b"answer")
            assert (backend.seen[0].method, backend.seen[0].raw_path, backend.seen[0].body) == (
                "POST",
                "/a%20b/?q=1",
                b"data",
            )
            spec = {"ports": [{"name": "http", "port": 80}], "clusterIP": "None"}
            await w.client.create(
                SERVICES,
                {
                    "apiVersion": "v1",
                    "kind": "Service",
                    "metadata": {"name": "s", "namespace": "default"},
                    "spec": spec,
                },
            )
            status, body = await w.send("GET", "/api/v1/namespaces/default/services/s:http/proxy/")
            assert status == 503 and body["message"] == 'no endpoints available for service "s"'
            metadata = {"name": "s-1", "namespace": "default", "labels": {"kubernetes.io/service-name": "s"}}
            target = {"kind": "Pod", "namespace": "default", "name": "web"}
            endpoints = [
                {"addresses": ["127.0.0.1"], "conditions": {"ready": True}, "targetRef": target},
                {"addresses": ["127.9.9.9"], "conditions": {"ready": False}},
            ]
            body = {"addressType": "IPv4", "endpoints": endpoints, "ports": [{"name": "http", "port": listening.port}]}
            # The API accepts no loopback addresses, and the test has no others.
            await w.store(
                b"endpointslices/default/s-1",
                {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, **body},
            )
            for name in ("s:http", "s:80", "s", "http:s:http"):
                assert await w.send("GET", f"/api/v1/namespaces/default/services/{name}/proxy/x") == (200, b"answer")
            assert backend.seen[-1].raw_path == "/x"
            others = (None, target | {"namespace": "other"}, target | {"namespace": ""}, target | {"name": "../gone"})
            for change in (
                {"ports": [{"name": "http"}]},
                {"ports": [{"name": "http", "port": 70000}]},
                {"endpoints": [{"addresses": ["127.0.0.2"], "targetRef": target}]},
                *({"endpoints": [{"addresses": ["127.0.0.1"], "targetRef": other}]} for other in others),
            ):
                unusable = {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", **body, **change}
                await w.store(b"endpointslices/default/s-1", {**unusable, "metadata": metadata})
                status, error = await w.send("GET", "/api/v1/namespaces/default/services/s/proxy/")
                assert (status, error["message"]) == (503, 'no endpoints available for service "s"'), change
        finally:
            await listening.close(grace_s=0)

    run(story)


def test_links_in_pages_lead_through_the_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streaming_proxy, "is_proxyable", lambda host: True)

    async def story(w: World) -> None:
        prefix = "/api/v1/nodes/n1/proxy"
        page = '<p>ä<a href="/logs/">'.encode()
        for content, encoding in ((page, {}), (gzip.compress(page), {"Content-Encoding": "gzip"})):
            w.kubelet.answer = Response(200, content, "text/html; charset=utf-8", encoding)
            expected = f'<p>ä<a href="{prefix}/logs/">'.encode()
            assert await w.send("GET", f"{prefix}/", accept_encoding="gzip") == (200, expected)
        assert w.kubelet.seen[0].headers["x-forwarded-uri"] == f"{prefix}/"
        assert (await w.send("GET", prefix))[0] == 301 and len(w.kubelet.seen) == 2
        assert (await w.send("POST", prefix))[0] == 200 and w.kubelet.seen[2].path == "/"

    run(story)


def test_the_proxy_does_not_change_headers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streaming_proxy, "is_proxyable", lambda host: True)

    async def story(w: World) -> None:
        w.kubelet.answer = Response(200, b"x", "", {"Set-Cookie": "a=1"}, [("Set-Cookie", "b=2")])
        reader, writer = await asyncio.open_connection("127.0.0.1", w.api_port)
        head = (
            "POST /api/v1/nodes/n1/proxy/x HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer root\r\nConnection: close\r\n"
        )
        writer.write(f"{head}Content-Length: 4\r\n\r\ndata".encode())
        lines = (await reader.read()).partition(b"\r\n\r\n")[0].split(b"\r\n")
        writer.close()
        await writer.wait_closed()
        assert [line for line in lines if line.startswith(b"Set-Cookie")] == [b"Set-Cookie: a=1", b"Set-Cookie: b=2"]
        assert not any(line.startswith(b"Content-Type") for line in lines)
        assert sum(line.startswith(b"Date") for line in lines) == 1
        assert "content-type" not in w.kubelet.seen[0].headers and w.kubelet.seen[0].body == b"data"

    run(story)
