"""The conditions between the stages of a rotation, with a real apiserver."""

import base64
from pathlib import Path

import jwt

from k8sfromscratch.api.registry import CONFIG_MAPS, NAMESPACES, SECRETS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.pki.conditions import (
    PAGE_SIZE,
    find_old_bundles,
    find_old_volumes,
    replace_tokens,
    rewrite_secrets,
)
from k8sfromscratch.components.pki.config import Expectation
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.cluster.apiserver.encryption_at_rest import keys, secret, write
from tests.support.cluster.apiserver.fixtures import ServeApi
from tests.support.faults.virtual import run_virtual


def test_all_secrets_get_the_new_key_and_an_apiserver_with_the_old_one_is_noticed(
    api_server: ServeApi, tmp_path: Path
) -> None:
    async def main(env: Env) -> None:
        def serve(*names: str):
            return api_server(env, storage, encryption_provider_config=write(tmp_path / "a", keys("secretbox", *names)))

        storage, count = LocalStorage.memory(env), PAGE_SIZE + 1
        async with serve("key1", "key2") as api:
            for number in range(count):
                await api.client.create(SECRETS, secret(f"s{number}") | {"immutable": number == 0})
            obstacles = await rewrite_secrets(api.client, storage, "key2")
            assert len(obstacles) == count and obstacles[0] == "the Secret default/s0 is not encrypted with the new key"
        async with serve("key2", "key1") as api:
            assert await rewrite_secrets(api.client, storage, "key2") == []
        async with serve("key2") as api:
            assert [each["data"] for each in (await api.client.list(SECRETS))["items"]] == [secret("")["data"]] * count

    run_virtual(main)


def test_running_pods_need_the_new_bundle_and_a_new_token(tmp_path: Path) -> None:
    old, new = pki.make_key(), pki.make_key()
    sources = [{"serviceAccountToken": {"path": "token"}}, {"configMap": {"name": "kube-root-ca.crt"}}]
    pods = []
    for name, phase, key in (
        ("a", "Running", old),
        ("b", "Running", new),
        ("c", "Failed", old),
        ("d", "Pending", None),
    ):
        spec = {"volumes": [{"name": "api", "projected": {"sources": sources}}]}
        pods.append(
            {"metadata": {"name": name, "namespace": "n", "uid": name}, "spec": spec, "status": {"phase": phase}}
        )
        if key:
            volume = tmp_path / "pods" / name / "volumes/kubernetes.io~projected/api"
            volume.mkdir(parents=True)
            (volume / "token").write_text(jwt.encode({}, key, "ES256"))
            (volume / "ca.crt").write_text("old\nnew" if key is new else "old")
    expected = Expectation(
        conditions=("bundles", "tokens"), authority="new", token_key=pki.public_key_pem(new).decode()
    )
    assert find_old_volumes(pods, tmp_path, expected) == [
        "the pod n/a has a token of the old key",
        "the pod n/a lacks the new CA",
    ]


def test_token_secrets_get_a_new_token_and_objects_without_the_new_ca_are_named() -> None:
    def encode(text: str) -> str:
        return base64.b64encode(text.encode()).decode()

    async def main(env: Env) -> None:
        old, new = pki.make_key("rsa"), pki.make_key("rsa")
        server = embedded(LocalStorage.memory(env), env, signing_key=new)
        await server.start()
        try:
            client = Client(DirectTransport(server.handle, LOOPBACK))
            await client.create(SERVICE_ACCOUNTS, {"metadata": {"name": "bot", "namespace": "default"}})
            token = secret("token") | {"type": "kubernetes.io/service-account-token"}
            token["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "bot"}
            token["data"] = {"token": encode(jwt.encode({}, old, "RS256")), "ca.crt": encode("old")}
            await client.create(SECRETS, token)
            assert await replace_tokens(client, pki.public_key_pem(new).decode()) == []
            stored = base64.b64decode((await client.get(SECRETS, "token", "default"))["data"]["token"])
            assert jwt.PyJWS().decode(stored, new.public_key(), algorithms=["RS256"])
            assert await replace_tokens(client, pki.public_key_pem(old).decode()) == [
                "the apiserver still signs tokens with the old key"
            ]

            for name in (each["metadata"]["name"] for each in (await client.list(NAMESPACES))["items"]):
                data = {"ca.crt": "old" if name == "default" else "old new"}
                await client.create(
                    CONFIG_MAPS, {"metadata": {"name": "kube-root-ca.crt", "namespace": name}, "data": data}
                )
            metadata = {"name": "extension-apiserver-authentication", "namespace": "kube-system"}
            await client.create(CONFIG_MAPS, {"metadata": metadata, "data": {"client-ca-file": "old"}})
            assert await find_old_bundles(client, Expectation(conditions=(), authority="old")) == []
            assert await find_old_bundles(client, Expectation(conditions=(), authority="new")) == [
                "the ConfigMap default/kube-root-ca.crt lacks the new CA",
                "the ConfigMap kube-system/extension-apiserver-authentication lacks the new CA",
                "the Secret default/token lacks the new CA",
            ]
        finally:
            await server.stop()

    run_virtual(main)
