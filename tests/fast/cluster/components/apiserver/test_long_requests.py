"""Long lists, many watches and large writes let other requests run, and their memory has limits."""

import asyncio
import gc
import gzip
import threading
import weakref
from collections.abc import Callable
from typing import Any

import orjson
import pytest

from k8sfromscratch.api import errors
from k8sfromscratch.api.encoding import json_indent
from k8sfromscratch.api.encoding.protobuf_encode import encode
from k8sfromscratch.api.encoding.yaml_text import to_yaml
from k8sfromscratch.api.openapi import documents
from k8sfromscratch.component_base import long_work
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.long_work import INLINE_BYTES_MAX, SLICE_STEPS
from k8sfromscratch.components.apiserver.admission.decisions.pod_security.plugin import PodSecurity
from k8sfromscratch.components.apiserver.requests import info, responses, selection, transforms
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.negotiation import Output
from k8sfromscratch.components.apiserver.requests.work_size import estimate_work
from k8sfromscratch.components.apiserver.store import cache, entries
from k8sfromscratch.components.apiserver.store.scope import Scope
from k8sfromscratch.components.apiserver.verbs import object_decoder, ownership
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.cluster.apiserver.fixtures import Api, Events, RunWithApi, serving

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
METADATA = ";as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"
PROTOBUF = "application/vnd.kubernetes.protobuf"
MERGE = {"content-type": "application/merge-patch+json"}


def record_calls(monkeypatch: pytest.MonkeyPatch, owner: object, name: str, note: Callable[[], Any]) -> list[Any]:
    """Returns a list that receives the result of `note` at each call of a function."""
    notes: list[Any] = []
    function = getattr(owner, name)

    def call(*arguments: Any, **named: Any) -> Any:
        notes.append(note())
        return function(*arguments, **named)

    monkeypatch.setattr(owner, name, call)
    return notes


def test_each_form_of_a_long_list_takes_many_turns(with_api: RunWithApi, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main(api: Api) -> None:
        for index in range(3 * SLICE_STEPS):
            await api.json("POST", CONFIG_MAPS, api.config_map(f"c{index}"), status=201)
        loop: Any = asyncio.get_running_loop()
        for owner, name, accept, query in (
            (transforms.Transformer, "_build_row", TABLE, {}),
            (transforms.Transformer, "_build_partial", "application/json" + METADATA, {}),
            (entries.Entry, "protobuf", PROTOBUF, {}),
            (orjson, "loads", "application/yaml", {}),
            (json_indent, "indent_whole", "application/json", {"pretty": "true"}),
            (selection.Selection, "matches", "application/json", {"labelSelector": "a=b"}),
            (selection.Selection, "matches", "application/json", {"labelSelector": "a=b", "limit": "1"}),
        ):
            with monkeypatch.context() as patching:
                turns = record_calls(patching, owner, name, lambda: loop._turns)
                assert (await api.request("GET", CONFIG_MAPS, headers={"accept": accept}, **query)).status == 200
            assert len(set(turns)) >= 3, (name, accept, query)

    with_api(main)


@pytest.mark.parametrize("count", [0, 1, 3])
def test_a_list_that_is_converted_in_parts_has_the_bytes_of_a_whole_one(with_api: RunWithApi, count: int) -> None:
    async def main(api: Api) -> None:
        for index in range(count):
            body = api.config_map(f"c{index}", lines="a\n...\n\n", long="word " * INLINE_BYTES_MAX * (index == 1))
            body["metadata"]["annotations"] = {"last": "a\n\n"}
            await api.json("POST", CONFIG_MAPS, body, status=201)

        async def read(accept: str, **query: str) -> Any:
            return (await api.request("GET", CONFIG_MAPS, headers={"accept": accept}, **query)).body

        for form in ("", METADATA, TABLE.removeprefix("application/json")):
            whole = orjson.loads(await read("application/json" + form))
            assert await read("application/yaml" + form) == to_yaml(whole).removesuffix(b"...\n")
            if count:
                indented = orjson.dumps(whole, option=orjson.OPT_INDENT_2)
                assert await read("application/json" + form, pretty="true") == indented
        assert await read(PROTOBUF + METADATA) == encode(orjson.loads(await read("application/json" + METADATA)))

    with_api(main)


def test_table_watches_share_the_conversion_of_an_event(with_api: RunWithApi, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main(api: Api) -> None:
        async def watch(**query: str) -> Any:
            return (await api.request("GET", CONFIG_MAPS, headers={"accept": TABLE}, watch="true", **query)).body

        bodies = [*[await watch() for _ in range(20)], await watch(includeObject="None")]
        watches = [Events(body) for body in bodies]
        conversions = record_calls(monkeypatch, transforms.Transformer, "convert_object", lambda: None)
        for name in ("first", "second"):
            await api.json("POST", CONFIG_MAPS, api.config_map(name), status=201)
            tables = [(await events.next())["object"] for events in watches]
            assert {table["rows"][0]["cells"][0] for table in tables} == {name}
            assert {table["columnDefinitions"] is None for table in tables} == {name == "second"}
            assert ["object" in table["rows"][0] for table in tables] == [True] * 20 + [False]
        assert len(conversions) == 4
        for body in bodies:
            await body.aclose()

    with_api(main)


def test_watches_need_one_thread_for_a_large_event(with_api: RunWithApi, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main(api: Api) -> None:
        bodies: Any = [
            (await api.request("GET", CONFIG_MAPS, headers={"accept": TABLE}, watch="true")).body for _ in range(20)
        ]
        await api.json("POST", CONFIG_MAPS, api.config_map("large", text="x" * INLINE_BYTES_MAX), status=201)
        threads = record_calls(monkeypatch, long_work, "offload", lambda: None)
        await asyncio.gather(*(Events(body).next() for body in bodies))
        assert len(threads) == 1
        for body in bodies:
            await body.aclose()

    with_api(main)


def test_the_logs_of_all_resources_share_a_limit_in_bytes(
    with_api: RunWithApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    megabyte = 1024**2
    monkeypatch.setattr(cache, "WINDOWS_BYTES_MAX", 4 * megabyte)

    async def main(api: Api) -> None:
        created = await api.json("POST", CONFIG_MAPS, api.config_map("large", text="x" * 400_000), status=201)
        version = created["metadata"]["resourceVersion"]
        async with api.watch(CONFIG_MAPS, resourceVersion=version) as events:
            for index in range(30):
                await api.json("PATCH", f"{CONFIG_MAPS}/large", {"data": {"n": str(index)}}, headers=MERGE, status=200)
                assert (await events.next())["object"]["data"]["n"] == str(index)
        kept = api.server.catalog.find("", "v1", "configmaps").cache
        assert megabyte < sum(len(event.entry.raw) for event in kept._log) < 5.5 * megabyte
        async with api.watch(CONFIG_MAPS, resourceVersion=version) as events:
            assert (await events.next())["object"]["code"] == 410
        async with api.watch("/api/v1/serviceaccounts", resourceVersion=version, timeoutSeconds="1") as events:
            assert await events.rest() == [], "other resources keep their events"
        # A watcher that is far behind receives the events in small chunks.
        async with api.watch(CONFIG_MAPS, resourceVersion=str(kept.oldest_revision), timeoutSeconds="1") as events:
            chunks = [chunk async for chunk in events._chunks]
        assert max(map(len, chunks)) < megabyte and b"".join(chunks).count(b"\n") == len(kept._log)

    with_api(main)


def test_the_steps_of_large_requests_run_in_a_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    threads = {
        name: record_calls(monkeypatch, owner, name, threading.get_ident)
        for owner, name in (
            (object_decoder, "_check_types"),
            (object_decoder, "validate_create"),
            (object_decoder, "validate_update"),
            (ownership.Owners, "_write"),
            (PodSecurity, "validate"),
            (gzip, "compress"),
        )
    }
    pods = "/api/v1/namespaces/default/pods"

    def build_pod(name: str, size_bytes: int) -> dict[str, Any]:
        containers = [{"name": "c", "image": "i", "args": ["x" * size_bytes]}]
        return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {"containers": containers}}

    async def main() -> None:
        async with serving(Env()) as api:
            accounts = "/api/v1/namespaces/default/serviceaccounts"
            await api.json("POST", accounts, {"metadata": {"name": "default"}}, status=201)
            for name, size_bytes in (("small", 1), ("large", 10 * INLINE_BYTES_MAX)):
                for calls in threads.values():
                    calls.clear()
                pod, path = build_pod(name, size_bytes), f"{pods}/{name}"
                await api.json("POST", pods, pod, status=201)
                assert (await api.request("GET", path, headers={"accept-encoding": "gzip"})).status == 200
                patched = await api.json("PATCH", path, {"metadata": {"labels": {"a": "b"}}}, headers=MERGE, status=200)
                await api.json("PUT", path, patched, status=200)
                apply = {"content-type": "application/apply-patch+yaml"}
                await api.json("PATCH", path, pod, headers=apply, fieldManager="m", status=200)
                on_loop = {step: {ident == threading.get_ident() for ident in calls} for step, calls in threads.items()}
                expected = {step: {name == "small"} for step in threads}
                assert on_loop == (expected if name == "large" else {**expected, "compress": set()})

    asyncio.run(main())


def test_openapi_documents_are_built_in_a_thread_and_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """On an emulated master, the first `kubectl apply` blocked the apiserver until the leaders lost their leases."""
    v2, v3 = (
        record_calls(monkeypatch, documents, name, threading.get_ident)
        for name in ("build_openapi_v2", "build_v3_document")
    )

    async def main() -> None:
        async with serving(Env()) as api:
            for _ in range(2):
                index = await api.json("GET", "/openapi/v3", status=200)
                assert (await api.request("GET", "/openapi/v2")).status == 200
            assert (len(v2), len(v3)) == (1, len(index["paths"])) and threading.get_ident() not in v2 + v3

    asyncio.run(main())


@pytest.mark.parametrize(
    ("content_type", "body"),
    [
        ("application/json", b'{"metadata":{"ownerReferences":[%b]}}' % b",".join([b"{}"] * 700)),
        (PROTOBUF, encode({"apiVersion": "v1", "kind": "Pod", "spec": {"tolerations": [{}] * 1100}})),
        ("application/yaml", b"data: {a: &a x, b: *a}"),
        ("application/json-patch+json", b'[{"op":"copy","from":"/data/a","path":"/data/b"}]'),
    ],
    ids=["empty items", "empty messages", "alias", "copy"],
)
def test_a_short_body_that_can_cause_much_work_is_large(with_api: RunWithApi, content_type: str, body: bytes) -> None:
    async def main(api: Api) -> None:
        request = Request("POST", CONFIG_MAPS, {}, {"content-type": content_type}, body)
        parsed, served = info.parse(request), api.server.catalog.find("", "v1", "configmaps")
        call = Call(
            request, parsed, LOOPBACK, served, Scope(api.server.whole, served, parsed.namespace, parsed.name), Output()
        )
        assert len(body) < INLINE_BYTES_MAX < estimate_work(call)

    with_api(main)


@pytest.mark.parametrize(
    ("message", "listed"), [("bad", errors.CAUSES_MAX), ("x" * errors.CAUSES_CHARS_MAX, 1)], ids=["many", "long"]
)
def test_an_error_lists_a_limited_number_of_causes(message: str, listed: int) -> None:
    error = errors.invalid("Pod", "p", "", [errors.Cause("FieldValueInvalid", message, "spec")] * 5000)
    assert len(error.details["causes"]) == listed and error.message.endswith(f"and {5000 - listed} more]")


def test_a_deleted_definition_leaves_no_series_and_no_cache(with_api: RunWithApi) -> None:
    definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    schema = {"openAPIV3Schema": {"type": "object"}}
    spec = {
        "group": "gone.example.com",
        "scope": "Cluster",
        "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    name, widgets = "widgets.gone.example.com", "/apis/gone.example.com/v1/widgets"

    async def use(api: Api) -> None:
        async with api.watch(widgets) as events:
            widget = {"apiVersion": "gone.example.com/v1", "kind": "Widget", "metadata": {"name": "a"}}
            await api.json("POST", widgets, widget, status=201)
            assert await events.take(1) == [("ADDED", "a")]
        for path in (widgets, "/apis", "/openapi/v3/apis/gone.example.com/v1"):
            await api.json("GET", path, status=200)

    async def main(api: Api) -> None:
        await api.json("POST", definitions, {"metadata": {"name": name}, "spec": spec}, status=201)
        await asyncio.sleep(5)  # in virtual time
        await use(api)
        kept = weakref.ref(api.server.catalog.find("gone.example.com", "v1", "widgets").cache)
        assert b"gone.example.com" in (await api.request("GET", "/metrics")).body
        await api.json("DELETE", f"{definitions}/{name}", status=200)
        await asyncio.sleep(60)
        await api.json("GET", "/apis", status=200)
        assert "gone.example.com" not in str(api.server.metrics.requests._counts), "also if nobody reads the metrics"
        assert b"gone.example.com" not in (await api.request("GET", "/metrics")).body
        gc.collect()
        assert kept() is None

    with_api(main)


@pytest.mark.parametrize("size_bytes", [10, INLINE_BYTES_MAX])
def test_only_a_large_error_is_encoded_in_a_thread(size_bytes: int, monkeypatch: pytest.MonkeyPatch) -> None:
    threads = record_calls(monkeypatch, responses, "from_json", threading.current_thread)
    error, request = errors.BadRequest("a" * size_bytes), Request("GET", "/", headers={"accept": "application/yaml"})
    response = asyncio.run(responses.from_error(error, request))
    assert (response.status, response.body) == (400, to_yaml(error.status()))
    assert [thread is threading.main_thread() for thread in threads] == [size_bytes == 10]
