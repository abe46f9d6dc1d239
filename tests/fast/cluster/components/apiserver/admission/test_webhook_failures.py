"""Tests admission webhooks that fail: the failure policy, invalid answers and patches, and unusual addresses."""

import asyncio
import base64
from collections.abc import Awaitable, Callable
from typing import Any

import orjson
import pytest

from k8sfromscratch.component_base.http.messages import Request, Response
from tests.support.cluster.apiserver import webhooks as webhooks_helpers
from tests.support.cluster.apiserver.webhooks import Setting, patching

setting = webhooks_helpers.setting


async def _hang(request: Request) -> Response:
    await asyncio.Event().wait()
    raise AssertionError("unreachable")


def _fixed(
    status: int, body: bytes, content_type: str = "application/json", **headers: str
) -> Callable[[Request], Awaitable[Response]]:
    async def answer(request: Request) -> Response:
        return Response(status, body, content_type, dict(headers))

    return answer


def _alter(**changes: Any) -> Callable[[Request], Awaitable[Response]]:
    """Returns a valid response, except for these fields."""

    async def answer(request: Request) -> Response:
        response = {"uid": orjson.loads(request.body)["request"]["uid"], "allowed": True, **changes}
        return Response(
            200, orjson.dumps({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response})
        )

    return answer


LONG_PATCH = orjson.dumps([{"op": "add", "path": "/data/long", "value": "x" * 80}])
BAD = [
    ("mutating", _fixed(207, b"{}"), "returned 207"),
    ("mutating", _hang, "context deadline exceeded"),
    ("mutating", _fixed(500, b"oops"), "returned 500"),
    ("mutating", _fixed(302, b"", Location="https://127.0.0.1:1/elsewhere"), "returned 302"),
    ("mutating", _fixed(200, b"<html>", "text/html"), "not JSON"),
    ("mutating", _fixed(200, b"{"), "not JSON"),
    ("mutating", _fixed(200, b"[1]"), "webhook response was absent"),
    ("mutating", _fixed(200, b" " * (9 * 1024 * 1024)), "larger than"),
    ("mutating", _alter(uid="other"), 'got "other"'),
    ("mutating", _alter(allowed="yes"), "response.allowed is not a boolean"),
    ("mutating", _alter(patchType="JSONPatch"), "response.patchType but not response.patch"),
    ("mutating", _alter(patch="W10="), "response.patch but not response.patchType"),
    ("mutating", _alter(patch="W10=", patchType="Merge"), 'unsupported patch type "Merge"'),
    ("mutating", _alter(patch="!", patchType="JSONPatch"), "is not base64-encoded JSON"),
    ("mutating", _alter(patch="e30=", patchType="JSONPatch"), "not a list of operations"),
    ("mutating", _alter(warnings="w"), "response.warnings is not a list"),
    ("validating", _alter(patch="W10=", patchType="JSONPatch"), "validating webhook may not return response.patch"),
]


@pytest.mark.parametrize(("kind", "answer", "message"), BAD, ids=[message for _, _, message in BAD])
def test_the_failure_policy_decides_about_a_failing_webhook(setting: Any, kind: str, answer: Any, message: str) -> None:
    async def test(s: Setting) -> None:
        s.hooks.raw = answer
        await s.configure(kind, "c", s.webhook("bad", timeoutSeconds=1 if answer is _hang else 30))
        rejected = await s.create(status=500)
        assert rejected["reason"] == "InternalError"
        assert (
            rejected["message"].startswith('Internal error occurred: failed calling webhook "bad.example.com": ')
            and message in rejected["message"]
        )
        path = f"/apis/admissionregistration.k8s.io/v1/{kind}webhookconfigurations/c"
        await s.api.json(
            "PATCH",
            path,
            [{"op": "replace", "path": "/webhooks/0/failurePolicy", "value": "Ignore"}],
            headers={"content-type": "application/json-patch+json"},
            status=200,
        )
        await s.api.server.feed.caught_up()
        await s.create()

    setting(test)


@pytest.mark.parametrize(
    ("operations", "message"),
    [
        ([{"op": "add", "path": "/no/such", "value": 1}], "is invalid"),
        ([{"op": "replace", "path": "", "value": []}], "is not a JSON pointer"),
        ([{"op": "replace", "path": "/data", "value": 7}], "is invalid"),
        ([{"op": "replace", "path": "/metadata/namespace", "value": "b"}], "the namespace of the provided object"),
    ],
)
def test_an_inapplicable_patch_is_an_error_of_the_webhook(
    setting: Any, operations: Any, message: str, caplog: Any
) -> None:
    async def test(s: Setting) -> None:
        await s.configure("mutating", "m", s.webhook("bad", lambda request: patching(*operations)))
        rejected = await s.create(status=500)
        assert "bad.example.com" in rejected["message"] and message in rejected["message"]
        assert not any(record.exc_info for record in caplog.records)

    setting(test)


def test_the_patch_null_changes_nothing(setting: Any) -> None:
    """Go encodes a list without operations as null."""

    async def test(s: Setting) -> None:
        s.hooks.raw = _alter(patch=base64.b64encode(b"null").decode(), patchType="JSONPatch")
        await s.configure("mutating", "m", s.webhook("idle"))
        assert (await s.create())["data"] == {"k": "v"}

    setting(test)


@pytest.mark.parametrize("patch", [base64.encodebytes(LONG_PATCH).decode(), list(LONG_PATCH)], ids=["lines", "numbers"])
def test_a_patch_has_each_encoding_that_go_reads(setting: Any, patch: Any) -> None:
    async def test(s: Setting) -> None:
        s.hooks.raw = _alter(patch=patch, patchType="JSONPatch", warnings=[None])
        await s.configure("mutating", "m", s.webhook("add"))
        assert (await s.create())["data"] == {"k": "v", "long": "x" * 80}

    setting(test)


@pytest.mark.parametrize(("start", "text"), [(b"\xef\xbb\xbf", b"no"), (b"", b"caf\xe9"), (b"", b"\\ud83d")])
def test_a_denial_counts_despite_its_encoding_and_its_patch(setting: Any, start: bytes, text: bytes) -> None:
    async def deny(request: Request) -> Response:
        answer = await _alter(allowed=False, status={"message": "TEXT"}, patch="e30=", patchType="JSONPatch")(request)
        return Response(200, start + answer.body.replace(b"TEXT", text))

    async def test(s: Setting) -> None:
        s.hooks.raw = deny
        await s.configure("mutating", "m", s.webhook("check", failurePolicy="Ignore"))
        assert "denied the request" in (await s.create(status=400))["message"]

    setting(test)


def test_allowed_null_is_a_denial_and_no_failure(setting: Any) -> None:
    async def test(s: Setting) -> None:
        s.hooks.raw = _alter(allowed=None)
        await s.configure("validating", "v", s.webhook("check", failurePolicy="Ignore"))
        assert "denied the request" in (await s.create(status=400))["message"]

    setting(test)


def test_errors_contain_the_url_of_an_unavailable_webhook(setting: Any) -> None:
    async def test(s: Setting) -> None:
        webhook = s.webhook("x")
        del webhook["clientConfig"]["caBundle"]
        await s.configure("validating", "v", webhook)
        rejected = await s.create(status=500)
        assert f'Post "{s.server.url}/x?timeout=10s": tls: failed to verify certificate' in rejected["message"]
        await s.configure("mutating", "m", s.webhook("y", clientConfig={"url": "https://127.0.0.1:1/y"}))
        assert "127.0.0.1:1/y?timeout=10s" in (await s.create(status=500))["message"]

    setting(test)


def test_the_content_type_of_an_answer_is_ignored(setting: Any) -> None:
    """Webhooks with controller-runtime set no content type, so Go's server sends `text/plain`."""

    async def test(s: Setting) -> None:
        async def answer(request: Request) -> Response:
            uid = orjson.loads(request.body)["request"]["uid"]
            response = {"uid": uid, "allowed": False, "status": {"code": 403, "message": "Always denied"}}
            review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}
            return Response(200, orjson.dumps(review), "text/plain; charset=utf-8")

        s.hooks.raw = answer
        await s.configure("validating", "v", s.webhook("check"))
        assert (await s.create(status=403))["message"].endswith("Always denied")

    setting(test)


def test_empty_parts_of_a_webhook_path_are_removed(setting: Any) -> None:
    """envtest configures such URLs. Go's servers answer them with a redirect."""

    async def test(s: Setting) -> None:
        webhook = s.webhook("check")
        webhook["clientConfig"]["url"] = f"{s.server.url}//check/"
        await s.configure("validating", "v", webhook)
        await s.create()
        assert s.hooks.paths() == ["/check"]

    setting(test)


@pytest.mark.parametrize("field_validation", ["Strict", "Warn"])
def test_unknown_fields_of_a_patch_are_dropped_without_a_warning(setting: Any, field_validation: str) -> None:
    account, pods = "/api/v1/namespaces/default/serviceaccounts/default", "/api/v1/namespaces/default/pods"
    pod = {"metadata": {"name": "a"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
    unknown = [{"op": "add", "path": f"{parent}/newer", "value": 1} for parent in ("", "/metadata", "/spec")]
    rule = {**webhooks_helpers.EVERYTHING, "resources": ["pods", "pods/status", "serviceaccounts/token"]}

    async def test(s: Setting) -> None:
        await s.configure("mutating", "m", s.webhook("new", lambda request: patching(*unknown), rules=[rule]))
        for method, path, body in (
            ("POST", pods, pod),
            ("PUT", f"{pods}/a/status", pod),
            ("POST", f"{account}/token", {"spec": {}}),
        ):
            reply = await s.api.request(method, path, body, fieldValidation=field_validation)
            assert reply.status < 300 and b"newer" not in reply.body and "newer" not in str(reply.headers), reply
        assert len(s.hooks.requests) == 3

    setting(test)
