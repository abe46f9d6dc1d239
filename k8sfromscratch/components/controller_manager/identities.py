"""Service accounts of the controllers, for `--use-service-account-credentials`.

Each controller writes as `system:serviceaccount:kube-system:ACCOUNT` and has only the permissions of the role
`system:controller:ACCOUNT`. The controller manager uses its own identity to create the accounts, to request their
tokens and to fill the shared caches.

    request ─► valid token? ─no─► TokenRequest (creates the account if necessary) ─► request with the token
                                                      ▲ once more if the apiserver rejects the token (401)
"""

import asyncio
import math
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any

from k8sfromscratch.api.errors import AlreadyExists, ApiError, NotFound
from k8sfromscratch.api.registry import SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, NotConnected, Reply, StreamReply, Transport
from k8sfromscratch.client.transport import Query
from k8sfromscratch.component_base.clock import Clock

NAMESPACE = "kube-system"
TOKEN_S = 3600
RENEWED_AT = 0.8
"""Share of a token's life after which the next one is requested."""

OWN = ""
ACCOUNTS: Mapping[str, str] = {
    "serviceaccount-controller": "service-account-controller",
    "serviceaccount-token-controller": OWN,
    "bootstrap-signer-controller": "bootstrap-signer",
    "token-cleaner-controller": "token-cleaner",
    "root-ca-certificate-publisher-controller": "root-ca-cert-publisher",
    "replicationcontroller-controller": "replication-controller",
    "endpointslice-mirroring-controller": "endpointslicemirroring-controller",
    "endpoints-controller": "endpoint-controller",
    "service-lb-controller": "service-controller",
    "service-cidr-controller": "service-cidrs-controller",
    "daemonset-controller": "daemon-set-controller",
    "persistentvolume-binder-controller": "persistent-volume-binder",
    "persistentvolume-attach-detach-controller": "attachdetach-controller",
    "persistentvolume-expander-controller": "expand-controller",
    "persistentvolumeclaim-protection-controller": "pvc-protection-controller",
    "persistentvolume-protection-controller": "pv-protection-controller",
    "resourceclaim-controller": "resource-claim-controller",
    "certificatesigningrequest-approving-controller": "certificate-controller",
    "certificatesigningrequest-signing-controller": "certificate-controller",
    "certificatesigningrequest-cleaner-controller": "certificate-controller",
    "podcertificaterequest-cleaner-controller": "podcertificaterequestcleaner",
    "node-ipam-controller": "node-controller",
    "node-lifecycle-controller": "node-controller",
    "taint-eviction-controller": "node-controller",
    "pod-garbage-collector-controller": "pod-garbage-collector",
    "garbage-collector-controller": "generic-garbage-collector",
    "horizontal-pod-autoscaler-controller": "horizontal-pod-autoscaler",
}
"""Upstream's account of each controller whose account has another name.

OWN is the controller manager's own identity, because only this identity may request tokens for all accounts.
"""


def account_of(controller: str) -> str:
    return ACCOUNTS.get(controller, controller)


class AccountTransport:
    """Sends requests with the token of a service account.

    `inner` sends the requests and has no credentials. `owner` is the controller manager's own client.
    """

    def __init__(self, inner: Transport, owner: Client, account: str, clock: Clock) -> None:
        self._inner, self._owner, self._account, self._clock = inner, owner, account, clock
        self._token, self._renew_at = "", -math.inf
        self._renewing = asyncio.Lock()

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Query = (),
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
        timeout_s: float = 60.0,
    ) -> Reply:
        """Sends a request. Raises NotConnected if there is no token, and TransportError."""
        for is_last_attempt in (False, True):
            token = await self._fresh_token()
            reply = await self._inner.request(
                method, path, query=query, headers=_with_token(headers, token), body=body, timeout_s=timeout_s
            )
            if reply.status != 401 or is_last_attempt:
                break
            self._forget(token)
        return reply

    async def close(self) -> None:
        await self._inner.close()

    @asynccontextmanager
    async def stream(
        self, method: str, path: str, *, query: Query = (), headers: Mapping[str, str] | None = None, body: bytes = b""
    ) -> AsyncIterator[StreamReply]:
        token = await self._fresh_token()
        async with self._inner.stream(
            method, path, query=query, headers=_with_token(headers, token), body=body
        ) as reply:
            if reply.status == 401:
                self._forget(token)  # the caller retries a failed stream
            yield reply

    def _forget(self, token: str) -> None:
        if token == self._token:
            self._renew_at = -math.inf

    async def _fresh_token(self) -> str:
        """Returns a valid token.

        Raises NotConnected, since the caller would confuse an ApiError with the response to its request.
        """
        async with self._renewing:
            asked_at = self._clock.boottime()
            if asked_at >= self._renew_at:
                try:
                    answer = await self._request_token()
                except ApiError as error:
                    raise NotConnected(
                        f"no token for the service account {NAMESPACE}/{self._account}: {error}"
                    ) from error
                self._token = str(answer["status"]["token"])
                self._renew_at = asked_at + int(answer["spec"]["expirationSeconds"]) * RENEWED_AT
            return self._token

    async def _request_token(self) -> dict[str, Any]:
        request = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "spec": {"expirationSeconds": TOKEN_S},
        }
        try:
            return await self._owner.create(
                SERVICE_ACCOUNTS, request, namespace=NAMESPACE, name=self._account, subresource="token"
            )
        except NotFound:
            account = {
                "apiVersion": "v1",
                "kind": "ServiceAccount",
                "metadata": {"name": self._account, "namespace": NAMESPACE},
            }
            with suppress(AlreadyExists):
                await self._owner.create(SERVICE_ACCOUNTS, account)
            return await self._owner.create(
                SERVICE_ACCOUNTS, request, namespace=NAMESPACE, name=self._account, subresource="token"
            )


def _with_token(headers: Mapping[str, str] | None, token: str) -> dict[str, str]:
    return {**(headers or {}), "Authorization": f"Bearer {token}"}
