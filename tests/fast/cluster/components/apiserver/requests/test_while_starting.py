"""While the apiserver starts, it answers 503. Clients do not repeat a request after 401 or 403."""

import asyncio

import orjson
import pytest

from k8sfromscratch.api.registry import SERVICE_ACCOUNTS, find_kind
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from tests.support.faults.virtual import run_virtual

MAPS = "/api/v1/namespaces/default/configmaps"
TOKENS = {
    "ann": UserInfo("ann", ("system:authenticated",)),
    "bob": UserInfo("bob", ("system:authenticated",)),
    "admin": UserInfo("admin", ("system:masters",)),
}
BINDING = {
    "metadata": {"name": "admins"},
    "subjects": [{"kind": "User", "name": "ann"}, {"kind": "ServiceAccount", "name": "app", "namespace": "default"}],
    "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
}


async def get(server: ApiServer, path: str, token: str, headers: dict[str, str] | None = None) -> Response:
    response = await server.handle(Request("GET", path, {}, {"authorization": f"Bearer {token}", **(headers or {})}))
    assert isinstance(response, Response)
    return response


async def prepare_store(server: ApiServer) -> str:
    """Makes ann and a service account administrators. Returns the token of the account."""
    await server.start()
    admin = Client(DirectTransport(server.handle, LOOPBACK))
    await admin.create(find_kind("rbac.authorization.k8s.io/v1", "ClusterRoleBinding"), BINDING)
    await admin.create(SERVICE_ACCOUNTS, {"metadata": {"name": "app"}}, namespace="default")
    await server.feed.caught_up()
    path = "/api/v1/namespaces/default/serviceaccounts/app/token"
    headers = {"authorization": "Bearer admin", "content-type": "application/json"}
    response = await server.handle(Request("POST", path, {}, headers, b'{"spec": {}}'))
    await server.stop()
    return orjson.loads(response.body)["status"]["token"]


@pytest.mark.parametrize(
    ("path", "token", "headers", "later"),
    [
        (MAPS, "ann", {}, 200),
        (MAPS, "account", {}, 200),
        (MAPS, "ann", {"impersonate-user": "ann"}, 200),
        ("/version", "ann", {}, 200),
        ("/apis", "admin", {}, 200),
        (MAPS, "bob", {}, 403),
        (MAPS, "unknown", {}, 401),
    ],
)
def test_a_client_is_asked_to_retry_until_the_caches_are_filled(
    path: str, token: str, headers: dict[str, str], later: int
) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        key = pki.make_key()
        account_token = await prepare_store(embedded(storage, env, signing_key=key, tokens=TOKENS))
        sent_token = account_token if token == "account" else token
        server = embedded(storage, env, signing_key=key, tokens=TOKENS)
        early = await get(server, path, sent_token, headers)
        assert (early.status, early.headers.get("Retry-After")) == (503, "1")
        await server.start()
        try:
            assert (await get(server, path, sent_token, headers)).status == later
        finally:
            await server.stop()

    run_virtual(main)


def test_a_new_cluster_forbids_nothing_before_it_has_its_default_roles() -> None:
    async def main(env: Env) -> None:
        server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key(), tokens=TOKENS)
        starting = asyncio.create_task(server.start())
        statuses = set()
        while not starting.done():
            statuses.add((await get(server, "/api", "ann")).status)
            await asyncio.sleep(0)
        await server.stop()
        assert statuses - {200} == {503}

    run_virtual(main)
