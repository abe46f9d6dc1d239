"""Encryption with a KMS v2 plugin.

The apiserver derives the keys of all values from a random seed. The plugin encrypts this seed, and each value is stored
together with the encrypted seed.

    every minute: Status ─► same key ID ─► the seed remains valid for writes for 3 more minutes
                          └► new key ID  ─► new seed, Encrypt(seed)
    read of a value whose seed is not in the cache:   Decrypt(encrypted seed)

If the plugin fails, the apiserver can still read values whose seeds are in the cache. It can write until the seed
expires.
"""

import asyncio
import logging
from dataclasses import dataclass
from typing import Any

from k8sfromscratch.common.bounded_cache import RecentCache
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.encryption.decisions.ciphers import SEED_BYTES, Cipher, DecryptionError
from k8sfromscratch.components.apiserver.encryption.decisions.configuration import Kms
from k8sfromscratch.components.apiserver.encryption.decisions.envelope import (
    WrappedKey,
    find_status_problem,
    messages,
    pack,
    unpack,
)
from k8sfromscratch.components.apiserver.encryption.providers import ENCRYPTED
from k8sfromscratch.storage.channel import Channel, RpcError
from k8sfromscratch.storage.interface import KeyUnavailable, Unavailable

log = logging.getLogger(__name__)

HEALTHY_POLL_S = 60.0
UNHEALTHY_POLL_S = 10.0
WRITES_VALID_S = 180.0
"""How long a seed is used for writes after the last successful Status. After a change of the key, an administrator
therefore knows when the apiserver no longer uses the old one.
"""
CIPHERS_MAX = 1000
"""The number of decrypted seeds in memory. Each start of an apiserver and each new key ID creates a seed."""
CIPHERS_BYTES_MAX = 4096 * CIPHERS_MAX


@dataclass(frozen=True, slots=True)
class _Current:
    """The seed that writes use until `expires_s` of the monotonic clock."""

    key: WrappedKey
    cipher: Cipher
    expires_s: float


class KmsPlugin:
    """Client of the gRPC service v2.KeyManagementService. Each call raises KeyUnavailable if the plugin fails."""

    def __init__(self, config: Kms, env: Env) -> None:
        self._config, self._env = config, env
        self._channel = Channel([config.endpoint])

    async def status(self) -> Any:
        return await self._call("Status", messages.StatusRequest(), messages.StatusResponse)

    async def wrap(self, seed: bytes) -> WrappedKey:
        found = await self._call(
            "Encrypt", messages.EncryptRequest(plaintext=seed, uid=self._env.uid()), messages.EncryptResponse
        )
        return WrappedKey(found.key_id, found.ciphertext, dict(found.annotations))

    async def unwrap(self, key: WrappedKey) -> bytes:
        request = messages.DecryptRequest(
            ciphertext=key.ciphertext, uid=self._env.uid(), key_id=key.key_id, annotations=dict(key.annotations)
        )
        return bytes((await self._call("Decrypt", request, messages.DecryptResponse)).plaintext)

    async def close(self) -> None:
        await self._channel.close()

    async def _call(self, method: str, request: Any, answer: Any) -> Any:
        try:
            async with asyncio.timeout(self._config.timeout_s):
                return answer.FromString(
                    await self._channel.call(f"/v2.KeyManagementService/{method}", request.SerializeToString())
                )
        except TimeoutError as error:
            raise KeyUnavailable(
                f"KMS provider {self._config.name}: no response to {method} within {self._config.timeout}"
            ) from error
        except (RpcError, Unavailable, ValueError) as error:
            raise KeyUnavailable(f"KMS provider {self._config.name}: {method} failed: {error}") from error


class KmsProvider:
    """Encrypts values with a KMS plugin. Implements `providers.ValueProvider`."""

    def __init__(self, config: Kms, env: Env) -> None:
        self.name = config.name
        self.prefix = ENCRYPTED + f"kms:v2:{config.name}:".encode()
        self.problem: str | None = "the plugin has not responded yet"
        """Why the last Status call failed.  /readyz reports it."""
        self._env = env
        self._plugin = KmsPlugin(config, env)
        self._current: _Current | None = None
        self._ciphers = RecentCache[tuple[object, ...], Cipher](CIPHERS_MAX, CIPHERS_BYTES_MAX)

    # The seed for writes

    async def run(self) -> None:
        """Calls `refresh` periodically until it is canceled."""
        while True:
            await self.refresh()
            await asyncio.sleep(HEALTHY_POLL_S if self.problem is None else UNHEALTHY_POLL_S)

    async def refresh(self) -> None:
        """Calls Status, and creates a new seed if the plugin's key has changed. Logs errors and stores them in `problem`."""
        expires_s = self._env.clock.monotonic() + WRITES_VALID_S
        try:
            status = await self._plugin.status()
            problem = find_status_problem(status.version, status.healthz, status.key_id)
            if problem is None:
                problem = await self._follow_key(status.key_id, expires_s)
        except KeyUnavailable as error:
            problem = str(error)
        if problem is not None:
            log.warning("kmsv2 provider %s is not healthy: %s", self.name, problem)
        self.problem = problem

    async def _follow_key(self, key_id: str, expires_s: float) -> str | None:
        """Extends or replaces the seed. Returns an error message if that fails. Raises KeyUnavailable."""
        current = self._current
        if current is not None and current.key.key_id == key_id:
            self._current = _Current(current.key, current.cipher, expires_s)
            return None
        seed = self._env.rng.randbytes(SEED_BYTES)
        key = await self._plugin.wrap(seed)
        if key.key_id != key_id:
            return "Encrypt and Status returned different key IDs"
        if problem := key.find_problem():
            return problem
        self._current = _Current(key, key.create_cipher(seed), expires_s)
        self._ciphers.put(key.identity, self._current.cipher)
        log.info("kmsv2 provider %s: created a new seed for writes", self.name)
        return None

    # Values

    def encrypt(self, plain: bytes, etcd_key: bytes) -> bytes:
        current = self._current
        if current is None or self._env.clock.monotonic() > current.expires_s:
            raise KeyUnavailable(f"KMS provider {self.name} has no valid key for writes: {self.problem}")
        return pack(current.key, current.cipher.encrypt(plain, etcd_key, self._env.rng.randbytes))

    async def decrypt(self, stored: bytes, etcd_key: bytes) -> bytes:
        key, encrypted = unpack(stored)
        cipher = self._ciphers.use(key.identity)
        if cipher is None:
            cipher = key.create_cipher(await self._plugin.unwrap(key))
            self._ciphers.put(key.identity, cipher)
        return cipher.decrypt(encrypted, etcd_key)

    def is_current(self, stored: bytes) -> bool:
        try:
            key, _ = unpack(stored)
        except DecryptionError:
            return False
        return self._current is None or (key.is_seed and key.key_id == self._current.key.key_id)

    async def close(self) -> None:
        await self._plugin.close()
