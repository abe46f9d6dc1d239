"""Tests admission webhooks over TLS: the requests that they receive, the effects of their responses, and errors."""

import asyncio
import base64
from pathlib import Path
from typing import Any

import orjson
import pytest

from k8sfromscratch.component_base.http.messages import Request, Response
from tests.support.cluster.apiserver.webhooks import (
    CONFIG_MAPS,
    EVERYTHING,
    WRITTEN,
    Answer,
    Setting,
    adds,
    patching,
    setting,
    test_mutating_webhooks_run_one_after_another_by_name,
)
from tests.support.fakes.tls_server import tls_server

__all__ = ["setting", "test_mutating_webhooks_run_one_after_another_by_name"]


KINDS = {"mutating": "MutatingWebhookConfiguration", "validating": "ValidatingWebhookConfiguration"}


def denies(**status: Any) -> Answer:
    return lambda request: {"allowed": False, "status": status}


def test_webhooks_receive_the_request_the_user_and_the_object(setting: Any) -> None:
    async def test(s: Setting) -> None:
        await s.configure("validating", "v", s.webhook("look"))
        created = await s.create(fieldManager="me")
        (_, received), *_ = s.hooks.requests
        assert received["operation"] == "CREATE" and received["namespace"] == "default" and received["name"] == "a"
        assert received["kind"] == received["requestKind"] == {"group": "", "version": "v1", "kind": "ConfigMap"}
        assert (
            received["resource"]
            == received["requestResource"]
            == {"group": "", "version": "v1", "resource": "configmaps"}
        )
        assert received["userInfo"]["username"] == "system:apiserver" and received["dryRun"] is False
        assert (
            received["object"]["data"] == {"k": "v"}
            and received["object"]["metadata"]["uid"] == created["metadata"]["uid"]
            and received["oldObject"] is None
        )
        assert received["options"] == {"kind": "CreateOptions", "apiVersion": "meta.k8s.io/v1", "fieldManager": "me"}

        await s.api.json("PUT", f"{CONFIG_MAPS}/a", s.api.config_map("a", k="w"), status=200)
        _, received = s.hooks.requests[-1]
        assert (received["operation"], received["oldObject"]["data"], received["object"]["data"]) == (
            "UPDATE",
            {"k": "v"},
            {"k": "w"},
        )

    setting(test)


def test_changes_of_webhooks_get_defaults_and_are_validated(setting: Any) -> None:
    async def test(s: Setting) -> None:
        rule = {**WRITTEN, "resources": ["pods"]}
        sidecar = {"name": "side", "image": "side"}
        add = s.webhook(
            "side",
            lambda request: patching({"op": "add", "path": "/spec/containers/-", "value": sidecar}),
            rules=[rule],
        )
        await s.configure("mutating", "m", add)
        pod = {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "c"}]}}
        created = await s.api.json("POST", "/api/v1/namespaces/default/pods", pod, status=201)
        side = created["spec"]["containers"][1]
        assert side["imagePullPolicy"] == "Always" and side["terminationMessagePolicy"] == "File"
        sidecar["name"] = "Not A Name"
        rejected = await s.api.json(
            "POST", "/api/v1/namespaces/default/pods", {**pod, "metadata": {"name": "q"}}, status=422
        )
        assert "spec.containers[1].name" in rejected["message"]

    setting(test)


def test_webhooks_run_again_after_later_changes(setting: Any) -> None:
    async def test(s: Setting) -> None:
        counting: Answer = lambda request: patching(  # noqa: E731
            {"op": "add", "path": "/data/seen", "value": str(len(request["object"]["data"]))}
        )
        first = s.webhook("first", counting, reinvocationPolicy="IfNeeded")
        never = s.webhook("never", adds("n", "n"))
        await s.configure("mutating", "m", first, never)
        created = await s.create()
        assert s.hooks.paths() == ["/first", "/never", "/first"]
        assert created["data"] == {"k": "v", "n": "n", "seen": "3"}

    setting(test)


@pytest.mark.parametrize(
    ("status", "code", "reason", "message"),
    [
        ({}, 400, None, 'admission webhook "no.example.com" denied the request without explanation'),
        ({"message": "not today"}, 400, None, 'admission webhook "no.example.com" denied the request: not today'),
        ({"reason": "Forbidden"}, 400, "Forbidden", 'admission webhook "no.example.com" denied the request: Forbidden'),
        (
            {"message": "m", "code": 403, "reason": "Forbidden"},
            403,
            "Forbidden",
            'admission webhook "no.example.com" denied the request: m',
        ),
        ({"message": "m", "code": 200}, 400, None, 'admission webhook "no.example.com" denied the request: m'),
        ({"message": "m", "code": 9999}, 400, None, 'admission webhook "no.example.com" denied the request: m'),
    ],
)
@pytest.mark.parametrize("kind", ["mutating", "validating"])
def test_clients_receive_the_message_of_a_denial(
    setting: Any, kind: str, status: Any, code: int, reason: str | None, message: str
) -> None:
    async def test(s: Setting) -> None:
        await s.configure(kind, "c", s.webhook("no", denies(**status)))
        rejected = await s.create(status=code)
        assert (rejected["code"], rejected.get("reason"), rejected["message"]) == (code, reason, message)
        await s.api.json("GET", f"{CONFIG_MAPS}/a", status=404)

    setting(test)


def test_validating_webhooks_run_in_parallel_and_the_first_denial_is_returned(setting: Any) -> None:
    async def test(s: Setting) -> None:
        everyone_here, waiting = asyncio.Event(), 0

        async def meet(request: Request) -> Response:
            nonlocal waiting
            waiting += 1
            if waiting == 2:
                everyone_here.set()
            await everyone_here.wait()
            s.hooks.raw = None
            return await s.hooks.handle(request)

        await s.configure(
            "validating", "v", s.webhook("one", denies(message="one")), s.webhook("two", denies(message="two"))
        )
        s.hooks.raw = meet
        rejected = await s.create(status=400)
        assert rejected["message"].endswith(": one") and sorted(s.hooks.paths()) == ["/one", "/two"]

    setting(test)


def test_warnings_of_webhooks_are_returned_and_shortened(setting: Any) -> None:
    async def test(s: Setting) -> None:
        warnings = ["mind the gap", "x" * 1000]
        await s.configure("validating", "v", s.webhook("w", lambda request: {"warnings": warnings}))
        response = await s.api.request("POST", CONFIG_MAPS, s.api.config_map("a"))
        assert response.status == 201
        assert response.headers["Warning"] == f'299 - "mind the gap", 299 - "{"x" * 1000}"'
        warnings += [f"{number}{'y' * 4000}" for number in range(100)]
        response = await s.api.request("POST", CONFIG_MAPS, s.api.config_map("b"))
        shown = response.headers["Warning"].split(", ")
        assert (
            shown[:3] == ['299 - "mind the gap"', f'299 - "{"x" * 256}"', f'299 - "0{"y" * 255}"'] and len(shown) == 17
        )

    setting(test)


def test_dry_runs_call_only_webhooks_without_side_effects(setting: Any) -> None:
    async def test(s: Setting) -> None:
        await s.configure("validating", "v", s.webhook("pure", sideEffects="NoneOnDryRun"))
        await s.create(dryRun="All")
        assert s.hooks.requests[-1][1]["dryRun"] is True and s.hooks.requests[-1][1]["options"]["dryRun"] == ["All"]

    setting(test)


def test_the_old_object_of_a_node_is_the_stored_one(setting: Any) -> None:
    """CVE-2021-25735: webhooks could not protect fields of nodes, because they received a changed old node."""

    async def test(s: Setting) -> None:
        path, protected = "/api/v1/nodes/n1", {"labels": {"protected": "yes"}, "annotations": {"a": "b"}}
        spec = {"unschedulable": True, "taints": [{"key": "k", "effect": "NoSchedule"}]}
        await s.api.json("POST", "/api/v1/nodes", {"metadata": {"name": "n1", **protected}, "spec": spec}, status=201)
        stored = await s.api.json("GET", path, status=200)

        def protects(request: dict[str, Any]) -> dict[str, Any]:
            return {"allowed": request["oldObject"]["metadata"].get("labels", {}).get("protected") != "yes"}

        await s.configure(
            "validating", "v", s.webhook("nodes", protects, rules=[{**WRITTEN, "resources": ["nodes", "nodes/status"]}])
        )
        await s.api.json("PUT", path, {"metadata": {"name": "n1"}, "spec": {}}, status=400)
        await s.api.json("PUT", f"{path}/status", {"metadata": {"name": "n1"}, "status": {}}, status=400)
        assert {received.get("subResource", "") for _, received in s.hooks.requests} == {"", "status"}
        assert all(received["oldObject"] == stored for _, received in s.hooks.requests)

    setting(test)


def test_webhooks_receive_deletions_connections_and_subresources(setting: Any) -> None:
    async def test(s: Setting) -> None:
        await s.configure("validating", "v", s.webhook("all", rules=[EVERYTHING]))
        await s.create()
        await s.api.json(
            "DELETE", f"{CONFIG_MAPS}/a", {"propagationPolicy": "Foreground", "dryRun": ["All"]}, status=200
        )
        _, received = s.hooks.requests[-1]
        assert (received["operation"], received["object"], received["oldObject"]["data"]) == (
            "DELETE",
            None,
            {"k": "v"},
        )
        assert received["options"]["propagationPolicy"] == "Foreground" and received["dryRun"] is True

        template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "c"}]}}
        spec = {"replicas": 1, "selector": {"matchLabels": {"a": "b"}}, "template": template}
        path = "/apis/apps/v1/namespaces/default/deployments"
        await s.api.json("POST", path, {"metadata": {"name": "d"}, "spec": spec}, status=201)
        await s.api.json("PUT", f"{path}/d/scale", {"metadata": {"name": "d"}, "spec": {"replicas": 3}}, status=200)
        _, received = s.hooks.requests[-1]
        assert (received["subResource"], received["kind"]["kind"], received["object"]["spec"]) == (
            "scale",
            "Scale",
            {"replicas": 3},
        )
        assert received["oldObject"]["spec"] == {"replicas": 1}

        await s.api.json(
            "POST", "/api/v1/namespaces/default/pods", {"metadata": {"name": "p"}, "spec": template["spec"]}, status=201
        )
        await s.api.json("POST", "/api/v1/namespaces/default/pods/p/binding", {"target": {"name": "n"}}, status=201)
        _, received = s.hooks.requests[-1]
        assert (received["subResource"], received["kind"]["kind"], received["operation"]) == (
            "binding",
            "Binding",
            "CREATE",
        )
        await s.api.json(
            "POST",
            "/api/v1/namespaces/default/pods/p/eviction",
            {"deleteOptions": {"gracePeriodSeconds": 0}},
            status=201,
        )
        assert [(received["operation"], received.get("subResource")) for _, received in s.hooks.requests[-2:]] == [
            ("CREATE", "eviction"),
            ("DELETE", None),
        ]

        await s.api.request("GET", "/api/v1/namespaces/default/services/x/proxy/path")
        _, received = s.hooks.requests[-1]
        assert (received["operation"], received["kind"]["kind"]) == ("CONNECT", "ServiceProxyOptions")
        assert received["object"] == {"kind": "ServiceProxyOptions", "apiVersion": "v1", "path": "/path"}

    setting(test)


def test_webhooks_can_change_token_requests(setting: Any) -> None:
    async def test(s: Setting) -> None:
        rule = {
            "operations": ["CREATE"],
            "apiGroups": [""],
            "apiVersions": ["v1"],
            "resources": ["serviceaccounts/token"],
        }
        narrowed = patching(
            {"op": "add", "path": "/spec/audiences", "value": ["vault"]},
            {"op": "add", "path": "/spec/expirationSeconds", "value": 700},
        )
        await s.configure("mutating", "m", s.webhook("m", lambda request: narrowed, rules=[rule]))
        created = await s.api.json(
            "POST", "/api/v1/namespaces/default/serviceaccounts/default/token", {"spec": {}}, status=201
        )
        assert (created["spec"]["audiences"], created["spec"]["expirationSeconds"]) == (["vault"], 700)
        claims = created["status"]["token"].split(".")[1]
        assert orjson.loads(base64.urlsafe_b64decode(claims + "=" * (-len(claims) % 4)))["aud"] == ["vault"]

    setting(test)


def test_webhooks_can_change_bindings(setting: Any) -> None:
    async def test(s: Setting) -> None:
        rule = {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods/binding"]}
        told = patching({"op": "add", "path": "/metadata", "value": {"name": "p", "annotations": {"zone": "a"}}})
        await s.configure("mutating", "m", s.webhook("m", lambda request: told, rules=[rule]))
        pods = "/api/v1/namespaces/default/pods"
        await s.api.json(
            "POST", pods, {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}, status=201
        )
        await s.api.json("POST", f"{pods}/p/binding", {"target": {"name": "n"}}, status=201)
        bound = await s.api.json("GET", f"{pods}/p", status=200)
        assert (bound["spec"]["nodeName"], bound["metadata"]["annotations"]) == ("n", {"zone": "a"})

    setting(test)


def test_webhooks_cannot_change_deleted_objects_and_connections(setting: Any) -> None:
    async def test(s: Setting) -> None:
        await s.create()
        await s.configure(
            "mutating", "m", s.webhook("m", adds("x", "y"), rules=[{**WRITTEN, "operations": ["DELETE"]}])
        )
        rejected = await s.api.json("DELETE", f"{CONFIG_MAPS}/a", status=500)
        assert "attempted to modify the object, which is not supported for this operation" in rejected["message"]

    setting(test)


def test_webhooks_receive_and_change_the_version_of_their_rule(setting: Any) -> None:
    async def test(s: Setting) -> None:
        rule = {
            **WRITTEN,
            "apiGroups": ["autoscaling"],
            "apiVersions": ["v1"],
            "resources": ["horizontalpodautoscalers"],
        }
        to_ten = s.webhook(
            "old",
            lambda request: patching({"op": "replace", "path": "/spec/targetCPUUtilizationPercentage", "value": 10}),
            rules=[rule],
        )
        await s.configure("mutating", "m", to_ten, s.webhook("exact", rules=[rule], matchPolicy="Exact"))
        metric = {
            "type": "Resource",
            "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}},
        }
        spec = {
            "scaleTargetRef": {"kind": "Deployment", "name": "d", "apiVersion": "apps/v1"},
            "maxReplicas": 3,
            "metrics": [metric],
        }
        hpa = {"metadata": {"name": "h"}, "spec": spec}
        created = await s.api.json(
            "POST", "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers", hpa, status=201
        )
        assert s.hooks.paths() == ["/old"]
        _, received = s.hooks.requests[0]
        assert (received["kind"]["version"], received["requestKind"]["version"], received["object"]["apiVersion"]) == (
            "v1",
            "v2",
            "autoscaling/v1",
        )
        assert (
            created["spec"]["metrics"][0]["resource"]["target"]["averageUtilization"] == 10
            and created["apiVersion"] == "autoscaling/v2"
        )

    setting(test)


def test_webhooks_do_not_receive_webhook_configurations(setting: Any) -> None:
    async def test(s: Setting) -> None:
        await s.configure("validating", "closed", s.webhook("no", denies(message="closed"), rules=[EVERYTHING]))
        await s.create(status=400)
        await s.api.json(
            "DELETE", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/closed", status=200
        )
        await s.api.server.feed.caught_up()
        await s.create()

    setting(test)


def test_webhooks_of_services_need_a_certificate_for_the_service(setting: Any, tmp_path: Path) -> None:
    async def test(s: Setting) -> None:
        s.hooks.answers["/checks"] = lambda request: {}
        async with tls_server(s.hooks.handle, tmp_path / "service", names=("hook.default.svc",)) as server:
            service = {"metadata": {"name": "hook"}, "spec": {"type": "ExternalName", "externalName": "localhost"}}
            reference = {"namespace": "default", "name": "hook", "port": server.port, "path": "/checks"}
            webhook = s.webhook("checks", clientConfig={"service": reference, "caBundle": server.ca_bundle})
            await s.configure("validating", "v", webhook)
            assert 'service "hook" not found' in (await s.create(status=500))["message"]
            await s.api.json("POST", "/api/v1/namespaces/default/services", service, status=201)
            await s.api.server.feed.caught_up()
            await s.create()
            assert s.hooks.paths() == ["/checks"]
        await s.api.json(
            "DELETE", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/v", status=200
        )
        async with tls_server(s.hooks.handle, tmp_path / "wrong", names=("other.default.svc",)) as server:
            reference = {**reference, "port": server.port}
            wrong = s.webhook("checks", clientConfig={"service": reference, "caBundle": server.ca_bundle})
            await s.configure("validating", "w", wrong)
            rejected = await s.create("b", status=500)
            assert (
                "failed to verify certificate" in rejected["message"]
                and f"https://hook.default.svc:{server.port}/checks" in rejected["message"]
            )

    setting(test)


def test_webhooks_can_require_reviews_of_v1beta1(setting: Any) -> None:
    async def test(s: Setting) -> None:
        def old(request: dict[str, Any]) -> dict[str, Any]:
            return {"uid": "", "patch": patching({"op": "add", "path": "/data/x", "value": "y"})["patch"]}

        await s.configure("mutating", "m", s.webhook("old", old, admissionReviewVersions=["v2", "v1beta1"]))
        assert (await s.create())["data"] == {"k": "v", "x": "y"}

    setting(test)


def test_match_conditions_select_requests_and_must_compile(setting: Any) -> None:
    async def test(s: Setting) -> None:
        def conditions(*expressions: str) -> list[dict[str, str]]:
            return [{"name": f"c{index}", "expression": expression} for index, expression in enumerate(expressions)]

        await s.configure(
            "validating",
            "v",
            s.webhook(
                "never",
                matchConditions=conditions("request.userInfo.username != 'system:apiserver'", "object.no.such == 1"),
            ),
            s.webhook(
                "wide",
                matchConditions=conditions("object.data.k == 'v' && oldObject == null", "request.subResource == ''"),
            ),
            s.webhook("open", matchConditions=conditions("object.data.missing == 'x'"), failurePolicy="Ignore"),
            s.webhook(
                "unprivileged",
                matchConditions=conditions("!authorizer.requestResource.check('bypass').allowed()"),
            ),
        )
        await s.create()
        assert s.hooks.paths() == ["/wide"]
        await s.configure(
            "validating", "w", s.webhook("closed", matchConditions=conditions("object.data.missing == 'x'"))
        )
        rejected = await s.create("b", status=403)
        assert rejected["message"].startswith('configmaps "b" is forbidden: c0: ') and "missing" in rejected["message"]
        for expression, message in (
            ("object.", "compilation failed"),
            ("object.x", "must evaluate to bool but got dyn"),
        ):
            rejected = await s.configure(
                "mutating", "m", s.webhook("bad", matchConditions=conditions(expression)), status=422
            )
            assert rejected["details"]["causes"][0]["field"] == "webhooks[0].matchConditions[0].expression"
            assert message in rejected["message"]

    setting(test)
