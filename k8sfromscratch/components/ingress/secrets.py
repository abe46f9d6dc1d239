"""Reads the certificates and passwords in Secrets.

The controller may not list all Secrets (`components.apiserver.decisions.authz.ingress_secrets`), so it follows each one
that is in use.
"""

import asyncio
import base64
import contextlib
import logging
import math
import ssl
import tempfile
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import chain

from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.names import check_dns_subdomain
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import SECRETS
from k8sfromscratch.client import Client, Informer
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.supervision import run_supervised
from k8sfromscratch.core.network.ingress.secret_names import SecretName

log = logging.getLogger(__name__)

WATCHES_MAX = 200
"""For each namespace, because each watch needs a connection. Further Secrets are read every POLL_S."""
POLL_S = 60.0
POLL_PAUSE_S = 0.02
"""Time between two such requests for one namespace."""
RETRY_S = 2.0
NEW_SECRETS_S = 5.0
"""Longest time for which a new or changed Ingress or Gateway waits for the watches of its Secrets."""
START_S = 60.0
"""Longest time for which a new pod waits for all Secrets."""
_UNREADABLE = "cannot read the Secret %s/%s: %s; retrying"


@dataclass(slots=True)
class _Followed:
    secret: Object | None = None
    settled: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the Secret is known, or is no longer awaited."""
    watch: asyncio.Task[None] | None = None
    """None for a Secret that is polled."""
    poll_at_s: float = -math.inf


class UsedSecrets:
    """The Secrets that Ingresses and Gateways use, as `decode_secret` returns them. `on_change` follows each change."""

    def __init__(self, client: Client, env: Env, on_change: Callable[[], None]) -> None:
        self._client, self._env, self._on_change = client, env, on_change
        self._followed: dict[SecretName, _Followed] = {}
        self._tasks = asyncio.TaskGroup()
        self._polled: dict[str, dict[str, _Followed]] = {}
        """The Secrets without a watch, by namespace and name. One task reads those of a namespace."""
        self._selected: dict[str, Object] = {}
        """The last result of `select`, by uid."""

    def get(self, namespace: str, name: str) -> Object | None:
        followed = self._followed.get((namespace, name))
        return None if followed is None else followed.secret

    async def run(self) -> None:
        """Owns the tasks of `select` until canceled."""
        async with self._tasks:
            await asyncio.Event().wait()

    async def select(
        self, objects: Sequence[Object], list_names: Callable[[Object], Iterable[SecretName]], *, is_start: bool
    ) -> list[Object]:
        """Follows the Secrets of these Ingresses and Gateways and forgets all others. Returns the objects to serve.

        While a new Secret is not known, its objects keep their previous state, or are omitted if they are new. So no host
        gets a wrong certificate, and no other change waits. With `is_start`, waits for all Secrets instead.
        """
        names = [[*list_names(item)] for item in objects]
        self._follow(chain.from_iterable(names), is_start=is_start)
        if is_start:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(START_S):
                    for followed in self._followed.values():
                        await followed.settled.wait()
            for followed in self._followed.values():
                followed.settled.set()
        previous, self._selected, used = self._selected, {}, set(chain.from_iterable(names))
        for item, keys in zip(objects, names, strict=True):
            uid = item["metadata"]["uid"]
            if all(self._followed[key].settled.is_set() for key in keys if key in self._followed):
                self._selected[uid] = item
            elif uid in previous:
                self._selected[uid] = previous[uid]
                used.update(list_names(previous[uid]))
        for namespace, name in self._followed.keys() - used:
            if watch := self._followed.pop((namespace, name)).watch:
                watch.cancel()
            else:
                del self._polled[namespace][name]
        return [*self._selected.values()]

    def _follow(self, names: Iterable[SecretName], *, is_start: bool) -> None:
        watches = Counter(namespace for (namespace, _), followed in self._followed.items() if followed.watch)
        for namespace, name in names:
            if (namespace, name) in self._followed or check_dns_subdomain(name):
                continue
            followed = self._followed[namespace, name] = _Followed()
            if watches[namespace] < WATCHES_MAX:
                watches[namespace] += 1
                followed.watch = self._tasks.create_task(self._keep(namespace, name, followed))
                if not is_start:
                    self._env.clock.call_later(NEW_SECRETS_S, partial(self._settle, followed))
            else:
                if namespace not in self._polled:
                    self._tasks.create_task(self._poll(namespace))
                self._polled.setdefault(namespace, {})[name] = followed
                if not is_start:
                    followed.settled.set()

    async def _keep(self, namespace: str, name: str, followed: _Followed) -> None:
        """Keeps the last known content after an error."""
        while True:
            try:
                await self._watch(namespace, name, followed)
            except* (ApiError, TransportError, OSError) as errors:
                log.warning(_UNREADABLE, namespace, name, errors.exceptions[0])
            await asyncio.sleep(RETRY_S)

    async def _watch(self, namespace: str, name: str, followed: _Followed) -> None:
        selector = f"metadata.name={name}"
        informer = Informer(
            self._client, SECRETS, self._env, namespace=namespace, field_selector=selector, transform=decode_secret
        )
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(run_supervised(self._env, f"Secret {namespace}/{name}", informer.run))
            await informer.wait_synced()
            self._store(followed, informer.store.get(f"{namespace}/{name}"))
            informer.add_handler(lambda old, new: self._store(followed, new))

    async def _poll(self, namespace: str) -> None:
        """Ends when the namespace has no Secret to poll."""
        while polled := self._polled[namespace]:
            now_s = self._env.clock.monotonic()
            for name in [name for name, followed in polled.items() if followed.poll_at_s <= now_s]:
                if name in polled:
                    await self._read(namespace, name, polled[name])
                    await asyncio.sleep(POLL_PAUSE_S)
            await asyncio.sleep(RETRY_S)
        del self._polled[namespace]

    async def _read(self, namespace: str, name: str, followed: _Followed) -> None:
        """Keeps the last known content after an error."""
        try:
            self._store(followed, decode_secret(await self._client.get(SECRETS, name, namespace)))
        except NotFound:
            self._store(followed, None)
        except (ApiError, TransportError, OSError) as error:
            log.warning(_UNREADABLE, namespace, name, error)
            return
        followed.poll_at_s = self._env.clock.monotonic() + POLL_S

    def _store(self, followed: _Followed, secret: Object | None) -> None:
        if secret != followed.secret:
            followed.secret = secret
            self._on_change()
        self._settle(followed)

    def _settle(self, followed: _Followed) -> None:
        if not followed.settled.is_set():
            followed.settled.set()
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
