"""Encryption providers. Each one encrypts values, and decrypts the stored values that start with its prefix.

k8s:enc:aescbc:v1:key1:…      one provider for each key in the configuration file
k8s:enc:kms:v2:NAME:…         one provider for each KMS plugin (`kms`)
other values                  `Identity`: not encrypted
"""

from typing import Protocol

from k8sfromscratch.components.apiserver.encryption.decisions.ciphers import (
    AesCbc,
    AesGcm,
    Cipher,
    DecryptionError,
    RandomBytes,
    SecretBox,
)
from k8sfromscratch.components.apiserver.encryption.decisions.configuration import Keys, Provider

ENCRYPTED = b"k8s:enc:"
"""The prefix of all encrypted values. JSON and upstream's protobuf values never start with it."""


class ValueProvider(Protocol):
    prefix: bytes

    def encrypt(self, plain: bytes, etcd_key: bytes) -> bytes:
        """Encrypts a value. Returns it without the provider's prefix. Raises KeyUnavailable."""
        ...

    async def decrypt(self, stored: bytes, etcd_key: bytes) -> bytes:
        """Decrypts a value. `stored` is without the provider's prefix. Raises DecryptionError, KeyUnavailable."""
        ...

    def is_current(self, stored: bytes) -> bool:
        """Returns whether a new write would use the same key. `stored` is without the provider's prefix."""
        ...


class Identity:
    prefix = b""

    def encrypt(self, plain: bytes, etcd_key: bytes) -> bytes:
        return plain

    async def decrypt(self, stored: bytes, etcd_key: bytes) -> bytes:
        if stored.startswith(ENCRYPTED):
            raise DecryptionError("identity transformer tried to read encrypted data")
        return stored

    def is_current(self, stored: bytes) -> bool:
        return not stored.startswith(ENCRYPTED)


class LocalKey:
    """Encrypts with a key from the configuration file."""

    def __init__(self, scheme: str, name: str, cipher: Cipher, random_bytes: RandomBytes) -> None:
        self.prefix = ENCRYPTED + f"{scheme}:v1:{name}:".encode()
        self._cipher, self._random_bytes = cipher, random_bytes

    def encrypt(self, plain: bytes, etcd_key: bytes) -> bytes:
        return self._cipher.encrypt(plain, etcd_key, self._random_bytes)

    async def decrypt(self, stored: bytes, etcd_key: bytes) -> bytes:
        return self._cipher.decrypt(stored, etcd_key)

    def is_current(self, stored: bytes) -> bool:
        return True


def local_providers(provider: Provider, random_bytes: RandomBytes) -> list[ValueProvider]:
    """Creates the providers of an element of the configuration file other than a KMS plugin."""
    if provider.identity is not None:
        return [Identity()]
    ciphers: tuple[tuple[str, Keys | None, type[AesGcm] | type[AesCbc] | type[SecretBox]], ...] = (
        ("aesgcm", provider.aesgcm, AesGcm),
        ("aescbc", provider.aescbc, AesCbc),
        ("secretbox", provider.secretbox, SecretBox),
    )
    return [
        LocalKey(scheme, key.name, cipher(key.value), random_bytes)
        for scheme, keys, cipher in ciphers
        if keys is not None
        for key in keys.keys
    ]
