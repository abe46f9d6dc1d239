"""Tests which objects webhooks receive for creations and patches, and how they can name new objects.

Also tests their order with MutatingAdmissionPolicies.
"""

import asyncio
import base64
import random
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import orjson
import pytest

from k8sfromscratch.component_base.clock import Env, SystemClock
from k8sfromscratch.component_base.http.messages import Request, Response
from tests.support.cluster.apiserver.fixtures import Api, ServeApi
from tests.support.fakes.tls_server import tls_server

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
RULE = {"operations": ["*"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}
POLICIES = "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicies"
Run = Callable[..., None]


@pytest.fixture
def reviewed(api_server: ServeApi, tmp_path: Path) -> Run:
    """Runs an async test with a mutating and a validating webhook, and with the list of their requests.

    `patch` is the JSON patch of the mutating webhook.
    """

    def run(test: Callable[[Any, list[dict[str, Any]]], Awaitable[None]], patch: Any = ()) -> None:
        asked: list[dict[str, Any]] = []

        async def answer(request: Request) -> Response:
            review = orjson.loads(await request.read_body())
            asked.append(review["request"])
            response: dict[str, Any] = {"uid": review["request"]["uid"], "allowed": True}
            if patch and request.path == "/mutating":
                response |= {"patchType": "JSONPatch", "patch": base64.b64encode(orjson.dumps(patch)).decode()}
            return Response(200, orjson.dumps({**review, "response": response}))

        async def main() -> None:
            async with (
                asyncio.timeout(60),
                tls_server(answer, tmp_path / "hook") as server,
                api_server(Env(SystemClock(), random.Random(1))) as api,
            ):
                for kind in ("mutating", "validating"):
                    client = {"url": f"{server.url}/{kind}", "caBundle": server.ca_bundle}
                    webhook = {
                        "name": f"{kind}.example.com",
                        "clientConfig": client,
                        "rules": [RULE],
                        "sideEffects": "None",
                        "admissionReviewVersions": ["v1"],
                    }
                    if kind == "mutating":
                        webhook["reinvocationPolicy"] = "IfNeeded"
                    path = f"/apis/admissionregistration.k8s.io/v1/{kind}webhookconfigurations"
                    await api.json("POST", path, {"metadata": {"name": "a"}, "webhooks": [webhook]}, status=201)
                await api.server.feed.caught_up()
                await test(api, asked)

        asyncio.run(main())

    return run


def test_webhooks_can_name_new_objects_but_not_rename_them(reviewed: Run) -> None:
    async def test(api: Api, asked: Any) -> None:
        created = await api.json("POST", CONFIG_MAPS, api.config_map("a"), status=201)
        assert created["metadata"]["name"] == "b" and created["metadata"]["uid"] != "b"
        rejected = await api.json("PUT", f"{CONFIG_MAPS}/b", api.config_map("b", k="w"), status=500)
        assert "attempted to change metadata.uid" in rejected["message"]

    reviewed(test, [{"op": "add", "path": f"/metadata/{key}", "value": "b"} for key in ("name", "uid")])


def test_mutating_webhooks_see_a_new_object_before_the_server_names_it(reviewed: Run) -> None:
    async def test(api: Api, asked: Any) -> None:
        created = await api.json("POST", CONFIG_MAPS, {"metadata": {"generateName": "a-"}}, status=201)
        early, late = asked
        assert early["object"]["metadata"].pop("managedFields")
        assert "name" not in early and early["object"]["metadata"] == {"generateName": "a-", "namespace": "default"}
        assert (late["name"], late["object"]["metadata"]["uid"]) == (
            created["metadata"]["name"],
            created["metadata"]["uid"],
        )

    reviewed(test)


def test_webhooks_receive_patches_as_updates_or_creations(reviewed: Run) -> None:
    async def test(api: Api, asked: Any) -> None:
        merge, apply = ({"content-type": f"application/{kind}"} for kind in ("merge-patch+json", "apply-patch+yaml"))
        applied = api.config_map("a", k="v")
        await api.json("PATCH", f"{CONFIG_MAPS}/a", applied, headers=apply, status=201, fieldManager="me", force="true")
        await api.json("PATCH", f"{CONFIG_MAPS}/a", {"data": {"k": "w"}}, headers=merge, status=200)
        assert [(one["operation"], one["options"]["kind"]) for one in asked[::2]] == [
            ("CREATE", "CreateOptions"),
            ("UPDATE", "UpdateOptions"),
        ]
        assert all("force" not in one["options"] for one in asked)

    reviewed(test)


def test_policies_change_an_object_before_webhooks_and_both_run_again(reviewed: Run) -> None:
    """The policy counts the keys of the data. The webhook then adds a key, so that the policy counts again, and its new
    count makes the webhook run again.
    """
    counted = "Object{metadata: Object.metadata{annotations: {'keys': string(object.data.size())}}}"
    spec = {
        "matchConstraints": {"resourceRules": [{**RULE, "operations": ["CREATE"]}]},
        "mutations": [{"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": counted}}],
        "reinvocationPolicy": "IfNeeded",
    }

    async def test(api: Api, asked: Any) -> None:
        await api.json("POST", POLICIES, {"metadata": {"name": "count"}, "spec": spec}, status=201)
        binding = {"metadata": {"name": "count"}, "spec": {"policyName": "count"}}
        await api.json("POST", POLICIES.replace("policies", "policybindings"), binding, status=201)
        await api.server.feed.caught_up()
        created = await api.json("POST", CONFIG_MAPS, api.config_map("a", k="v"), status=201)
        seen = [(one["object"]["data"], one["object"]["metadata"]["annotations"]["keys"]) for one in asked]
        both = {"k": "v", "more": "w"}
        assert seen == [({"k": "v"}, "1"), (both, "2"), (both, "2")], "mutating twice, then validating"
        assert created["data"] == both and created["metadata"]["annotations"] == {"keys": "2"}

    reviewed(test, [{"op": "add", "path": "/data/more", "value": "w"}])


@pytest.mark.parametrize("path", ["/data/added", "/metadata/managedFields/0/operation"])
def test_a_client_owns_only_the_fields_that_it_has_sent(reviewed: Run, path: str) -> None:
    async def test(api: Api, asked: Any) -> None:
        for method, url, key in (("POST", CONFIG_MAPS, "first"), ("PUT", f"{CONFIG_MAPS}/a", "second")):
            written = await api.json(method, url, {"metadata": {"name": "a"}, "data": {key: "1"}})
            (entry,) = written["metadata"]["managedFields"]
            assert (entry["operation"], entry["fieldsV1"]) == ("Update", {"f:data": {".": {}, f"f:{key}": {}}})

    reviewed(test, [{"op": "add", "path": path, "value": "x"}])
