"""The conditions between the stages of a rotation, with a real apiserver."""

from pathlib import Path

import jwt

from k8sfromscratch.api.registry import SECRETS
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.pki.conditions import PAGE_SIZE, find_old_volumes, rewrite_secrets
from k8sfromscratch.components.pki.config import Expectation
from k8sfromscratch.storage.local import LocalStorage
from tests.components.apiserver.conftest import ServeApi
from tests.components.apiserver.store.test_encryption_at_rest import keys, secret, write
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
