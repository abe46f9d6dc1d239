"""Reads the certificates and passwords in Secrets.

The controller may not list all Secrets (`core.apiserver.authz.ingress_secrets`), so it follows each one that is in use.
"""

import asyncio
import base64
import contextlib
import logging
import ssl
import tempfile
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from weakref import WeakValueDictionary

from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.names import check_dns_subdomain
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import SECRETS
from k8sfromscratch.client import Client, Informer
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.core.network.gateway.secret_names import SecretName

log = logging.getLogger(__name__)

WATCHES_MAX = 200
"""For each namespace, because each watch needs a connection. Further Secrets are read every POLL_S."""
POLL_S = 60.0
POLL_PAUSE_S = 0.02
"""Time between two such requests for one namespace."""
RETRY_S = 2.0
NEW_SECRETS_S = 5.0
"""Longest time for which a new configuration waits for the watches of its Secrets."""
START_S = 60.0
"""Longest time for which a new pod waits for all Secrets."""


@dataclass(slots=True)
class _Followed:
    is_watched: bool
    secret: Object | None = None
    known: asyncio.Event = field(default_factory=asyncio.Event)
    task: asyncio.Task[None] = field(init=False)


class UsedSecrets:
    """The Secrets that Ingresses and Gateways use, as `decode_secret` returns them. `on_change` follows each change."""

    def __init__(self, client: Client, env: Env, on_change: Callable[[], None]) -> None:
        self._client, self._env, self._on_change = client, env, on_change
        self._followed: dict[SecretName, _Followed] = {}
        self._tasks = asyncio.TaskGroup()
        self._polls: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    def get(self, namespace: str, name: str) -> Object | None:
        followed = self._followed.get((namespace, name))
        return None if followed is None else followed.secret

    async def run(self) -> None:
        """Owns the tasks of `follow` until canceled."""
        async with self._tasks:
            await asyncio.Event().wait()

    async def follow(self, names: Iterable[SecretName], *, is_start: bool) -> None:
        """Follows these Secrets and forgets all others. Waits for new ones, so that no host gets a wrong certificate."""
        wanted = dict.fromkeys(names)
        for key in self._followed.keys() - wanted.keys():
            self._followed.pop(key).task.cancel()
        watches = Counter(namespace for (namespace, _), followed in self._followed.items() if followed.is_watched)
        awaited = []
        for key in wanted:
            if key not in self._followed and not check_dns_subdomain(key[1]):
                watches[key[0]] += 1
                followed = self._followed[key] = _Followed(watches[key[0]] <= WATCHES_MAX)
                followed.task = self._tasks.create_task(self._keep(*key, followed))
                if followed.is_watched or is_start:
                    awaited.append(followed.known)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(START_S if is_start else NEW_SECRETS_S):
                for known in awaited:
                    await known.wait()

    async def _keep(self, namespace: str, name: str, followed: _Followed) -> None:
        """Keeps the last known content after an error."""
        while True:
            try:
                await (self._watch if followed.is_watched else self._poll)(namespace, name, followed)
            except* (ApiError, TransportError, OSError) as errors:
                log.warning("cannot read the Secret %s/%s: %s; retrying", namespace, name, errors.exceptions[0])
            await asyncio.sleep(RETRY_S)

    async def _watch(self, namespace: str, name: str, followed: _Followed) -> None:
        selector = f"metadata.name={name}"
        informer = Informer(
            self._client, SECRETS, self._env, namespace=namespace, field_selector=selector, transform=decode_secret
        )
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(informer.run())
            await informer.wait_synced()
            self._store(followed, informer.store.get(f"{namespace}/{name}"))
            informer.add_handler(lambda old, new: self._store(followed, new))

    async def _poll(self, namespace: str, name: str, followed: _Followed) -> None:
        while True:
            async with self._polls.setdefault(namespace, asyncio.Lock()):
                await asyncio.sleep(POLL_PAUSE_S)
                try:
                    self._store(followed, decode_secret(await self._client.get(SECRETS, name, namespace)))
                except NotFound:
                    self._store(followed, None)
            await asyncio.sleep(POLL_S)

    def _store(self, followed: _Followed, secret: Object | None) -> None:
        followed.known.set()
        if secret != followed.secret:
            followed.secret = secret
            self._on_change()


def decode_secret(secret: Object) -> Object:
    """Keeps only the decoded data of Secrets that Ingresses and Gateways can use. Removes certificates that nginx would reject."""
    data = secret.get("data") or {}
    usable = secret.get("type") in ("kubernetes.io/tls", "Opaque")
    decoded = {key: base64.b64decode(value) for key, value in data.items()} if usable else {}
    if "tls.crt" in decoded and not _is_valid_pair(decoded["tls.crt"], decoded.get("tls.key", b"")):
        del decoded["tls.crt"]
    return {"metadata": secret["metadata"], "data": decoded}


def _refuse_password() -> str:
    """Keeps OpenSSL from asking on the terminal, and from trying to decrypt the key: nginx has no password either."""
    raise ValueError("the key is encrypted")


def _is_valid_pair(certificate: bytes, key: bytes) -> bool:
    """Returns whether OpenSSL can use the certificate with its key."""
    with tempfile.NamedTemporaryFile() as pair:
        pair.write(certificate.rstrip() + b"\n" + key)
        pair.flush()
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(pair.name, password=_refuse_password)
            return True
        except (ssl.SSLError, ValueError):
            return False
