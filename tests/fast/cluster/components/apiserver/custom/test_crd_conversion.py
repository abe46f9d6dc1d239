"""Tests custom resources that a webhook converts.

As in upstream's example, v1 has the field `hostPort`, and v2 has `host` and `port`.
"""

import asyncio
import random
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Any

import orjson
import pytest

from k8sfromscratch.component_base.clock import Env, SystemClock
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.protocols.etcd.types import RangeOp
from tests.support.cluster.apiserver.fixtures import Api, ServeApi
from tests.support.fakes.tls_server import TlsServer, tls_server

GROUP = "stable.example.com"
V1, V2 = (f"/apis/{GROUP}/{version}/namespaces/default/servers" for version in ("v1", "v2"))
DEFINITION = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/servers.{GROUP}"
MERGE = {"content-type": "application/merge-patch+json"}
APPLY = {"content-type": "application/apply-patch+yaml"}
TABLE = {"accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}
TEXT, NUMBER = {"type": "string"}, {"type": "integer"}


def convert(obj: dict[str, Any], wanted: str) -> dict[str, Any]:
    spec = dict(obj.get("spec") or {})
    if wanted.endswith("/v2") and "hostPort" in spec:
        host, _, port = spec.pop("hostPort").partition(":")
        spec |= {"host": host, "port": int(port)}
    elif wanted.endswith("/v1") and "host" in spec:
        spec["hostPort"] = f"{spec.pop('host')}:{spec.pop('port', 80)}"
    return {**obj, "apiVersion": wanted, "spec": spec}


class Hook:
    """The conversion webhook. `change` replaces its responses by invalid ones."""

    def __init__(self) -> None:
        self.calls: list[tuple[str, int]] = []
        """(requested apiVersion, number of objects) of each call."""
        self.review_version = ""
        self.change: Callable[[dict[str, Any]], Any] = lambda review: review
        self.gate = asyncio.Event()
        self.gate.set()

    async def handle(self, request: Request) -> Response:
        review = orjson.loads(await request.read_body())
        asked, self.review_version = review.pop("request"), review["apiVersion"]
        self.calls.append((asked["desiredAPIVersion"].rpartition("/")[2], len(asked["objects"])))
        await self.gate.wait()
        objects = [convert(obj, asked["desiredAPIVersion"]) for obj in asked["objects"]]
        review["response"] = {"uid": asked["uid"], "result": {"status": "Success"}, "convertedObjects": objects}
        return Response(200, orjson.dumps(self.change(review)))


class Setting:
    def __init__(self, api: Api, hook: Hook, server: TlsServer) -> None:
        self.api, self.hook, self.server = api, hook, server

    def definition(self, stored: str = "v1", **conversion: Any) -> dict[str, Any]:
        def version(name: str, spec: dict[str, Any]) -> dict[str, Any]:
            properties = {
                "spec": {"type": "object", "properties": {**spec, "replicas": NUMBER}},
                "status": {"type": "object", "properties": {"phase": TEXT, "replicas": NUMBER}},
            }
            column = next(iter(spec))
            scale = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
            return {
                "name": name,
                "served": True,
                "storage": name == stored,
                "schema": {"openAPIV3Schema": {"type": "object", "properties": properties}},
                "subresources": {"status": {}, "scale": scale},
                "additionalPrinterColumns": [{"name": column, "type": "string", "jsonPath": f".spec.{column}"}],
                "selectableFields": [{"jsonPath": f".spec.{column}"}],
            }

        config = {"url": f"{self.server.url}/convert", "caBundle": self.server.ca_bundle}
        webhook = {"clientConfig": config, "conversionReviewVersions": ["v9", "v1", "v1beta1"], **conversion}
        return {
            "metadata": {"name": f"servers.{GROUP}"},
            "spec": {
                "group": GROUP,
                "scope": "Namespaced",
                "names": {"plural": "servers", "kind": "Server"},
                "versions": [version("v1", {"hostPort": TEXT}), version("v2", {"host": TEXT, "port": NUMBER})],
                "conversion": {"strategy": "Webhook", "webhook": webhook},
            },
        }

    async def create(self, name: str, *, status: int = 201, query: dict[str, str] | None = None, **spec: Any) -> Any:
        """Creates an object of v1 if it has a `hostPort`, and otherwise of v2."""
        path, version = (V1, "v1") if "hostPort" in spec else (V2, "v2")
        body = {"apiVersion": f"{GROUP}/{version}", "kind": "Server", "metadata": {"name": name}, "spec": spec}
        return await self.api.json("POST", path, body, status=status, **(query or {}))

    async def stored(self, name: str) -> Any:
        found = await self.api.storage.range(RangeOp(f"/registry/{GROUP}/servers/default/{name}".encode()))
        return orjson.loads(found.kvs[0].value)


Run = Callable[..., None]


@pytest.fixture
def converted(api_server: ServeApi, establish: Any, tmp_path: Path) -> Run:
    """Runs an async test with a webhook that converts the versions of `servers`."""

    @asynccontextmanager
    async def serve_setting(**definition: Any) -> AsyncIterator[Setting]:
        async with AsyncExitStack() as stack:
            hook = Hook()
            server = await stack.enter_async_context(tls_server(hook.handle, tmp_path / "hook"))
            api = await stack.enter_async_context(api_server(Env(SystemClock(), random.Random(1))))
            setting = Setting(api, hook, server)
            await establish(api, setting.definition(**definition))
            yield setting

    def run(test: Callable[[Setting], Awaitable[None]], **definition: Any) -> None:
        async def main() -> None:
            async with asyncio.timeout(60), serve_setting(**definition) as setting:
                await test(setting)

        asyncio.run(main())

    return run


def test_each_version_reads_and_writes_the_same_objects(converted: Run) -> None:
    async def test(s: Setting) -> None:
        created = await s.create("a", host="x", port=1)
        assert (created["apiVersion"], created["spec"]) == (f"{GROUP}/v2", {"host": "x", "port": 1})
        assert ((await s.stored("a"))["apiVersion"], (await s.stored("a"))["spec"]) == (
            f"{GROUP}/v1",
            {"hostPort": "x:1"},
        )
        assert s.hook.review_version == "apiextensions.k8s.io/v1"
        assert (await s.api.json("GET", f"{V1}/a", status=200))["spec"] == {"hostPort": "x:1"}
        assert (await s.api.json("GET", f"{V2}/a", status=200)) == created

        put = await s.api.json("PUT", f"{V2}/a", {**created, "spec": {"host": "x", "port": 2}}, status=200)
        assert (put["spec"], (await s.stored("a"))["spec"]) == ({"host": "x", "port": 2}, {"hostPort": "x:2"})
        patched = await s.api.json("PATCH", f"{V2}/a", {"spec": {"port": 3}}, headers=MERGE, status=200)
        assert (patched["spec"], (await s.stored("a"))["spec"]) == ({"host": "x", "port": 3}, {"hostPort": "x:3"})
        again = await s.api.json("PATCH", f"{V2}/a", {"spec": {"port": 3}}, headers=MERGE, status=200)
        assert again["metadata"]["resourceVersion"] == patched["metadata"]["resourceVersion"]
        await s.api.json("PATCH", f"{V2}/a", {"spec": {"port": "many"}}, headers=MERGE, status=422)

        applied = {"apiVersion": f"{GROUP}/v2", "kind": "Server", "spec": {"port": 4}}
        forced = await s.api.json(
            "PATCH", f"{V2}/a", applied, headers=APPLY, status=200, fieldManager="me", force="true"
        )
        assert (forced["spec"], (await s.stored("a"))["spec"]) == ({"host": "x", "port": 4}, {"hostPort": "x:4"})
        applied["spec"] = {"host": "y", "port": 5}
        await s.api.json("PATCH", f"{V2}/b", applied, headers=APPLY, status=201, fieldManager="me")
        assert (await s.api.json("GET", f"{V1}/b"))["spec"] == {"hostPort": "y:5"}

        gone = await s.api.json("DELETE", V2, fieldSelector="spec.host=y", status=200)
        assert [one["spec"] for one in gone["items"]] == [{"host": "y", "port": 5}]
        await s.api.json("DELETE", f"{V2}/a", status=200)
        assert (await s.api.json("GET", V1, status=200))["items"] == []

    converted(test)


def test_lists_tables_and_selectors_use_the_requested_version(converted: Run) -> None:
    async def test(s: Setting) -> None:
        for number in range(4):
            await s.create(f"s{number}", hostPort=f"h{number % 2}:{number}")
        listed = await s.api.json("GET", V2, status=200)
        assert [(one["apiVersion"], one["spec"]["port"]) for one in listed["items"]] == [
            (f"{GROUP}/v2", number) for number in range(4)
        ]
        chosen = await s.api.json("GET", V2, status=200, fieldSelector="spec.host=h1", limit="1")
        assert [one["metadata"]["name"] for one in chosen["items"]] == ["s1"]
        rest = await s.api.json(
            "GET", V2, status=200, fieldSelector="spec.host=h1", continue_=chosen["metadata"]["continue"]
        )
        assert [one["metadata"]["name"] for one in rest["items"]] == ["s3"]
        table = await s.api.json("GET", V2, status=200, headers=TABLE)
        assert [row["cells"][1] for row in table["rows"]] == ["h0", "h1", "h0", "h1"]

    converted(test)


def test_subresources_use_the_requested_version(converted: Run) -> None:
    async def test(s: Setting) -> None:
        await s.create("a", hostPort="x:1", replicas=2)
        scale = await s.api.json("GET", f"{V2}/a/scale", status=200)
        assert scale["spec"] == {"replicas": 2}
        await s.api.json("PATCH", f"{V2}/a/scale", {"spec": {"replicas": 3}}, headers=MERGE, status=200)
        status = await s.api.json(
            "PATCH", f"{V2}/a/status", {"spec": {"port": 9}, "status": {"phase": "Up"}}, headers=MERGE, status=200
        )
        assert (status["spec"], status["status"]) == ({"host": "x", "port": 1, "replicas": 3}, {"phase": "Up"})
        assert (await s.stored("a"))["spec"] == {"hostPort": "x:1", "replicas": 3}

    converted(test)


def test_watches_share_the_converted_objects(converted: Run) -> None:
    async def test(s: Setting) -> None:
        await s.create("a", hostPort="x:1")
        await s.create("b", hostPort="y:1")
        async with (
            s.api.watch(V2) as one,
            s.api.watch(V2) as other,
            s.api.watch(V2, fieldSelector="spec.host=y") as some,
        ):
            for events in (one, other):
                first = await events.next()
                assert (first["object"]["apiVersion"], first["object"]["spec"]) == (
                    f"{GROUP}/v2",
                    {"host": "x", "port": 1},
                )
                await events.next()
            assert await some.take(1) == [("ADDED", "b")]
            s.hook.calls.clear()
            await s.api.json("PATCH", f"{V1}/a", {"spec": {"hostPort": "y:2"}}, headers=MERGE, status=200)
            changed = [await events.next() for events in (one, other)]
            assert [event["object"]["spec"] for event in changed] == [{"host": "y", "port": 2}] * 2
            assert await some.take(1) == [("ADDED", "a")]
            await s.api.json("DELETE", f"{V1}/a", status=200)
            gone = [await events.next() for events in (one, other, some)]
            assert [(event["type"], event["object"]["spec"]) for event in gone] == [
                ("DELETED", {"host": "y", "port": 2})
            ] * 3
            assert s.hook.calls == [("v2", 1)]

    converted(test)


def test_all_objects_of_a_list_are_converted_once_in_one_call(converted: Run) -> None:
    async def test(s: Setting) -> None:
        for number in range(20):
            await s.create(f"s{number}", hostPort=f"x:{number}")
        assert s.hook.calls == []
        s.hook.gate.clear()
        lists = [asyncio.create_task(s.api.json("GET", V2, status=200)) for _ in range(3)]
        while not s.hook.calls:
            await asyncio.sleep(0)
        lists[0].cancel()  # the client of the first request disconnects
        s.hook.gate.set()
        assert [len((await one)["items"]) for one in lists[1:]] == [20, 20]
        await s.api.json("GET", V2, status=200)
        assert s.hook.calls == [("v2", 20)]

    converted(test)


def test_an_unavailable_webhook_affects_only_requests_that_need_it(converted: Run) -> None:
    async def test(s: Setting) -> None:
        await s.create("a", hostPort="x:1")
        s.hook.gate.clear()
        waiting = asyncio.create_task(s.api.json("GET", f"{V2}/a"))
        while not s.hook.calls:
            await asyncio.sleep(0)
        await s.api.json("GET", "/api/v1/namespaces", status=200)
        await s.api.json("POST", "/api/v1/namespaces/default/configmaps", s.api.config_map("a"), status=201)
        await s.api.json("PATCH", f"{V1}/a", {"spec": {"hostPort": "x:2"}}, headers=MERGE, status=200)
        assert not waiting.done()
        s.hook.gate.set()
        assert (await waiting)["spec"] == {"host": "x", "port": 1}

        unused = "https://127.0.0.1:1/convert"
        config = {"conversion": {"webhook": {"clientConfig": {"url": unused}}}}
        await s.api.json("PATCH", DEFINITION, {"spec": config}, headers=MERGE, status=200)
        await s.api.server.feed.caught_up()
        failed = await s.api.json("GET", f"{V2}/a", status=500)
        assert failed["message"] == (
            f'conversion webhook for {GROUP}/v1, Kind=Server failed: Post "{unused}": dial tcp 127.0.0.1:1:'
            " connect: connection refused"
        )
        await s.api.json("GET", V2, status=500)
        await s.create("b", host="y", port=1, status=500)
        await s.create("b", host="y", port=1, status=500, query={"dryRun": "All"})
        async with s.api.watch(V2) as events:
            assert [(event["type"], event["object"]["message"]) for event in await events.rest()] == [
                ("ERROR", failed["message"])
            ]
        async with s.api.watch(V1) as events:
            assert await events.take(1) == [("ADDED", "a")]
        # The definition and its objects can be deleted without the webhook.
        await s.api.json("DELETE", DEFINITION, status=200)
        async with s.api.watch(DEFINITION.rpartition("/")[0], fieldSelector=f"metadata.name=servers.{GROUP}") as events:
            while (await events.next())["type"] != "DELETED":
                pass

    converted(test)


def _response(**change: Any) -> Callable[[dict[str, Any]], Any]:
    return lambda review: {**review, "response": {**review["response"], **change}}


def _object(**change: Any) -> Callable[[dict[str, Any]], Any]:
    return lambda review: _response(convertedObjects=[{**review["response"]["convertedObjects"][0], **change}])(review)


def _metadata(**change: Any) -> Callable[[dict[str, Any]], Any]:
    return lambda review: _object(metadata={**review["response"]["convertedObjects"][0]["metadata"], **change})(review)


@pytest.mark.parametrize(
    ("change", "why"),
    [
        (_response(result={"status": "Failure", "message": "no way"}), " failed: no way"),
        (_response(result={}), " failed: response.result.status was '', not 'Success'"),
        (_response(uid="1"), ' failed: expected response.uid="'),
        (_response(convertedObjects=[]), " returned 0 objects, expected 1"),
        (lambda review: {**review, "response": None}, " failed: no response provided"),
        (lambda review: {**review, "kind": "X"}, " failed: expected webhook response of apiextensions.k8s.io/v1"),
        (lambda review: [], " failed: expected webhook response of apiextensions.k8s.io/v1"),
        (_object(apiVersion="a/b"), " returned invalid object at index 0: invalid groupVersion"),
        (_object(kind="X"), " returned invalid object at index 0: invalid kind (expected Server, received X)"),
        (_object(metadata=None), " returned invalid metadata: missing metadata in converted object"),
        (_metadata(name="b"), " returned invalid object: must have the same name: a != b"),
        (_metadata(uid="b"), " returned invalid object: must have the same UID"),
        (_metadata(labels={"a": 1}), " returned invalid metadata: metadata.labels[a] must be a string"),
        (_metadata(labels={"a": "?"}), " returned invalid metadata: metadata.labels: Invalid value"),
    ],
)
def test_invalid_responses_of_the_webhook_are_errors(converted: Run, change: Any, why: str) -> None:
    async def test(s: Setting) -> None:
        await s.create("a", hostPort="x:1")
        s.hook.change = change
        failed = await s.api.json("GET", f"{V2}/a", status=500)
        assert failed["message"].startswith(f"conversion webhook for {GROUP}/v1, Kind=Server{why}")
        s.hook.change = lambda review: review
        await s.api.json("GET", f"{V2}/a", status=200)

    converted(test)


def test_the_webhook_can_change_only_labels_and_annotations(converted: Run) -> None:
    async def test(s: Setting) -> None:
        created = await s.create("a", hostPort="x:1")
        s.hook.change = _metadata(
            labels={"a": "b"}, annotations={"c": "d"}, finalizers=["x/y"], generation=9, creationTimestamp=None
        )
        seen = (await s.api.json("GET", f"{V2}/a", status=200))["metadata"]
        assert (seen.pop("labels"), seen.pop("annotations")) == ({"a": "b"}, {"c": "d"})
        assert seen == created["metadata"]

    converted(test)


def test_an_old_review_version_and_a_new_storage_version(converted: Run) -> None:
    async def test(s: Setting) -> None:
        await s.create("a", hostPort="x:1")
        moved = await s.api.json("GET", DEFINITION)
        moved["spec"]["versions"][0]["storage"], moved["spec"]["versions"][1]["storage"] = False, True
        changed = await s.api.json("PUT", DEFINITION, moved, status=200)
        assert changed["status"]["storedVersions"] == ["v1", "v2"]
        await s.api.server.feed.caught_up()
        assert (await s.api.json("GET", f"{V1}/a", status=200))["spec"] == {"hostPort": "x:1"}
        assert s.hook.calls == []  # the stored version is still v1
        seen = await s.api.json("GET", f"{V2}/a", status=200)
        assert s.hook.review_version == "apiextensions.k8s.io/v1beta1"
        await s.api.json("PUT", f"{V2}/a", seen, status=200)
        assert (await s.stored("a"))["apiVersion"] == f"{GROUP}/v2"

    converted(test, conversionReviewVersions=["v1beta1"])


def test_an_apiserver_starts_without_the_webhook(api_server: ServeApi, establish: Any, tmp_path: Path) -> None:
    async def main() -> None:
        env = Env(SystemClock(), random.Random(1))
        storage = LocalStorage.memory(env)
        async with asyncio.timeout(60):
            async with tls_server(Hook().handle, tmp_path / "hook") as server, api_server(env, storage) as api:
                setting = Setting(api, Hook(), server)
                await establish(api, setting.definition())
                await setting.create("a", hostPort="x:1")
            async with api_server(env, storage) as api:
                assert (await api.json("GET", f"{V1}/a", status=200))["spec"] == {"hostPort": "x:1"}
                await api.json("GET", f"{V2}/a", status=500)

    asyncio.run(main())


def test_admission_webhooks_get_objects_in_the_version_of_their_rule(converted: Run) -> None:
    async def test(s: Setting) -> None:
        rule = {"operations": ["*"], "apiGroups": [GROUP], "apiVersions": ["v2"], "resources": ["servers"]}
        condition = {"name": "port", "expression": "object == null || object.spec.port < 10"}
        await s.api.json(
            "POST",
            "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
            {
                "metadata": {"name": "v"},
                "webhooks": [
                    {
                        "name": "v.example.com",
                        "clientConfig": {"url": "https://127.0.0.1:1/"},
                        "rules": [rule],
                        "matchConditions": [condition],
                        "sideEffects": "None",
                        "admissionReviewVersions": ["v1"],
                    }
                ],
            },
            status=201,
        )
        await s.api.server.feed.caught_up()
        await s.create("a", hostPort="x:10")
        rejected = await s.create("b", hostPort="x:9", status=500)
        assert 'failed calling webhook "v.example.com": failed to call webhook: Post' in rejected["message"]

    converted(test)


def test_a_manager_can_change_the_version_that_it_applies(converted: Run) -> None:
    async def test(s: Setting) -> None:
        applied = {"apiVersion": f"{GROUP}/v1", "kind": "Server", "spec": {"hostPort": "x:1", "replicas": 3}}
        await s.api.json("PATCH", f"{V1}/a", applied, headers=APPLY, status=201, fieldManager="me")
        applied = {"apiVersion": f"{GROUP}/v2", "kind": "Server", "spec": {"host": "y"}}
        seen = await s.api.json("PATCH", f"{V2}/a", applied, headers=APPLY, status=200, fieldManager="me")
        assert seen["spec"] == {"host": "y", "port": 1}
        (entry,) = seen["metadata"]["managedFields"]
        assert (entry["apiVersion"], entry["fieldsV1"]) == (f"{GROUP}/v2", {"f:spec": {"f:host": {}}})

    converted(test)


def test_owners_follow_a_renamed_field(converted: Run) -> None:
    async def test(s: Setting) -> None:
        async def apply(manager: str, version: str, status: int, **spec: Any) -> Any:
            body = {"apiVersion": f"{GROUP}/{version}", "kind": "Server", "spec": spec}
            path = f"{V1 if version == 'v1' else V2}/a"
            return await s.api.json("PATCH", path, body, headers=APPLY, status=status, fieldManager=manager)

        await apply("one", "v1", 201, hostPort="x:2")
        await apply("one", "v1", 200, hostPort="x:1")
        assert s.hook.calls == []
        assert (await apply("two", "v2", 409, port=2))["details"]["causes"][0]["field"] == ".spec.hostPort"
        await apply("two", "v2", 200, host="x", port=1)
        assert (await apply("one", "v1", 200, replicas=1))["spec"] == {"hostPort": "x:1", "replicas": 1}
        assert (await apply("two", "v1", 200, replicas=1))["spec"] == {"replicas": 1}

        await apply("two", "v2", 200, host="x", port=1)
        patched = await s.api.json("PATCH", f"{V1}/a", {"spec": {"hostPort": "x:2"}}, headers=MERGE, status=200)
        owners = {entry["manager"]: entry["fieldsV1"] for entry in patched["metadata"]["managedFields"]}
        assert owners["two"] == {"f:spec": {"f:host": {}}}

        s.hook.change = lambda _: {}
        await apply("one", "v1", 500, replicas=2)
        await s.api.json("PATCH", f"{V1}/a", {"spec": {"replicas": 2}}, headers=MERGE, status=200)

    converted(test)
