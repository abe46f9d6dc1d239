"""Access to the secure port of a component with a real apiserver and RBAC, over TLS."""

import asyncio
import ssl
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import aiohttp
import orjson
import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.errors import InternalError
from k8sfromscratch.api.registry import CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.client.delegated_access import REVIEW_TIMEOUT_S, DelegatedAccess, Lifetimes, path_guard
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.budget import Account, Budget
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.secure_port import secure_port
from k8sfromscratch.component_base.tls.contexts import TlsFiles, client_context
from k8sfromscratch.components.apiserver import app
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.identity.security_flags import from_flags
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.components.pki.config import PkiSpec
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from tests.support.programs.ports import free_port

PKI = {
    "authorities": [{"name": "ca", "common_name": "ca"}],
    "certificates": [
        {"name": "monitor", "authority": "ca", "common_name": "monitor", "organizations": ["system:monitoring"]},
        {"name": "ann", "authority": "ca", "common_name": "ann"},
        {"name": "root", "authority": "ca", "common_name": "root", "organizations": ["system:masters"]},
    ],
    "key_pairs": [{"name": "sa", "algorithm": "ec"}],
}


async def token_of(client: Client, name: str) -> str:
    await client.create(
        SERVICE_ACCOUNTS,
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name, "namespace": "default"}},
    )
    reply = await client.raw(
        "POST",
        SERVICE_ACCOUNTS.path("default", name, "token"),
        headers={"Content-Type": "application/json"},
        body=b'{"spec":{}}',
    )
    return str(orjson.loads(reply.body)["status"]["token"])


async def allow_metrics(client: Client, service_account: str) -> None:
    """Creates the objects of Prometheus' published manifests."""
    rbac = "rbac.authorization.k8s.io"
    rules = [{"nonResourceURLs": ["/metrics"], "verbs": ["get"]}]
    await client.create(
        CLUSTER_ROLES,
        {"apiVersion": f"{rbac}/v1", "kind": "ClusterRole", "metadata": {"name": "prometheus"}, "rules": rules},
    )
    binding = {
        "apiVersion": f"{rbac}/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": "prometheus"},
        "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "prometheus"},
        "subjects": [{"kind": "ServiceAccount", "name": service_account, "namespace": "default"}],
    }
    await client.create(CLUSTER_ROLE_BINDINGS, binding)


@pytest.mark.parametrize("component", ["kube-scheduler", "kube-controller-manager"])
def test_metrics_need_permission_and_health_does_not(tmp_path: Path, component: str) -> None:
    async def main() -> None:
        ensure(tmp_path, PkiSpec.model_validate(PKI), datetime.now(UTC))
        env = Env()
        flags = ApiServerFlags(
            etcd_servers=["http://127.0.0.1:1"],
            authorization_mode=["RBAC"],
            service_account_issuer=["https://issuer.example"],
            service_account_key_file=[str(tmp_path / "sa.pub")],
            service_account_signing_key_file=str(tmp_path / "sa.key"),
        )
        apiserver = ApiServer(
            LocalStorage.memory(env), env, app.build_options(flags, env, from_flags(flags, env, address="127.0.0.1:1"))
        )
        await apiserver.start()
        admin = Client(DirectTransport(apiserver.handle, LOOPBACK))
        stranger = await token_of(admin, "stranger")
        prometheus = await token_of(admin, "prometheus")
        await allow_metrics(admin, "prometheus")
        own = Client(DirectTransport(apiserver.handle, UserInfo(f"system:{component}", ("system:authenticated",))))
        port = free_port()
        ports = SimpleNamespace(
            bind_address="127.0.0.1",
            secure_port=port,
            tls_cert_file="",
            tls_private_key_file="",
            client_ca_file=f"{tmp_path}/ca.crt",
            profiling=component == "kube-scheduler",
        )

        async def status(path: str, token: str = "", certificate: str = "") -> int:
            files = TlsFiles(f"{tmp_path}/{certificate}.crt", f"{tmp_path}/{certificate}.key") if certificate else None
            context: ssl.SSLContext = client_context(files=files, insecure=True)
            headers = {"Authorization": f"Bearer {token}"} if token else {}
            async with (
                aiohttp.ClientSession() as session,
                session.get(f"https://127.0.0.1:{port}{path}", headers=headers, ssl=context) as reply,
            ):
                await reply.read()
                return reply.status

        async with secure_port(component, ports, env, CollectorRegistry(), path_guard(DelegatedAccess(own, env))):
            assert [await status(path) for path in ("/healthz", "/livez", "/readyz", "/healthz/ping")] == [200] * 4
            assert [await status(path) for path in ("/metrics", "/", "//metrics")] == [403] * 3
            assert [await status("/metrics", token) for token in (prometheus, stranger, "none.of.ours")] == [
                200,
                403,
                401,
            ]
            assert [await status("/metrics", certificate=name) for name in ("monitor", "ann")] == [200, 403]
            for path in ("/debug/pprof", "/debug/pprof/goroutine"):
                served = 200 if ports.profiling else 404
                assert [await status(path, certificate=name) for name in ("root", "ann")] == [served, 403]
            assert await status("/debug/pprof/heap", certificate="root") == 404
            await apiserver.stop()
            assert await status("/healthz") == 200

    asyncio.run(main())


@pytest.mark.parametrize("fault", ["refuse", "hang"])
def test_without_the_apiserver_access_ends_when_the_cached_reviews_expire(virtually: Callable, fault: str) -> None:
    async def story(world: Any) -> None:
        token = await token_of(world.client, "prometheus")
        await allow_metrics(world.client, "prometheus")
        await asyncio.sleep(1)  # the authorizer watches roles
        check = path_guard(DelegatedAccess(world.distant, world.env))
        scrape = Request("GET", "/metrics", headers={"authorization": f"Bearer {token}"})
        await check(scrape)
        world.network.fault = fault
        await asyncio.sleep(Lifetimes().token_s - 1)
        await check(scrape)
        await asyncio.sleep(1)
        for request, review in ((scrape, "TokenReview"), (Request("GET", "/metrics"), "SubjectAccessReview")):
            async with asyncio.timeout(REVIEW_TIMEOUT_S + 1):
                with pytest.raises(
                    InternalError,
                    match=f"access cannot be checked, because the apiserver did not answer a {review}: .+",
                ):
                    await check(request)
        world.network.fault = None
        await check(scrape)

    virtually(story)


def test_the_service_accounts_of_a_namespace_share_one_part_of_the_budget(virtually: Callable) -> None:
    async def story(world: Any) -> None:
        token = await token_of(world.client, "prometheus")
        await allow_metrics(world.client, "prometheus")
        await asyncio.sleep(1)  # the authorizer watches roles
        account = Account({"strangers": Budget(), "users": Budget()}, "127.0.0.1", lambda: None)
        scrape = Request("GET", "/metrics", headers={"authorization": f"Bearer {token}"}, account=account)
        await path_guard(DelegatedAccess(world.distant, world.env))(scrape)
        assert account.owner == "system:serviceaccount:default"

    virtually(story)
