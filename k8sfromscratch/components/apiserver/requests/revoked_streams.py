"""Ends the watches and streams of a node whose certificate is revoked. Authentication only refuses its new requests."""

import asyncio
from weakref import WeakKeyDictionary

from k8sfromscratch.api.errors import Unauthorized
from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.component_base.http.budget import Account
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.requests.access import Authenticator
from k8sfromscratch.components.apiserver.store.catalog import CacheView
from k8sfromscratch.core.apiserver.authn.revocation import find_entry, read_entries
from k8sfromscratch.core.apiserver.authz.node import NODE_USER_PREFIX
from k8sfromscratch.core.apiserver.authz.types import UserInfo

PAUSE_S = 1.0
"""The shortest time between two checks. Other ConfigMaps can change thousands of times in it."""
IDLE_S = 3600.0


class RevokedStreams:
    def __init__(self, authenticator: Authenticator | None, view: CacheView) -> None:
        self._authenticator, self._view = authenticator, view
        self._connections = WeakKeyDictionary[Account, tuple[str, Request]]()
        """The user of each connection, and a request with only its certificate."""

    def follow(self, request: Request, user: UserInfo) -> None:
        """Remembers the connection of a request that can last long, if it belongs to a node."""
        if request.account is not None and request.peer_certificate and user.name.startswith(NODE_USER_PREFIX):
            proof = Request("GET", "/", remote=request.remote, peer_certificate=request.peer_certificate)
            self._connections[request.account] = user.name, proof

    async def run(self) -> None:
        """Checks the connections after each change of the revocations, until canceled."""
        checked: object = None
        while True:
            changes, entries = self._view.changes(CONFIG_MAPS), read_entries(self._view)
            if entries != checked:
                checked = entries
                await self._close_revoked()
            await asyncio.sleep(PAUSE_S)
            if changes == self._view.changes(CONFIG_MAPS):
                await self._view.wait_for_change(CONFIG_MAPS, IDLE_S)

    async def _close_revoked(self) -> None:
        for account, (user, proof) in list(self._connections.items()):
            if self._authenticator is not None and find_entry(user, self._view) is not None:
                try:
                    await self._authenticator.authenticate(proof, self._view)
                except Unauthorized:
                    account.evict("its certificate is revoked")
