"""Encrypts the values that the apiserver writes to etcd, and decrypts the values that it reads.

    apiserver ── txn(PutOp(key, JSON)) ──► EncryptedStorage ── encrypts with the first provider ────► etcd
    apiserver ◄── range, watch: JSON ───── EncryptedStorage ◄─ decrypts with the prefix's provider ── etcd

If no provider can decrypt a value, the error is logged and the value becomes `UNREADABLE`. The apiserver handles it like
any other stored value that is not an object. If a KMS plugin does not respond, the operation raises KeyUnavailable, and
the caller tries again.
"""

import logging
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from k8sfromscratch.components.apiserver.encryption.decisions.ciphers import DecryptionError
from k8sfromscratch.components.apiserver.encryption.decisions.configuration import find
from k8sfromscratch.components.apiserver.encryption.directories import BUILT_IN, resource_of
from k8sfromscratch.components.apiserver.encryption.providers import ENCRYPTED, ValueProvider
from k8sfromscratch.core.protocols.etcd.types import (
    Compare,
    DeleteResult,
    Event,
    KeyValue,
    Op,
    PutOp,
    PutResult,
    RangeOp,
    RangeResult,
    TxnOp,
    TxnResult,
    WatchBatch,
)
from k8sfromscratch.storage.interface import Storage

log = logging.getLogger(__name__)

UNREADABLE = b""

Providers = Sequence[ValueProvider]


class Rules:
    """Finds the encryption providers for the resource of an etcd key."""

    def __init__(self, providers_by_resource: Mapping[tuple[str, str], Providers]) -> None:
        self._by_resource = providers_by_resource
        self._by_directory: dict[bytes, Providers | None] = {
            directory.encode(): find(providers_by_resource, *resource)
            for directory, resource in BUILT_IN.items()
            if "/" not in directory
        }
        """The providers of directories with one path segment. Most keys are in them, and need no decoding."""

    def providers(self, etcd_key: bytes) -> Providers | None:
        """Returns the providers in the configured order, or None if the resource is not configured."""
        segments = etcd_key.split(b"/", 3)
        if len(segments) > 2 and segments[2] in self._by_directory:
            return self._by_directory[segments[2]]
        resource = resource_of(etcd_key)
        return None if resource is None else find(self._by_resource, *resource)


class EncryptedStorage:
    """Implements `storage.interface.Storage`. `rules` can be replaced at any time."""

    def __init__(self, inner: Storage, rules: Rules) -> None:
        self._inner = inner
        self.rules = rules
        self.maintenance = inner.maintenance

    async def is_stale(self, etcd_key: bytes) -> bool:
        """Returns whether a write would encrypt the value differently. If so, an update without changes must write it."""
        providers = self.rules.providers(etcd_key)
        if providers is None:
            return False
        found = await self._inner.range(RangeOp(etcd_key))
        prefix = providers[0].prefix
        return any(
            not (kv.value.startswith(prefix) and providers[0].is_current(kv.value[len(prefix) :])) for kv in found.kvs
        )

    # Methods of `Storage`

    async def range(self, op: RangeOp) -> RangeResult:
        return await self._decrypt_range(await self._inner.range(op))

    async def txn(self, compare: Sequence[Compare], success: Sequence[Op], failure: Sequence[Op] = ()) -> TxnResult:
        result = await self._inner.txn(compare, self._encrypt_all(success), self._encrypt_all(failure))
        return await self._decrypt_txn(result)

    async def watch(
        self, key: bytes, range_end: bytes = b"", *, start_revision: int = 0, prev_kv: bool = False
    ) -> AsyncIterator[WatchBatch]:
        batches: Any = self._inner.watch(key, range_end, start_revision=start_revision, prev_kv=prev_kv)
        try:
            async for batch in batches:
                yield WatchBatch(batch.revision, [await self._decrypt_event(event) for event in batch.events])
        finally:
            await batches.aclose()

    async def request_progress(self) -> None:
        await self._inner.request_progress()

    async def lease_grant(self, ttl_s: int) -> int:
        return await self._inner.lease_grant(ttl_s)

    async def lease_keep_alive(self, lease: int) -> int:
        return await self._inner.lease_keep_alive(lease)

    async def lease_revoke(self, lease: int) -> None:
        await self._inner.lease_revoke(lease)

    async def compact(self, revision: int) -> None:
        await self._inner.compact(revision)

    async def close(self) -> None:
        await self._inner.close()

    # Encryption

    def _encrypt_all(self, ops: Sequence[Op]) -> list[Op]:
        """Encrypts the values of all puts, also in nested transactions. Raises KeyUnavailable."""
        return [self._encrypt(op) for op in ops]

    def _encrypt(self, op: Op) -> Op:
        if isinstance(op, TxnOp):
            return op._replace(success=self._encrypt_all(op.success), failure=self._encrypt_all(op.failure))
        if not isinstance(op, PutOp) or op.ignore_value:
            return op
        providers = self.rules.providers(op.key)
        if providers is None:
            return op
        return op._replace(value=providers[0].prefix + providers[0].encrypt(op.value, op.key))

    # Decryption

    async def _decrypt_txn(self, result: TxnResult) -> TxnResult:
        return result._replace(responses=[await self._decrypt_response(response) for response in result.responses])

    async def _decrypt_response(
        self, response: RangeResult | PutResult | DeleteResult | TxnResult
    ) -> RangeResult | PutResult | DeleteResult | TxnResult:
        if isinstance(response, RangeResult):
            return await self._decrypt_range(response)
        if isinstance(response, TxnResult):
            return await self._decrypt_txn(response)
        if isinstance(response, DeleteResult):
            return replace(response, prev_kvs=await self._decrypt_all(response.prev_kvs))
        return (
            response if response.prev_kv is None else response._replace(prev_kv=await self._decrypt(response.prev_kv))
        )

    async def _decrypt_range(self, result: RangeResult) -> RangeResult:
        return result._replace(kvs=await self._decrypt_all(result.kvs)) if result.kvs else result

    async def _decrypt_all(self, kvs: Iterable[KeyValue]) -> list[KeyValue]:
        return [await self._decrypt(kv) for kv in kvs]

    async def _decrypt_event(self, event: Event) -> Event:
        if event.prev_kv is not None:
            event = event._replace(prev_kv=await self._decrypt(event.prev_kv))
        return event._replace(kv=await self._decrypt(event.kv)) if event.type == "PUT" else event

    async def _decrypt(self, kv: KeyValue) -> KeyValue:
        """Decrypts a value. Raises KeyUnavailable."""
        providers = self.rules.providers(kv.key)
        if not kv.value or (providers is None and not kv.value.startswith(ENCRYPTED)):
            return kv
        problem = "no matching prefix found"
        for provider in providers or ():
            if kv.value.startswith(provider.prefix):
                try:
                    return kv._replace(value=await provider.decrypt(kv.value[len(provider.prefix) :], kv.key))
                except DecryptionError as error:
                    problem = str(error)
        log.error("%s cannot be decrypted: %s", kv.key.decode(errors="replace"), problem)
        return kv._replace(value=UNREADABLE)
