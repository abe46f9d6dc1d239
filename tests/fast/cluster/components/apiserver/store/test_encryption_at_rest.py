"""Tests encryption at rest: stored values, reads by clients, and changes of keys."""

import asyncio
import itertools
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.encryption.kms import KmsProvider
from k8sfromscratch.components.apiserver.encryption.service import EncryptionService
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.protocols.etcd.types import PutOp, RangeOp
from k8sfromscratch.storage.interface import KeyUnavailable
from tests.support.cluster.apiserver.encryption_at_rest import keys, secret, write
from tests.support.cluster.apiserver.fixtures import ServeApi
from tests.support.fakes.kms_plugin import KmsPluginForTests, serving_kms
from tests.support.faults.virtual import run_virtual

SECRETS = "/api/v1/namespaces/default/secrets"
WIDGETS = "/apis/example.com/v1/namespaces/default/widgets"
IDENTITY: dict[str, Any] = {"identity": {}}
CLEAR = b'{"apiVersion":"v1","kind":"Secret","metadata":{"name":"old","namespace":"default","uid":"u"},"data":{"a":"Yg=="},"type":"Opaque"}'


async def stored(storage: LocalStorage, key: str) -> bytes:
    (kv,) = (await storage.range(RangeOp(f"/registry/{key}".encode()))).kvs
    return kv.value


@pytest.mark.parametrize("scheme", ["aescbc", "aesgcm", "secretbox"])
def test_the_store_contains_no_unencrypted_secret(scheme: str, api_server: ServeApi, tmp_path: Path) -> None:
    config = write(tmp_path / "encryption.yaml", keys(scheme, "key1"), IDENTITY)

    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage, encryption_provider_config=config) as api:
            async with api.watch(SECRETS) as events:
                created = await api.json("POST", SECRETS, secret("a"), status=201)
                assert (await events.next())["object"] == created
            await api.json("POST", "/api/v1/namespaces/default/configmaps", api.config_map("a", b="c"), status=201)
            assert (await api.json("GET", f"{SECRETS}/a", status=200))["data"] == {"password": "c2VjcmV0"}
            assert (await api.json("GET", SECRETS, status=200, limit="1"))["items"] == [created]
            value = await stored(storage, "secrets/default/a")
            assert value.startswith(f"k8s:enc:{scheme}:v1:key1:".encode())
            assert b"password" not in value
            assert b'"b":"c"' in await stored(storage, "configmaps/default/a")

    run_virtual(main)


def test_unencrypted_values_are_readable_and_encrypted_with_the_next_write(
    api_server: ServeApi, tmp_path: Path
) -> None:
    config = write(tmp_path / "encryption.yaml", keys("aescbc", "key1"), IDENTITY)

    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        await storage.txn([], [PutOp(b"/registry/secrets/default/old", CLEAR)])
        async with api_server(env, storage, encryption_provider_config=config) as api:
            found = await api.json("GET", f"{SECRETS}/old", status=200)
            assert found["data"] == {"a": "Yg=="}
            await api.json("PUT", f"{SECRETS}/old", found, status=200)
            assert (await stored(storage, "secrets/default/old")).startswith(b"k8s:enc:aescbc:v1:key1:")
            revision = (await api.json("GET", f"{SECRETS}/old"))["metadata"]["resourceVersion"]
            again = await api.json("PUT", f"{SECRETS}/old", await api.json("GET", f"{SECRETS}/old"), status=200)
            assert again["metadata"]["resourceVersion"] == revision, "an unchanged object is written only once"

    run_virtual(main)


def test_keys_can_change_without_a_restart(api_server: ServeApi, tmp_path: Path) -> None:
    path = tmp_path / "encryption.yaml"

    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage, encryption_provider_config=write(path, keys("aesgcm", "old"))) as api:
            await api.json("POST", SECRETS, secret("a"), status=201)
            write(path, keys("aesgcm", "new", "old"))
            assert await api.server.encryption.reload()
            assert not await api.server.encryption.reload()
            found = await api.json("GET", f"{SECRETS}/a", status=200)
            await api.json("PUT", f"{SECRETS}/a", found, status=200)
            assert (await stored(storage, "secrets/default/a")).startswith(b"k8s:enc:aesgcm:v1:new:")
        async with api_server(env, storage, encryption_provider_config=write(path, keys("aesgcm", "new"))) as api:
            assert (await api.json("GET", f"{SECRETS}/a", status=200))["data"] == found["data"]

    run_virtual(main)


def test_wildcards_include_custom_resources(api_server: ServeApi, tmp_path: Path) -> None:
    config = write(tmp_path / "encryption.yaml", keys("secretbox", "key1"), IDENTITY, resources=("*.*",))
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    names = {"plural": "widgets", "kind": "Widget"}
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.example.com"},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]},
    }

    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage, encryption_provider_config=config) as api:
            await api.json("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition, status=201)
            while (await api.request("GET", WIDGETS)).status != 200:
                await asyncio.sleep(0.1)
            widget = {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w"}}
            await api.json("POST", WIDGETS, widget, status=201)
            for key in (
                "example.com/widgets/default/w",
                "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com",
                "namespaces/default",
            ):
                assert (await stored(storage, key)).startswith(b"k8s:enc:secretbox:v1:key1:")

    run_virtual(main)


def test_a_kms_plugin_wraps_one_seed_for_all_values(api_server: ServeApi, tmp_path: Path) -> None:
    socket = tmp_path / "kms.sock"
    config = write(
        tmp_path / "encryption.yaml",
        {"kms": {"apiVersion": "v2", "name": "vault", "endpoint": f"unix://{socket}"}},
        IDENTITY,
    )
    plugin = KmsPluginForTests()

    async def main() -> None:
        env = Env()
        storage = LocalStorage.memory(env)
        async with serving_kms(plugin, socket):
            async with api_server(env, storage, encryption_provider_config=config) as api:
                for name in ("a", "b"):
                    await api.json("POST", SECRETS, secret(name), status=201)
                assert plugin.calls["Encrypt"] == 1
                assert "Decrypt" not in plugin.calls
                assert (await stored(storage, "secrets/default/a")).startswith(b"k8s:enc:kms:v2:vault:")
            async with api_server(env, storage, encryption_provider_config=config) as api:
                assert len((await api.json("GET", SECRETS, status=200))["items"]) == 2
                assert plugin.calls["Decrypt"] == 1
                plugin.key_id = "key-2"
                (provider,) = api.server.encryption.storage.rules.providers(b"/registry/secrets/default/a")[:1]
                assert isinstance(provider, KmsProvider)
                await provider.refresh()
                before = await stored(storage, "secrets/default/a")
                await api.json("PUT", f"{SECRETS}/a", await api.json("GET", f"{SECRETS}/a"), status=200)
                assert b"key-1" in before
                assert b"key-2" in await stored(storage, "secrets/default/a")
                plugin.healthz = "sealed"
                await provider.refresh()
                report = await api.request("GET", "/readyz/kms-providers")
                assert (report.status, b"sealed" in report.body) == (500, True)

    asyncio.run(main())


def test_writes_fail_after_the_kms_plugin_was_unavailable_for_long(tmp_path: Path) -> None:
    """Reads with known seeds still succeed."""
    socket = tmp_path / "kms.sock"
    path = tmp_path / "encryption.yaml"
    write(path, {"kms": {"apiVersion": "v2", "name": "vault", "endpoint": f"unix://{socket}"}})

    class Hand:
        """A clock that the test sets."""

        now_s = 0.0
        now = Env().clock.now

        def monotonic(self) -> float:
            return self.now_s

    async def main() -> None:
        clock = Hand()
        env = Env(clock=clock)
        service = EncryptionService(LocalStorage.memory(env), path, env)
        async with serving_kms(KmsPluginForTests(), socket):
            await service.start()
        try:
            for clock.now_s, key in zip((0.0, 179.0), (b"/registry/secrets/a", b"/registry/secrets/b"), strict=True):
                await service.storage.txn([], [PutOp(key, b"{}")])
            clock.now_s = 181.0
            with pytest.raises(KeyUnavailable):
                await service.storage.txn([], [PutOp(b"/registry/secrets/c", b"{}")])
            assert [kv.value for kv in (await service.storage.range(RangeOp(b"/registry/", b"/registry0"))).kvs] == [
                b"{}",
                b"{}",
            ]
        finally:
            await service.stop()

    asyncio.run(main())


def test_a_value_whose_key_is_missing_affects_only_its_own_reads(api_server: ServeApi, tmp_path: Path) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(
            env, storage, encryption_provider_config=write(tmp_path / "old.yaml", keys("aesgcm", "lost"))
        ) as api:
            await api.json("POST", SECRETS, secret("a"), status=201)
        async with api_server(
            env, storage, encryption_provider_config=write(tmp_path / "new.yaml", keys("aesgcm", "key1"))
        ) as api:
            await api.json("POST", SECRETS, secret("b"), status=201)
            assert (await api.json("GET", f"{SECRETS}/b", status=200))["data"] == {"password": "c2VjcmV0"}
            assert "cannot be decrypted" in (await api.json("GET", f"{SECRETS}/a", status=500))["message"]
            assert (await stored(storage, "secrets/default/a")).startswith(b"k8s:enc:aesgcm:v1:lost:")

    run_virtual(main)


def test_a_faulty_configuration_file_does_not_replace_the_current_rules(tmp_path: Path) -> None:
    path = tmp_path / "encryption.yaml"
    write(path, keys("aescbc", "key1"))

    async def main(env: Env) -> None:
        service = EncryptionService(LocalStorage.memory(env), path, env, reload=True)
        await service.start()
        try:
            key = b"/registry/secrets/default/a"
            for faulty, number in zip(("{", "kind: Policy"), itertools.count()):
                path.write_text(faulty)
                await asyncio.sleep(30)
                await service.storage.txn([], [PutOp(key, b"%d" % number)])
                assert (await service.storage.range(RangeOp(key))).kvs[0].value == b"%d" % number
                assert service.problem() is None
            write(path, keys("aescbc", "key2", "key1"))
            await asyncio.sleep(30)
            assert service.storage.rules.providers(key)[0].prefix == b"k8s:enc:aescbc:v1:key2:"
        finally:
            await service.stop()

    run_virtual(main)
