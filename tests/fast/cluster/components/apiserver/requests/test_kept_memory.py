"""With the audit policy of the roles, a finished request keeps nothing, and a refused one is not read."""

import asyncio
import itertools
from types import SimpleNamespace

import orjson
import pytest

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.audit.auditor import auditor_from_flags
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.nodes.tunnel import report_errors
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.provisioning.paths import ROOT
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi, ServeApi
from tests.support.effort import choose
from tests.support.growth.cycles import find_cycles

PATH = "/api/v1/namespaces/default/serviceaccounts"
BODIES = (
    b"{",
    b"a: [",
    b"a: &a [*a]",
    b"k8s\0\xff",
    b'{"a":1,"a":2}',
    b'[{"op":"remove","path":"/missing"}]',
    *(
        orjson.dumps({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "a"} | metadata})
        for metadata in (
            {},
            {"name": "Wrong"},
            {"labels": 1},
            {"unknown": 1},
            {"resourceVersion": "1"},
            {"creationTimestamp": "x"},
        )
    ),
)
FORMS = (
    *(("POST", "", form) for form in ("json", "yaml", "vnd.kubernetes.protobuf", "unknown")),
    *(("PATCH", "/a", f"{form}-patch+json") for form in ("json", "merge", "strategic-merge")),
    ("PATCH", "/a", "apply-patch+yaml"),
    ("PUT", "/a", "json"),
    ("POST", "/a/token", "json"),
    ("DELETE", "/missing", "json"),
    ("GET", "", "json"),
)


@pytest.mark.parametrize("padding", [0, 30_000], ids=["on the loop", "in a thread"])
def test_a_finished_request_needs_no_garbage_collection(api_server: ServeApi, tmp_path, padding):
    flags = ApiServerFlags(
        etcd_servers=["http://127.0.0.1:1"],
        audit_policy_file=str(ROOT / "templates/audit-policy.yaml"),
        audit_log_path=str(tmp_path / "audit.log"),
    )

    async def send(api: Api, method: str, suffix: str, form: str, body: bytes) -> None:
        headers = {"content-type": f"application/{form}"}
        await api.request(method, PATH + suffix, body + b" " * padding, headers=headers, fieldManager="a")

    async def main():
        env, kept = Env(), {}
        async with api_server(env, auditor=auditor_from_flags(flags, env)) as api:
            for form, body in itertools.product(FORMS, BODIES[:: choose(4, search=1)] if padding else BODIES):
                await send(api, *form, body)  # imports modules
                with find_cycles() as cycles:
                    await send(api, *form, body)
                    await api.request("GET", PATH, user=UserInfo("nobody"))
                    async with api.watch(PATH):
                        await asyncio.sleep(0)
                kept |= dict.fromkeys(cycles, (*form, body))
            await api.server.auditor.close()
        assert not kept, "\n".join(map(str, kept.items()))

    asyncio.run(main())


@pytest.mark.parametrize(("headers", "user"), [({}, None), ({"authorization": "Bearer x"}, None), ({}, UserInfo("a"))])
def test_the_body_of_a_refused_client_is_not_read(with_api: RunWithApi, headers, user):
    async def receive(request: Request) -> None:
        raise AssertionError("the body was requested")

    async def story(api: Api) -> None:
        response = await api.server.handle(Request("POST", PATH, {}, headers, direct_user=user, receive_body=receive))
        assert response.status in (401, 403)

    with_api(story)


def test_a_failed_tunnel_needs_no_garbage_collection():
    async def fail(client):
        async with report_errors(client):
            raise BadRequest("no such container")

    client = SimpleNamespace(writer=SimpleNamespace(write=len, drain=lambda: asyncio.sleep(0)))
    with find_cycles() as cycles:
        asyncio.run(fail(client))
    assert "BadRequest" not in cycles
