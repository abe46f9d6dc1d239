"""The bootstrap signer and the token cleaner, with the permissions of their roles."""

import base64
from datetime import timedelta

import jwt
import pytest

from k8sfromscratch.api.registry import CONFIG_MAPS, SECRETS
from k8sfromscratch.api.times import format_time
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.core.bootstrap_tokens import SECRET_TYPE

OPTIONS = Options(controllers=["serviceaccount", "bootstrapsigner", "tokencleaner"])
KEY = "0123456789abcdef"


async def create_token(cluster, identity, name="", **fields):
    data = {"token-id": identity, "token-secret": KEY, "usage-bootstrap-signing": "true", **fields}
    name = f"bootstrap-token-{name or identity}"
    await cluster.apply(SECRETS, name, namespace="kube-system", type=SECRET_TYPE, stringData=data)


async def wait_for_signers(cluster, *identities):
    async def read():
        data = (await cluster.get(CONFIG_MAPS, "cluster-info", "kube-public"))["data"]
        return data.keys() == {"kubeconfig", *(f"jws-kubeconfig-{identity}" for identity in identities)} and data

    return await cluster.until(read)


@pytest.mark.filterwarnings("ignore:The HMAC key")
def test_only_valid_tokens_sign_and_expired_ones_are_deleted(play):
    async def story(cluster):
        data = {"kubeconfig": "clusters: []", "jws-kubeconfig-gone00": "a..b"}
        await cluster.apply(CONFIG_MAPS, "cluster-info", namespace="kube-public", data=data)
        await create_token(cluster, "always")
        await create_token(cluster, "short0", expiration=format_time(cluster.env.clock.now() + timedelta(seconds=30)))
        await create_token(cluster, "broken", expiration="soon")
        await create_token(cluster, "unused", **{"usage-bootstrap-signing": "false"})
        await create_token(cluster, "other0", name="name00")
        header, _, signature = (await wait_for_signers(cluster, "always", "short0"))["jws-kubeconfig-always"].split(".")
        content = base64.urlsafe_b64encode(b"clusters: []").decode().rstrip("=")
        signed = jwt.api_jws.decode_complete(f"{header}.{content}.{signature}", KEY, algorithms=["HS256"])
        assert signed["header"] == {"alg": "HS256", "kid": "always"}
        await wait_for_signers(cluster, "always")

        async def has_only_unexpired_tokens():
            names = {secret["metadata"]["name"][-6:] for secret in await cluster.every(SECRETS, "kube-system")}
            return names == {"always", "unused", "name00"}

        await cluster.until(has_only_unexpired_tokens)

    play(story, nodes=0, options=OPTIONS)
