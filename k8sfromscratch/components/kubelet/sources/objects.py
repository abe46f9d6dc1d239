"""Reads and caches the ConfigMaps, Secrets, trust bundles and service account tokens that pods need.

A node may read only the objects of its own pods, so each ConfigMap and Secret is read separately. The cache reduces
this to one request per object and minute, even if many pods use it. Tokens are cached until 80 % of their lifetime has
passed.
"""

import asyncio
import json
from collections.abc import Iterable
from contextlib import nullcontext
from datetime import datetime, timedelta
from weakref import WeakValueDictionary

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object, metadata_of, spec_of
from k8sfromscratch.api.registry import CLUSTER_TRUST_BUNDLES, CONFIG_MAPS, SECRETS, SERVICE_ACCOUNTS
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.api.times import parse_optional_time
from k8sfromscratch.client import Client
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.decisions.volumes import TokenRequest, TrustReference
from k8sfromscratch.components.kubelet.sources.pod_certificates import PodCertificates
from k8sfromscratch.core.containers.environment import ConfigError, Reference

FRESH_S = 2.0
"""Maximum age of objects for a container that is about to start. All containers of a pod can share one request."""

REFRESH_S = 60.0
CACHE_BYTES_MAX = 32 * 1024**2
FETCH_BYTES_MAX = 64 * 1024**2
"""For the objects of one container's variables. The kernel starts no program with more than 6 MiB of variables."""
BULK_OBJECTS = 4
"""Only one pod of a namespace at a time reads more objects than this, because each holds all of them in memory."""
KEY_BYTES = 128
"""The memory for one key of an object, in addition to its texts."""
TOKEN_LIFE_USED = 0.8


@record
class _CachedObject:
    moment: datetime
    object: Object | None


@record
class Token:
    value: str
    expiration: str
    """In the API's format."""
    renew_at: datetime


class Sources:
    """Caches objects and tokens for all pods of the node."""

    def __init__(self, client: Client, env: Env) -> None:
        self._client = client
        self._env = env
        self._objects = BoundedCache[tuple[str, str, str], _CachedObject](CACHE_BYTES_MAX)
        self._bulk: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._reading: WeakValueDictionary[tuple[str, str, str], asyncio.Lock] = WeakValueDictionary()
        self._tokens: dict[tuple[str, str, str, TokenRequest], Token] = {}
        self._bundles: tuple[datetime, list[Object]] | None = None
        self.certificates = PodCertificates(client, env)

    async def fetch(
        self, namespace: str, references: Iterable[Reference], age_max_s: float = FRESH_S
    ) -> tuple[dict[str, Object], dict[str, Object]]:
        """Returns ConfigMaps and Secrets by name.

        Objects that do not exist are absent. Raises ApiError, TransportError, or ConfigError if they are too large.
        """
        names = dict.fromkeys((reference.kind, reference.name) for reference in references)
        config_maps: dict[str, Object] = {}
        secrets: dict[str, Object] = {}
        size_bytes = 0
        async with self._bulk.setdefault(namespace, asyncio.Lock()) if len(names) > BULK_OBJECTS else nullcontext():
            for kind, name in names:
                found = await self._get(kind, namespace, name, age_max_s)
                if found is not None:
                    (config_maps if kind == "ConfigMap" else secrets)[name] = found
                    size_bytes += measure_object(found)
                if size_bytes > FETCH_BYTES_MAX:
                    raise ConfigError(f"the ConfigMaps and Secrets have more than {FETCH_BYTES_MAX >> 20} MiB together")
        return config_maps, secrets

    async def _get(self, kind: str, namespace: str, name: str, age_max_s: float) -> Object | None:
        """Pods that start together share one request. Nearly all of them mount the ConfigMap with the cluster's CA."""
        key, now = (kind, namespace, name), self._env.clock.now()
        async with self._reading.setdefault(key, asyncio.Lock()):
            return await self._read(key, now, age_max_s)

    async def _read(self, key: tuple[str, str, str], now: datetime, age_max_s: float) -> Object | None:
        kind, namespace, name = key
        cached = self._objects.get(key)
        if cached is not None and now - cached.moment <= timedelta(seconds=age_max_s):
            return cached.object
        try:
            whole = await self._client.get(CONFIG_MAPS if kind == "ConfigMap" else SECRETS, name, namespace)
            found: Object | None = _keep_content(whole)
        except NotFound:
            found = None
        self._objects.put(key, _CachedObject(now, found), measure_object(found or {}))
        return found

    async def trust_bundles(
        self, references: Iterable[TrustReference], age_max_s: float = FRESH_S
    ) -> dict[TrustReference, list[Object]]:
        """Returns the ClusterTrustBundles of each reference. Raises ApiError or TransportError."""
        wanted = list(references)
        if not wanted:
            return {}
        now = self._env.clock.now()
        if self._bundles is None or now - self._bundles[0] > timedelta(seconds=age_max_s):
            self._bundles = (now, (await self._client.list(CLUSTER_TRUST_BUNDLES))["items"])
        return {reference: [b for b in self._bundles[1] if _is_selected(b, reference)] for reference in wanted}

    async def token(self, pod: Object, request: TokenRequest) -> Token:
        """Returns a token that is bound to the pod and not valid after its deletion.

        Raises ApiError or TransportError.
        """
        meta = pod["metadata"]
        account = pod["spec"].get("serviceAccountName") or "default"
        key = (meta["namespace"], account, meta["uid"], request)
        now = self._env.clock.now()
        cached_token = self._tokens.get(key)
        if cached_token is not None and now < cached_token.renew_at:
            return cached_token
        body = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "metadata": {"name": account, "namespace": meta["namespace"]},
            "spec": {
                "audiences": [request.audience] if request.audience else [],
                "expirationSeconds": request.expiration_s,
                "boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": meta["name"], "uid": meta["uid"]},
            },
        }
        answer = await self._client.create(
            SERVICE_ACCOUNTS, body, namespace=meta["namespace"], name=account, subresource="token"
        )
        status = answer["status"]
        expires = parse_optional_time(status["expirationTimestamp"]) or now
        renew_at = now + (expires - now) * TOKEN_LIFE_USED
        self._tokens[key] = Token(status["token"], status["expirationTimestamp"], renew_at)
        return self._tokens[key]

    def forget_pod(self, uid: str) -> None:
        self._tokens = {key: token for key, token in self._tokens.items() if key[2] != uid}
        self.certificates.forget_pod(uid)


def measure_object(found: Object) -> int:
    """Returns the size of the data of a ConfigMap or Secret in bytes."""
    parts = (found.get("data") or {}, found.get("binaryData") or {})
    return sum(KEY_BYTES + len(key) + len(value) for part in parts for key, value in part.items())


def _keep_content(found: Object) -> Object:
    """Removes annotations and managed fields, which can be larger than the data."""
    kept = {key: value for key, value in metadata_of(found).items() if isinstance(value, str)}
    return found | {"metadata": kept}


def _is_selected(bundle: Object, reference: TrustReference) -> bool:
    if reference.name:
        return bool(bundle["metadata"]["name"] == reference.name)
    is_signers = spec_of(bundle).get("signerName") == reference.signer
    return is_signers and matches(json.loads(reference.selector), bundle["metadata"].get("labels"))
