"""Old specs find a Secret with a valid token for each ServiceAccount."""

import asyncio
from base64 import b64decode
from typing import Any

from k8sfromscratch import Cluster
from k8sfromscratch.api.registry import SECRETS, SERVICE_ACCOUNTS
from k8sfromscratch.client.kubeconfig import client_from_kubeconfig
from tests.runners.conformance.token_secrets import provide_token_secrets


async def find_secret(kubeconfig: Any) -> dict[str, Any]:
    client = client_from_kubeconfig(kubeconfig)
    providing = asyncio.create_task(provide_token_secrets(client))
    async with asyncio.timeout(60):
        while True:
            account = await client.get(SERVICE_ACCOUNTS, "default", "default")
            if account.get("secrets"):
                secret = await client.get(SECRETS, account["secrets"][0]["name"], "default")
                if (secret.get("data") or {}).get("token"):
                    break
            await asyncio.sleep(0.1)
    providing.cancel()
    await client.close()
    return secret


def test_each_service_account_gets_one_secret_with_a_token() -> None:
    with Cluster() as cluster:
        cluster.wait_for("serviceaccounts/default")
        data = asyncio.run(find_secret(cluster.kubeconfig))["data"]
        assert b64decode(data["namespace"]) == b"default"
        assert b64decode(data["token"]).count(b".") == 2, "a JWT"
