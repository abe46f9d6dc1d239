"""Gives each ServiceAccount a Secret with a token, as Kubernetes did before 1.24.

Specs of these releases wait for this Secret before they create a pod. The rest of such a spec is still valid.
"""

import asyncio
import logging

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import SECRETS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, TransportError
from k8sfromscratch.core.controllers.identity.serviceaccount_token import ACCOUNT_NAME, SECRET_TYPE

LOOK_S = 0.5

log = logging.getLogger(__name__)


async def provide_token_secrets(client: Client) -> None:
    """Runs until it is canceled."""
    while True:
        try:
            accounts = (await client.list(SERVICE_ACCOUNTS))["items"]
        except (ApiError, TransportError) as error:
            log.warning("reading the service accounts: %s", error)
            accounts = []
        for account in accounts:
            if not account.get("secrets") and "deletionTimestamp" not in account["metadata"]:
                try:
                    await _give_secret(client, account)
                except (ApiError, TransportError) as error:
                    # The account or its namespace can disappear at any time.
                    log.info("a Secret for %s: %s", account["metadata"]["name"], error)
        await asyncio.sleep(LOOK_S)


async def _give_secret(client: Client, account: Object) -> None:
    name, namespace = account["metadata"]["name"], account["metadata"]["namespace"]
    metadata = {"generateName": f"{name}-token-", "namespace": namespace, "annotations": {ACCOUNT_NAME: name}}
    secret = await client.create(SECRETS, {"metadata": metadata, "type": SECRET_TYPE})
    reference = {"secrets": [{"name": secret["metadata"]["name"]}]}
    await client.patch(SERVICE_ACCOUNTS, name, reference, namespace)
