"""Tests that no request causes a 5xx response or returns an object of another path."""

import asyncio
import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.characters import CHARACTERS
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi, ServeApi
from tests.support.effort import choose
from tests.support.faults.virtual import VirtualLoop, virtual_env

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"{",
        b"null",
        b"[]",
        b"5",
        b'"text"',
        b"\xff\xfe",
        b'{"metadata":{"name":"a"},"data":NaN}',
        b'{"metadata":{"name":"a"},"data":{"k":1e400}}',
        b'{"metadata":[]}',
        b'{"metadata":{"name":5}}',
        b'{"metadata":{"name":"a","labels":{"k":5}}}',
        b'{"metadata":{"name":"a"},"data":{"k":{}}}',
        b'{"kind":5,"metadata":{"name":"a"}}',
        b'{"apiVersion":{},"metadata":{"name":"a"}}',
        b"[" * 100_000,
        b'{"a":' * 5_000 + b"1" + b"}" * 5_000,
    ],
)
def test_invalid_bodies_are_rejected(with_api: RunWithApi, body):
    async def main(api: Api) -> None:
        rejected = await api.json("POST", CONFIG_MAPS, body)
        assert rejected["code"] == 400, rejected

    with_api(main)


@pytest.mark.parametrize(
    ("metadata", "code"),
    [
        ({}, 422),
        ({"name": ""}, 422),
        ({"name": "A"}, 422),
        ({"name": "a/b"}, 422),
        ({"name": ".."}, 422),
        ({"name": "a" * 254}, 422),
        ({"name": "a", "labels": {"-": "x"}}, 422),
    ],
)
def test_invalid_names_and_labels_are_rejected(with_api: RunWithApi, metadata, code):
    async def main(api: Api) -> None:
        rejected = await api.json("POST", CONFIG_MAPS, {"metadata": metadata})
        assert rejected["code"] == code, rejected
        assert rejected["details"]["causes"]

    with_api(main)


@pytest.mark.parametrize(
    "path",
    [
        "/api",
        "/api/",
        "/apis/",
        "/api/v1/",
        "/api/v2",
        "/api/v1/nonsense",
        "/apis/apps",
        "/apis/nope/v1/x",
        "/nonsense",
        "/api/v1/namespaces/default/nodes",
        "//",
        "/api/v1/namespaces//configmaps",
        "/openapi/v3/apis/nope/v1",
        "/livez/nope",
    ],
)
def test_unusual_paths_cause_no_internal_error(with_api: RunWithApi, path):
    async def main(api: Api) -> None:
        response = await api.request("GET", path)
        assert response.status in (200, 400, 404), response.body

    with_api(main)


def test_names_in_paths_stay_in_their_namespace(with_api: RunWithApi) -> None:
    """`..` and encoded slashes are parts of a name. They cannot lead to another key, and no object has such a name."""

    async def main(api: Api) -> None:
        await api.json("POST", "/api/v1/namespaces/kube-system/secrets", {"metadata": {"name": "s"}}, status=201)
        for name in ("..", "../kube-system/s", "%2e%2e", "a/../../kube-system/s"):
            response = await api.request("GET", f"/api/v1/namespaces/default/secrets/{name}")
            assert response.status in (404, 405), name

    with_api(main)


def test_unsupported_methods_are_rejected(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for method in ("TRACE", "OPTIONS", "CONNECT", "BREW"):
            assert (await api.request(method, CONFIG_MAPS)).status == 405
        assert (await api.request("DELETE", "/api/v1/namespaces")).status == 405
        assert (await api.request("POST", "/version", {})).status == 405

    with_api(main)


def test_unsupported_media_types_and_invalid_yaml_are_rejected(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        body = b'{"metadata":{"name":"a"}}'
        for kind in ("text/plain", "application/cbor", "application/xml"):
            assert (await api.request("POST", CONFIG_MAPS, body, headers={"content-type": kind})).status == 415
        assert (
            await api.request(
                "POST",
                CONFIG_MAPS,
                b"metadata: {name: a}\ndata: {k: v}\n",
                headers={"content-type": "application/yaml"},
            )
        ).status == 201
        for bad in (b"- - -\n" * 3, b"a: [", b"a: " + b"[" * 10_000):
            assert (
                await api.request("POST", CONFIG_MAPS, bad, headers={"content-type": "application/yaml"})
            ).status == 400, bad[:20]
        # Only the tags of JSON's types have a meaning. Others are ignored, so this is an object without a name.
        tagged = b"!!python/object:os.system {}"
        assert (
            await api.request("POST", CONFIG_MAPS, tagged, headers={"content-type": "application/yaml"})
        ).status == 422
        for value, text in ((b".nan", "NaN"), (b"-.inf", "-Inf")):
            pod = b"{metadata: {name: a}, spec: {priority: " + value + b", containers: [{name: c, image: i}]}}"
            rejected = await api.json(
                "POST", "/api/v1/namespaces/default/pods", pod, headers={"content-type": "application/yaml"}, status=400
            )
            assert rejected["message"] == f"error converting YAML to JSON: json: unsupported value: {text}"
        assert (await api.request("POST", CONFIG_MAPS, b" " * 4_000_000)).status == 413

    with_api(main)


def test_internal_errors_contain_no_details(
    with_api: RunWithApi, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def main(api: Api) -> None:
        async def broken(key):
            raise ZeroDivisionError("secret detail")

        monkeypatch.setattr(api.server.feed, "caught_up", lambda: broken(""))
        rejected = await api.json("GET", CONFIG_MAPS, status=500)
        assert "secret" not in rejected["message"]
        assert "secret detail" in caplog.text

    with_api(main)


def test_requests_without_identity_or_permission_are_rejected(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        nobody = await api.server.handle(Request("GET", CONFIG_MAPS))
        assert nobody.status == 403, "the user is anonymous, who cannot list"
        wrong = await api.server.handle(Request("GET", CONFIG_MAPS, headers={"authorization": "Bearer wrong"}))
        assert wrong.status == 401
        rejected = await api.json("GET", CONFIG_MAPS, user=UserInfo("ann", ("system:authenticated",)), status=403)
        assert (
            rejected["message"]
            == 'configmaps is forbidden: User "ann" cannot list resource "configmaps" in API group "" in the namespace'
            ' "default"'
        )

    with_api(main)


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(CHARACTERS, max_size=5),
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(
            st.sampled_from(
                ["metadata", "spec", "name", "labels", "template", "containers", "replicas", "selector", "x"]
            ),
            inner,
            max_size=4,
        )
    ),
    max_leaves=20,
)
QUERY = st.dictionaries(
    st.sampled_from(
        [
            "limit",
            "continue",
            "labelSelector",
            "fieldSelector",
            "resourceVersion",
            "resourceVersionMatch",
            "dryRun",
            "fieldValidation",
            "propagationPolicy",
        ]
    ),
    st.text(CHARACTERS, max_size=8),
    max_size=3,
)
CONTENT = st.sampled_from(
    [
        "application/json",
        "application/yaml",
        "application/merge-patch+json",
        "application/json-patch+json",
        "application/strategic-merge-patch+json",
        "application/vnd.kubernetes.protobuf",
    ]
)


REQUEST = st.tuples(
    st.sampled_from(["POST", "PUT", "PATCH", "DELETE", "GET"]),
    st.sampled_from([DEPLOYMENTS, f"{DEPLOYMENTS}/d", f"{DEPLOYMENTS}/d/scale", f"{DEPLOYMENTS}/d/status"]),
    JSON,
    QUERY,
    CONTENT,
)


def test_random_requests_cause_no_internal_error(api_server: ServeApi) -> None:
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
    deployment = {"metadata": {"name": "d"}, "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template}}
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        running = api_server(virtual_env(0))
        api = runner.run(running.__aenter__())

        @settings(max_examples=choose(50, search=400))
        @given(REQUEST)
        def sent(request):
            method, path, body, query, content = request
            runner.run(api.request("POST", DEPLOYMENTS, deployment))
            response = runner.run(
                api.request(method, path, json.dumps(body).encode(), headers={"content-type": content}, **query)
            )
            # In upstream too, a request for a future resourceVersion times out with 504.
            assert response.status < 500 or response.status == 504, response.body

        try:
            sent()
        finally:
            runner.run(running.__aexit__(None, None, None))


def test_a_deeply_nested_object_is_rejected_or_can_be_listed_and_deleted(with_api: RunWithApi) -> None:
    path = "/apis/apps/v1/namespaces/default/controllerrevisions"
    table = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}

    async def test(api: Api) -> None:
        data: dict = {}
        for depth in range(1, 250):
            data = {"a": data}
            if depth in (200, 230, 245, 249):
                revision = {"metadata": {"name": "deep"}, "revision": 1, "data": data}
                await api.json("POST", path, revision, status=201 if depth < 240 else 400)
                await api.json("GET", path, includeObject="Object", headers=table, status=200)
                await api.json("DELETE", f"{path}/deep", status=200 if depth < 240 else 404)

    with_api(test)
