"""Service accounts of the controllers: their tokens and permissions, and the renewal of expired or deleted ones."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import jwt
import pytest
import yaml

from k8sfromscratch.api.errors import Forbidden
from k8sfromscratch.api.registry import CONFIG_MAPS, DEPLOYMENTS, REPLICA_SETS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, DirectTransport, TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.components.apiserver import app
from k8sfromscratch.components.apiserver.bootstrap.rbac import POLICY
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.identity.security_flags import from_flags
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.controller_manager.app import run
from k8sfromscratch.components.controller_manager.config import ControllerManagerFlags
from k8sfromscratch.components.controller_manager.identities import NAMESPACE, OWN, AccountTransport, account_of
from k8sfromscratch.components.controller_manager.table import CONTROLLERS
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.components.pki.config import PkiSpec
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from tests.support.faults.faulty_transport import FaultyTransport
from tests.support.faults.virtual import run_virtual

ACCOUNT = "deployment-controller"
PKI = {
    "authorities": [{"name": "ca", "common_name": "ca"}],
    "certificates": [
        {
            "name": "server",
            "authority": "ca",
            "common_name": "kube-apiserver",
            "usages": ["server"],
            "ip_addresses": ["127.0.0.1"],
        },
        {"name": "manager", "authority": "ca", "common_name": "system:kube-controller-manager"},
    ],
    "key_pairs": [{"name": "sa", "algorithm": "ec"}],
}
OWNER = UserInfo("system:kube-controller-manager", ("system:authenticated",))


@dataclass(frozen=True)
class World:
    controller: Client
    admin: Client
    network: FaultyTransport
    """Network of the controller manager's own client."""

    @property
    def tokens_requested(self) -> int:
        return self.network.asked.count(f"POST {SERVICE_ACCOUNTS.path(NAMESPACE, ACCOUNT, 'token')}")


def play(story: Callable[[World], Awaitable[None]]) -> None:
    async def main(env: Env) -> None:
        server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
        await server.start()
        try:
            network = FaultyTransport(DirectTransport(server.handle, OWNER))
            owner = Client(network)
            await story(
                World(
                    Client(AccountTransport(DirectTransport(server.handle, None), owner, ACCOUNT, env.clock)),
                    Client(DirectTransport(server.handle, LOOPBACK)),
                    network,
                )
            )
        finally:
            await server.stop()

    run_virtual(main)


def test_each_controller_has_an_account_with_a_role() -> None:
    """The roles are the apiserver's, or belong to an add-on."""
    folder = Path(__file__).parents[5] / "templates/manifests"
    manifest = "---\n".join((folder / name).read_text() for name in ("service-sla.yaml", "addon-starter.yaml"))
    roles = {each["metadata"]["name"] for each in yaml.safe_load_all(manifest) if each["kind"] == "ClusterRole"}
    roles |= {obj["metadata"]["name"] for _, obj in POLICY}
    accounts = {name.removeprefix("system:controller:") for name in roles}
    assert {account_of(name) for name in CONTROLLERS} - accounts == {OWN}


def test_a_controller_has_exactly_the_permissions_of_its_role() -> None:
    async def story(world: World) -> None:
        await asyncio.gather(*(world.controller.list(DEPLOYMENTS) for _ in range(10)))
        assert world.tokens_requested == 2  # the first request found no account
        with pytest.raises(Forbidden, match="system:serviceaccount:kube-system:deployment-controller"):
            await world.controller.list(CONFIG_MAPS)

    play(story)


def test_a_token_is_renewed_before_it_expires() -> None:
    async def story(world: World) -> None:
        for _ in range(5):
            await world.controller.list(DEPLOYMENTS)
            await asyncio.sleep(1800)
        assert 3 <= world.tokens_requested - 1 <= 5

    play(story)


def test_a_new_token_is_requested_after_the_account_was_deleted() -> None:
    async def story(world: World) -> None:
        await world.controller.list(DEPLOYMENTS)
        await world.admin.delete(SERVICE_ACCOUNTS, ACCOUNT, NAMESPACE)
        await asyncio.sleep(60)  # the apiserver caches valid tokens for some seconds
        await world.controller.list(DEPLOYMENTS)
        assert (await world.admin.get(SERVICE_ACCOUNTS, ACCOUNT, NAMESPACE))["metadata"]["name"] == ACCOUNT

    play(story)


def test_a_request_without_a_token_fails_as_not_connected() -> None:
    async def story(world: World) -> None:
        world.network.fault = "refuse"
        with pytest.raises(TransportError):
            await world.controller.get(DEPLOYMENTS, "web", "default")

    play(story)


def test_the_process_uses_the_tokens_of_its_controllers(tmp_path: Path) -> None:
    """Uses TLS and an apiserver that accepts only certificates and tokens."""
    ensure(tmp_path, PkiSpec.model_validate(PKI), datetime.now(UTC))
    writers: dict[str, str] = {}

    async def main() -> None:
        env = Env()
        flags = ApiServerFlags(
            etcd_servers=["http://127.0.0.1:1"],
            authorization_mode=["RBAC"],
            client_ca_file=f"{tmp_path}/ca.crt",
            service_account_issuer=["https://issuer.example"],
            service_account_key_file=[f"{tmp_path}/sa.pub"],
            service_account_signing_key_file=f"{tmp_path}/sa.key",
        )
        apiserver = ApiServer(
            LocalStorage.memory(env), env, app.build_options(flags, env, from_flags(flags, env, address="127.0.0.1:1"))
        )

        async def handle(request: Request) -> Response | Upgrade:
            if request.method == "POST" and request.path == REPLICA_SETS.path("default"):
                token = request.headers["authorization"].removeprefix("Bearer ")
                writers["replicasets"] = jwt.decode(token, options={"verify_signature": False})["sub"]
            return await apiserver.handle(request)

        files = TlsFiles(f"{tmp_path}/server.crt", f"{tmp_path}/server.key")
        server = await serve(handle, host="127.0.0.1", port=0, tls=files, client_ca_file=f"{tmp_path}/ca.crt")
        await apiserver.start()
        config = {
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [
                {
                    "name": "c",
                    "cluster": {"server": f"https://127.0.0.1:{server.port}", "certificate-authority": "ca.crt"},
                }
            ],
            "users": [{"name": "u", "user": {"client-certificate": "manager.crt", "client-key": "manager.key"}}],
        }
        (tmp_path / "kubeconfig").write_text(yaml.safe_dump(config))
        words = [
            f"--kubeconfig={tmp_path}/kubeconfig",
            "--secure-port=0",
            "--use-service-account-credentials",
            "--controllers=deployment,replicaset",
        ]
        running = asyncio.create_task(run(ControllerManagerFlags.parse(words), env))
        template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "c", "image": "app"}]}}
        spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template}
        deployment = {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {"name": "web", "namespace": "default"},
            "spec": spec,
        }
        admin = Client(DirectTransport(apiserver.handle, LOOPBACK))
        try:
            await admin.create(DEPLOYMENTS, deployment)
            async with asyncio.timeout(60):
                while not (await admin.list(REPLICA_SETS, "default"))["items"]:
                    await asyncio.sleep(0.02)
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)
            await apiserver.stop()
            await server.close(0.1)

    asyncio.run(main())
    assert writers == {"replicasets": f"system:serviceaccount:{NAMESPACE}:{ACCOUNT}"}
