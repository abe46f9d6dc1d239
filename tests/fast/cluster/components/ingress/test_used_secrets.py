"""The controller reads the Secrets that Ingresses and Gateways use, and its token can read no others."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from k8sfromscratch.api.errors import ApiError, Forbidden
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS, INGRESSES, SECRETS, SERVICES
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.ingress import secrets
from k8sfromscratch.components.ingress.decisions.gateways.definitions import build_definitions
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.core.network.ingress.references import GATEWAYS, GRANTS, GROUP
from k8sfromscratch.core.network.ingress.secret_names import AUTH_SECRET, list_ingress_secrets
from tests.support.cluster.ingress.permissions import connect_controller
from tests.support.faults.virtual import run_virtual


def play(story: Callable[[Client, Client, Env], Awaitable[None]]) -> None:
    """The story gets the clients of an administrator and of the controller. Both namespaces have Secrets a, b and c."""

    async def main(env: Env) -> None:
        server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
        await server.start()
        try:
            admin, controller = Client(DirectTransport(server.handle, LOOPBACK)), await connect_controller(server)
            for namespace in ("default", "kube-system"):
                for name in "abc":
                    secret = {"metadata": {"name": name}, "stringData": {"auth": "first"}}
                    await admin.create(SECRETS, secret, namespace=namespace)
            await asyncio.sleep(5)
            await story(admin, controller, env)
        finally:
            await server.stop()

    run_virtual(main)


async def create_ingress(client: Client, *names: str, users: str = "") -> None:
    backend = {"service": {"name": "web", "port": {"number": 80}}}
    spec = {"defaultBackend": backend, "tls": [{"secretName": name} for name in names]}
    metadata = {"name": "web", "annotations": {AUTH_SECRET: users}}
    await client.create(INGRESSES, {"metadata": metadata, "spec": spec}, namespace="default")


def build_user(uid: str, *names: str) -> Object:
    """Builds the parts of an Ingress that UsedSecrets reads."""
    return {"metadata": {"namespace": "default", "uid": uid}, "spec": {"tls": [{"secretName": name} for name in names]}}


async def list_readable(client: Client) -> list[str]:
    await asyncio.sleep(1)
    readable = []
    for namespace in ("default", "kube-system"):
        with pytest.raises(Forbidden):
            await client.list(SECRETS, namespace)
        for name in "abc":
            try:
                await client.get(SECRETS, name, namespace)
            except Forbidden:
                continue
            readable.append(f"{namespace}/{name}")
    return readable


def test_the_token_reads_only_the_secrets_of_ingresses_and_cannot_add_one() -> None:
    async def story(admin: Client, controller: Client, env: Env) -> None:
        assert await list_readable(controller) == []
        await create_ingress(admin, "a", users="default/b")
        assert await list_readable(controller) == ["default/a", "default/b"]
        with pytest.raises(Forbidden):
            await controller.delete(SECRETS, "a", "default")
        naming = {"metadata": {"annotations": {AUTH_SECRET: "c"}}}
        with pytest.raises(ApiError, match="may not change annotations"):
            await controller.patch(INGRESSES, "web", naming, "default", subresource="status")
        await admin.patch(INGRESSES, "web", {"metadata": {"annotations": {AUTH_SECRET: "kube-system/c"}}}, "default")
        assert await list_readable(controller) == ["default/a"]
        await admin.delete(INGRESSES, "web", "default")
        assert await list_readable(controller) == []

    play(story)


@pytest.mark.parametrize(
    "metadata",
    [
        {"ownerReferences": [{"apiVersion": "v1", "kind": "ConfigMap", "name": "missing", "uid": "1"}]},
        {"finalizers": ["example.com/first", "example.com/second"]},
        {"finalizers": None},
        {"labels": {"team": "other"}},
    ],
)
def test_the_token_changes_only_the_status_of_an_ingress(metadata: Object) -> None:
    async def story(admin: Client, controller: Client, env: Env) -> None:
        await create_ingress(admin)
        await admin.patch(INGRESSES, "web", {"metadata": {"finalizers": ["example.com/first"]}}, "default")
        status = {"status": {"loadBalancer": {"ingress": [{"hostname": "a.test"}]}}}
        await controller.patch(INGRESSES, "web", status, "default", subresource="status")
        with pytest.raises(ApiError, match="or other metadata"):
            await controller.patch(INGRESSES, "web", {"metadata": metadata}, "default", subresource="status")

    play(story)


def test_a_gateway_needs_a_grant_for_the_secret_of_another_namespace() -> None:
    def build(kind: str, spec: Object) -> Object:
        return {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": {"name": "web"}, "spec": spec}

    async def story(admin: Client, controller: Client, env: Env) -> None:
        for definition in build_definitions():
            if definition["spec"]["names"]["kind"] in (GATEWAYS.kind, GRANTS.kind):
                await admin.create(CUSTOM_RESOURCE_DEFINITIONS, definition)
        await asyncio.sleep(10)
        refs = [{"name": "a"}, *({"name": name, "namespace": "kube-system"} for name in "bc")]
        listener = {"name": "https", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": refs}}
        gateway = build(GATEWAYS.kind, {"gatewayClassName": "nginx", "listeners": [listener]})
        await admin.create(GATEWAYS, gateway, namespace="default")
        assert await list_readable(controller) == ["default/a"]
        source, target = {"group": GROUP, "kind": "Gateway", "namespace": "default"}, {"group": "", "kind": "Secret"}
        grant = build(GRANTS.kind, {"from": [source], "to": [target | {"name": "b"}]})
        await admin.create(GRANTS, grant, namespace="kube-system")
        assert await list_readable(controller) == ["default/a", "kube-system/b"]

    play(story)


def test_the_service_of_a_gateway_cannot_take_over_other_addresses() -> None:
    async def story(admin: Client, controller: Client, env: Env) -> None:
        service = {"metadata": {"name": "gateway-a"}, "spec": {"ports": [{"port": 80}]}}
        await controller.create(SERVICES, service, namespace="kube-system")
        service = {"metadata": {"name": "gateway-b"}, "spec": service["spec"] | {"externalIPs": ["192.0.2.1"]}}
        with pytest.raises(ApiError, match="no external IPs"):
            await controller.create(SERVICES, service, namespace="kube-system")

    play(story)


def test_secrets_beyond_the_limit_of_watches_are_polled(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(secrets, "WATCHES_MAX", 2)

    async def story(admin: Client, controller: Client, env: Env) -> None:
        def read() -> list[bytes | None]:
            return [(secret := used.get("default", name)) and secret["data"]["auth"] for name in ("a", "d", "b")]

        await create_ingress(admin, "a", "d", "b")
        used = secrets.UsedSecrets(controller, env, lambda: None)
        async with asyncio.TaskGroup() as tasks:
            running = tasks.create_task(used.run())
            await asyncio.sleep(0)
            await used.select([build_user("web", "a", "", "x,y", "d", "b")], list_ingress_secrets, is_start=True)
            assert read() == [b"first", None, b"first"]
            await admin.delete(SECRETS, "a", "default")
            await admin.create(SECRETS, {"metadata": {"name": "d"}, "stringData": {"auth": "new"}}, namespace="default")
            await admin.patch(SECRETS, "b", {"stringData": {"auth": "second"}}, "default")
            await asyncio.sleep(1)
            assert read() == [None, b"new", b"first"]
            await asyncio.sleep(secrets.POLL_S)
            assert read() == [None, b"new", b"second"]
            await used.select([], list_ingress_secrets, is_start=False)
            assert read() == [None, None, None]
            running.cancel()

    play(story)


def test_polled_secrets_share_a_task_and_a_refused_one_delays_no_other(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(secrets, "WATCHES_MAX", 0)

    async def story(admin: Client, controller: Client, env: Env) -> None:
        await create_ingress(admin, "b")
        used = secrets.UsedSecrets(controller, env, lambda: None)
        user = build_user("web", "a", "b", *(f"other-{number}" for number in range(20)))
        async with asyncio.TaskGroup() as tasks:
            running = tasks.create_task(used.run())
            await asyncio.sleep(1)
            before = asyncio.all_tasks()
            await used.select([user], list_ingress_secrets, is_start=False)
            (polling,) = asyncio.all_tasks() - before
            await asyncio.sleep(1)
            assert used.get("default", "b") and not used.get("default", "a")
            await admin.patch(INGRESSES, "web", {"spec": user["spec"]}, "default")
            await asyncio.sleep(secrets.RETRY_S)
            assert used.get("default", "a")
            await used.select([], list_ingress_secrets, is_start=False)
            await polling
            await used.select([user], list_ingress_secrets, is_start=True)
            assert used.get("default", "a")
            running.cancel()

    play(story)


def test_a_new_secret_delays_only_the_objects_that_use_it() -> None:
    async def story(admin: Client, controller: Client, env: Env) -> None:
        async def select(*objects: Object) -> list[Object]:
            changed.clear()
            started_s = env.clock.monotonic()
            selected = await used.select(objects, list_ingress_secrets, is_start=False)
            assert env.clock.monotonic() == started_s
            return selected

        await create_ingress(admin, "a", "b")  # the controller may not read c
        changed = asyncio.Event()
        used = secrets.UsedSecrets(controller, env, changed.set)
        old, new, plain = build_user("web", "a"), build_user("web", "b"), build_user("plain")
        refused = build_user("refused", "c")
        async with asyncio.TaskGroup() as tasks:
            running = tasks.create_task(used.run())
            await asyncio.sleep(0)
            assert await used.select([old], list_ingress_secrets, is_start=True) == [old]
            assert await select(new, refused, plain) == [old, plain] and used.get("default", "a")
            await asyncio.sleep(1)
            assert changed.is_set() and await select(new, refused, plain) == [new, plain]
            assert used.get("default", "b") and not used.get("default", "a")
            await asyncio.sleep(secrets.NEW_SECRETS_S)
            assert changed.is_set() and await select(new, refused, plain) == [new, refused, plain]
            running.cancel()

    play(story)
