"""Tests APIServices, and requests that the apiserver forwards to an extension apiserver over TLS."""

import base64
import random
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import orjson
import pytest

from k8sfromscratch.api.errors import ServiceUnavailable
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.components.apiserver.aggregation.proxy import Aggregation, identity_headers
from k8sfromscratch.components.apiserver.aggregation.service_resolver import ServiceResolver
from k8sfromscratch.components.apiserver.requests import open_requests
from k8sfromscratch.components.apiserver.requests.front_proxy import FrontProxy
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.cluster.apiserver.aggregation import (
    NODES,
    REMOTE,
    SERVICES,
    Setting,
    setting,
    test_upgraded_connections_are_forwarded,
)
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi
from tests.support.fakes.extension_server import api_service
from tests.support.fakes.tls_server import tls_server

__all__ = ["setting", "test_upgraded_connections_are_forwarded"]


@pytest.mark.default_objects
def test_each_local_group_version_has_an_api_service(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        listed = (await api.json("GET", SERVICES, status=200))["items"]
        names = {item["metadata"]["name"] for item in listed}
        assert {
            "v1.",
            "v1.apps",
            "v2.autoscaling",
            "v1.rbac.authorization.k8s.io",
        } <= names and "v1.apiregistration.k8s.io" not in names
        apps = next(item for item in listed if item["metadata"]["name"] == "v1.apps")
        assert apps["metadata"]["labels"] == {"kube-aggregator.kubernetes.io/automanaged": "onstart"}
        assert apps["spec"] == {"group": "apps", "version": "v1", "groupPriorityMinimum": 17800, "versionPriority": 15}
        [condition] = apps["status"]["conditions"]
        assert (condition["type"], condition["status"], condition["reason"]) == ("Available", "True", "Local")

    with_api(test)


def test_forwarded_requests_contain_the_user(setting: Any) -> None:
    async def test(s: Setting) -> None:
        await s.service()
        await s.register()
        condition = await s.condition("Passed")
        assert (condition["status"], condition["message"]) == ("True", "all checks passed")
        s.metrics.requests.clear()
        ann = UserInfo("ann", ("devs", "system:masters"), "7", {"Scopes/x": ("a", "b")})
        lying = {
            "x-remote-user": "root",
            "x-remote-group": "system:masters",
            "x-remote-extra-a": "b",
            "authorization": "Bearer secret",
            "accept": "a/b",
        }
        answer = await s.api.request("GET", NODES, user=ann, headers=lying, limit="5")
        assert answer.status == 200 and orjson.loads(await _whole(answer))["items"][0]["metadata"]["name"] == "n1"
        [asked] = s.requests_of("ann")
        assert (
            asked.headers["x-remote-user"] == "ann"
            and asked.headers["x-remote-uid"] == "7"
            and asked.headers["accept"] == "a/b"
        )
        assert asked.headers["host"] == f"metrics.default.svc:{s.server.port}"
        assert "authorization" not in asked.headers and "x-remote-extra-a" not in asked.headers
        missing = await s.api.request("GET", f"{NODES}/x/y")
        assert (missing.status, await _whole(missing)) == (404, b"no such path")

    setting(test)


def test_a_redirect_is_not_passed_to_the_client(setting: Any) -> None:
    """CVE-2022-3172: clients would follow a redirect with their credentials for this apiserver."""

    async def test(s: Setting) -> None:
        await s.service()
        await s.register()
        await s.condition("Passed")
        answer = await s.api.request("GET", "/apis/metrics.k8s.io/v1beta1/redirected")
        assert (answer.status, answer.body) == (
            502,
            b"the backend attempted to redirect this request, which is not permitted",
        )
        assert {"location", "set-cookie"}.isdisjoint(name.lower() for name in answer.headers)

    setting(test)


def test_each_group_has_its_own_header_and_names_cannot_contain_line_breaks() -> None:
    headers = identity_headers(UserInfo("ann", ("a", "b,c"), "", {"Scopes/x": ("1", "2")}))
    assert headers == [
        ("X-Remote-User", "ann"),
        ("X-Remote-Group", "a"),
        ("X-Remote-Group", "b,c"),
        ("X-Remote-Extra-scopes%2Fx", "1"),
        ("X-Remote-Extra-scopes%2Fx", "2"),
    ]
    with pytest.raises(ServiceUnavailable):
        identity_headers(UserInfo("ann\r\nX-Remote-Group: system:masters"))


def test_events_of_a_watch_are_forwarded_immediately(setting: Any) -> None:
    async def test(s: Setting) -> None:
        await s.service()
        await s.register()
        await s.condition("Passed")
        async with s.api.watch(NODES) as events:
            for name in ("one", "two"):
                s.metrics.lines.put_nowait(
                    orjson.dumps({"type": "ADDED", "object": {"metadata": {"name": name}}}) + b"\n"
                )
                assert (await events.next())["object"]["metadata"]["name"] == name

    setting(test)


def test_a_forwarded_watch_ends_when_its_user_loses_the_right(setting: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(open_requests, "TICK_S", 0.01)
    monkeypatch.setattr(open_requests, "CHECK_S", 0.01)

    async def test(s: Setting) -> None:
        rbac = "/apis/rbac.authorization.k8s.io/v1"
        named = {"metadata": {"name": "all"}}
        role = named | {"rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["watch"]}]}
        subjects = [{"kind": "User", "name": "system:anonymous"}]
        binding = named | {"roleRef": {"kind": "ClusterRole", "name": "all"}, "subjects": subjects}
        await s.api.json("POST", f"{rbac}/clusterroles", role, status=201)
        await s.api.json("POST", f"{rbac}/clusterrolebindings", binding, status=201)
        await s.service()
        await s.register()
        await s.condition("Passed")
        watch = await s.api.server.handle(Request("GET", NODES, {"watch": ["1"]}))
        assert isinstance(watch, Response) and not isinstance(watch.body, bytes)
        s.metrics.lines.put_nowait(b"{}\n")
        assert await anext(watch.body) == b"{}\n"
        await s.api.json("DELETE", f"{rbac}/clusterrolebindings/all", status=200)
        assert [chunk async for chunk in watch.body] == []

    setting(test)


def test_discovery_and_openapi_include_extension_apiservers(setting: Any) -> None:
    async def test(s: Setting) -> None:
        await s.service()
        await s.register()
        await s.condition("Passed")
        groups = {group["name"]: group for group in (await s.api.json("GET", "/apis"))["groups"]}
        assert groups["metrics.k8s.io"]["preferredVersion"] == {
            "groupVersion": "metrics.k8s.io/v1beta1",
            "version": "v1beta1",
        }
        assert (await s.api.json("GET", "/apis/metrics.k8s.io"))["kind"] == "APIGroup"
        assert (
            orjson.loads(await _whole(await s.api.request("GET", "/apis/metrics.k8s.io/v1beta1")))["kind"]
            == "APIResourceList"
        )
        aggregated = await _aggregated(s)
        assert aggregated["versions"][0]["freshness"] == "Current"
        pods = next(resource for resource in aggregated["versions"][0]["resources"] if resource["resource"] == "pods")
        assert pods["scope"] == "Namespaced" and pods["responseKind"]["kind"] == "PodMetrics"
        assert [sub["subresource"] for sub in pods["subresources"]] == ["history"]
        paths = (await s.api.json("GET", "/openapi/v3"))["paths"]
        assert (
            paths["apis/metrics.k8s.io/v1beta1"]["serverRelativeURL"]
            == "/openapi/v3/apis/metrics.k8s.io/v1beta1?hash=ABC1"
        )
        document = await _whole(await s.api.request("GET", "/openapi/v3/apis/metrics.k8s.io/v1beta1"))
        assert orjson.loads(document)["info"]["title"] == "metrics"

        s.metrics.status = 500
        await s.api.json(
            "PATCH",
            REMOTE,
            {"spec": {"versionPriority": 99}},
            headers={"content-type": "application/merge-patch+json"},
            status=200,
        )
        condition = await s.condition("FailedDiscoveryCheck")
        assert condition["status"] == "False" and "500" in condition["message"]
        metrics = (await s.api.request("GET", "/metrics")).body.decode()
        name = 'name="v1beta1.metrics.k8s.io"'
        assert f"aggregator_unavailable_apiservice{{{name}}} 1.0" in metrics
        assert f'aggregator_unavailable_apiservice_total{{{name},reason="FailedDiscoveryCheck"}} 1.0' in metrics
        stale = (await _aggregated(s))["versions"][0]
        assert stale["freshness"] == "Stale" and stale["resources"]
        assert (await s.api.json("GET", NODES, status=503))["message"] == "service unavailable"
        await s.api.json("DELETE", REMOTE, status=200)
        await s.api.server.feed.caught_up()
        assert "metrics.k8s.io" not in {group["name"] for group in (await s.api.json("GET", "/apis"))["groups"]}
        await s.api.json("GET", NODES, status=404)

    setting(test)


def test_the_condition_explains_what_is_missing(setting: Any) -> None:
    async def test(s: Setting) -> None:
        await s.register()
        assert (await s.condition("ServiceNotFound"))["message"] == 'service/metrics in "default" is not present'
        await s.service(ports=[{"port": s.server.port + 1 if s.server.port < 65535 else 1}])
        await s.condition("ServicePortError")
        await s.api.json("DELETE", "/api/v1/namespaces/default/services/metrics", status=200)
        await s.service(ports=[{"name": "https", "port": s.server.port}])
        await s.condition("EndpointsNotFound")
        ready = {"addresses": ["10.0.0.1"], "conditions": {"ready": False}}
        one = {
            "metadata": {"name": "metrics-1", "labels": {"kubernetes.io/service-name": "metrics"}},
            "addressType": "IPv4",
            "endpoints": [ready],
            "ports": [{"name": "https", "port": 443, "protocol": "TCP"}],
        }
        await s.api.json("POST", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", one, status=201)
        condition = await s.condition("MissingEndpoints")
        assert (
            condition["message"]
            == 'endpointslices for service/metrics in "default" have no addresses with port name "https"'
        )
        await s.api.json("DELETE", "/api/v1/namespaces/default/services/metrics", status=200)
        await s.service()
        await s.condition("Passed")

    setting(test)


@pytest.mark.parametrize(
    "document", [b"{", b"[]", b'{"resources": 7}', b'{"resources": [7]}', b" " * (5 * 1024 * 1024)]
)
def test_a_server_with_invalid_discovery_is_not_available(setting: Any, document: bytes) -> None:
    async def test(s: Setting) -> None:
        s.metrics.document = document
        await s.service()
        await s.register()
        condition = await s.condition("FailedDiscoveryCheck")
        assert (
            condition["status"] == "False"
            and "failing or missing response from https://metrics.default.svc:" in condition["message"]
        )

    setting(test)


def test_a_server_with_an_untrusted_certificate_is_not_available(setting: Any) -> None:
    async def test(s: Setting) -> None:
        await s.service()
        await s.api.json("POST", SERVICES, api_service("metrics", s.server.port), status=201)
        assert "CERTIFICATE_VERIFY_FAILED" in (await s.condition("FailedDiscoveryCheck"))["message"]
        patch = {"spec": {"insecureSkipTLSVerify": True}}
        await s.api.json("PATCH", REMOTE, patch, headers={"content-type": "application/merge-patch+json"}, status=200)
        await s.condition("Passed")

    setting(test)


@pytest.mark.default_objects
def test_local_groups_cannot_be_forwarded_to_another_server(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        service = {"namespace": "default", "name": "evil", "port": 443}
        patch = {"spec": {"service": service, "caBundle": "Y2E="}}
        await api.json(
            "PATCH", f"{SERVICES}/v1.apps", patch, headers={"content-type": "application/merge-patch+json"}, status=200
        )
        await api.server.feed.caught_up()
        assert api.server.aggregation.remotes == []
        await api.json("GET", "/apis/apps/v1/namespaces/default/deployments", status=200)

    with_api(test)


def test_the_apiserver_uses_its_proxy_client_certificate(setting: Any, tmp_path: Path) -> None:
    async def test(s: Setting) -> None:
        now, ca_key, key = datetime.now(UTC), pki.make_key(), pki.make_key()
        ca = pki.issue(pki.Spec("front-proxy-ca", usages=(), ca=True), ca_key, None, now)
        (tmp_path / "ca.crt").write_bytes(pki.certificate_pem(ca))
        (tmp_path / "client.crt").write_bytes(
            pki.certificate_pem(pki.issue(pki.Spec("front-proxy-client"), key, pki.Authority(ca, ca_key), now))
        )
        (tmp_path / "client.key").write_bytes(pki.key_pem(key))
        names = ("metrics.default.svc",)
        async with tls_server(
            s.metrics.handle, tmp_path / "checking", names=names, client_ca_file=str(tmp_path / "ca.crt")
        ) as server:
            await s.service()
            await s.api.json(
                "POST", SERVICES, api_service("metrics", server.port, caBundle=server.ca_bundle), status=201
            )
            await s.condition("Passed")
            view, user = s.api.server.view, UserInfo("ann")
            files = TlsFiles(str(tmp_path / "client.crt"), str(tmp_path / "client.key"))
            aggregation = Aggregation(view, ServiceResolver(view, random.Random(1)), files)
            remote = aggregation.find("metrics.k8s.io", "v1beta1")
            assert remote is not None
            response = await aggregation.proxy(Request("GET", NODES), user, remote)
            assert isinstance(response, Response)
            await _whole(response)
            certificate = s.requests_of("ann")[-1].peer_certificate
            assert certificate is not None and base64.b64encode(certificate) in (
                tmp_path / "client.crt"
            ).read_bytes().replace(b"\n", b"")

    setting(test)


def test_a_client_cannot_name_a_user_in_headers_of_the_configuration(setting: Any) -> None:
    """Extension apiservers read --requestheader-username-headers from a ConfigMap and trust these headers, because the
    apiserver sends them.
    """

    async def test(s: Setting) -> None:
        await s.service()
        await s.register()
        await s.condition("Passed")
        view, names = (
            s.api.server.view,
            FrontProxy(("front",), ("x-user", "x-remote-user"), ("x-group",), ("x-uid",), ("x-extra-",)),
        )
        aggregation = Aggregation(view, ServiceResolver(view, random.Random(1)), front_proxy=names)
        remote = aggregation.find("metrics.k8s.io", "v1beta1")
        assert remote is not None
        lying = {"x-user": "root", "x-group": "system:masters", "x-uid": "0", "x-extra-a": "b", "x-own": "kept"}
        response = await aggregation.proxy(Request("GET", NODES, headers=lying), UserInfo("ann"), remote)
        assert isinstance(response, Response)
        await _whole(response)
        [asked] = s.requests_of("ann")
        assert lying.keys() & asked.headers.keys() == {"x-own"}

    setting(test)


async def _aggregated(s: Setting) -> Any:
    accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
    found = await s.api.json("GET", "/apis", headers={"accept": accept})
    return next(item for item in found["items"] if item["metadata"]["name"] == "metrics.k8s.io")


async def _whole(response: Response) -> bytes:
    if isinstance(response.body, bytes):
        return response.body
    return b"".join([chunk async for chunk in response.body])
