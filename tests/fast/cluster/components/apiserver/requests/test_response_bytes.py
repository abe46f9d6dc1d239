"""Headers and bytes of responses, beyond the JSON value: line breaks, indentation for people, Cache-Control."""

import orjson
import pytest

from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

NAMESPACE = "/api/v1/namespaces/default"


def is_indented(body: bytes) -> bool:
    return body == orjson.dumps(orjson.loads(body), option=orjson.OPT_INDENT_2)


def is_one_line(body: bytes) -> bool:
    return body == orjson.dumps(orjson.loads(body)) + b"\n"


@pytest.mark.parametrize(
    "path", [NAMESPACE, "/api/v1/namespaces", "/api/v1/namespaces/missing", "/api", "/apis/apps/v1", "/missing"]
)
def test_json_is_indented_only_for_browsers_and_curl(with_api: RunWithApi, path):
    async def main(api: Api) -> None:
        async def body(user_agent="kubectl/v1.37.1", accept="", **query):
            headers = {"user-agent": user_agent, "accept": accept}
            response = await api.request("GET", path, headers=headers, **query)
            assert response.headers["Cache-Control"] == "no-cache, private"
            return response.body

        assert is_one_line(await body())
        assert is_one_line(await body(pretty="false"))
        assert is_indented(await body(pretty="true"))
        assert is_indented(await body(accept="application/json;pretty=1"))
        for user_agent in ("curl/8.5.0", "Wget/1.21", "Mozilla/5.0 (X11; Linux x86_64)"):
            assert is_indented(await body(user_agent))
            assert is_one_line(await body(user_agent, pretty="0"))

    with_api(main)


def test_some_documents_are_always_indented(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for path in ("/", "/version"):
            assert is_indented((await api.request("GET", path)).body)
        # The client accepts no other format.
        rejected = await api.request("GET", NAMESPACE, headers={"accept": "image/png"})
        assert rejected.status == 406 and is_indented(rejected.body)

    with_api(main)


def test_errors_have_the_form_that_the_client_accepts(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        missing = await api.request("GET", f"{NAMESPACE}x", headers={"accept": "application/yaml"})
        assert (missing.status, missing.content_type) == (404, "application/yaml")
        assert missing.body.startswith(b"apiVersion: v1\ncode: 404\n")

    with_api(main)


def test_head_is_not_allowed_on_resources(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for path in (NAMESPACE, "/api/v1/namespaces", f"{NAMESPACE}/configmaps", f"{NAMESPACE}/status"):
            assert (await api.request("HEAD", path)).status == 405
        assert (await api.request("HEAD", "/healthz")).status == 200

    with_api(main)
