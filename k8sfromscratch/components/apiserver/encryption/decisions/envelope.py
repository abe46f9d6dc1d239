"""The format of values that a KMS v2 plugin protects (KEP-3299).

    k8s:enc:kms:v2:NAME: ‖ EncryptedObject{encryptedData, keyID, encryptedDEKSource, annotations, encryptedDEKSourceType}

The apiserver creates one random seed, and the plugin encrypts it. The keys of all values are derived from the seed. The
apiserver calls the plugin again only if the plugin's key ID changes, or to decrypt a seed of another process.

Source: staging/src/k8s.io/apiserver/pkg/storage/value/encrypt/envelope/kmsv2/.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from google.protobuf.message import DecodeError

from k8sfromscratch.components.apiserver.encryption.decisions.ciphers import AesGcm, Cipher, DecryptionError, SeededGcm
from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

KEY_ID_BYTES_MAX = 1024
WRAPPED_KEY_BYTES_MAX = 1024
ANNOTATIONS_BYTES_MAX = 32 * 1024

messages = load_proto("kms")


@dataclass(frozen=True, slots=True)
class WrappedKey:
    """A seed that the plugin has encrypted. Values of older apiservers have an AES key instead (`is_seed` is False)."""

    key_id: str
    ciphertext: bytes
    annotations: Mapping[str, bytes] = field(default_factory=dict)
    is_seed: bool = True

    @property
    def identity(self) -> tuple[object, ...]:
        """A hashable value that is equal for equal keys."""
        return self.is_seed, self.key_id, self.ciphertext, tuple(sorted(self.annotations.items()))

    def find_problem(self) -> str | None:
        """Returns why upstream's apiserver would reject the key, or None."""
        if not self.ciphertext:
            return "encrypted DEK source is empty"
        if len(self.ciphertext) > WRAPPED_KEY_BYTES_MAX:
            return (
                f"encrypted DEK source is {len(self.ciphertext)} bytes, which exceeds the max size of"
                f" {WRAPPED_KEY_BYTES_MAX}"
            )
        size = sum(len(key) + len(value) for key, value in self.annotations.items())
        if size > ANNOTATIONS_BYTES_MAX:
            return f"total size of annotations is {size}, which exceeds the max size of {ANNOTATIONS_BYTES_MAX}"
        if unqualified := [key for key in self.annotations if "." not in key.strip(".")]:
            return f"annotations: {unqualified[0]!r} should be a domain with at least two segments separated by dots"
        return find_key_id_problem(self.key_id)

    def create_cipher(self, plain_key: bytes) -> Cipher:
        """Creates the cipher from the key that the plugin has decrypted. Raises DecryptionError."""
        try:
            return SeededGcm(plain_key) if self.is_seed else AesGcm(plain_key)
        except ValueError as error:
            raise DecryptionError(f"the KMS plugin returned an unusable key: {error}") from error


def find_key_id_problem(key_id: str) -> str | None:
    if not key_id:
        return "keyID is empty"
    if len(key_id.encode()) > KEY_ID_BYTES_MAX:
        return f"keyID is {len(key_id.encode())} bytes, which exceeds the max size of {KEY_ID_BYTES_MAX}"
    return None


def find_status_problem(version: str, healthz: str, key_id: str) -> str | None:
    """Returns why a plugin's StatusResponse means that it is unhealthy, or None."""
    if healthz != "ok":
        return f"got unexpected healthz status: {healthz}"
    if version not in ("v2", "v2beta1"):
        return f"expected KMSv2 API version v2, got {version}"
    return find_key_id_problem(key_id)


def pack(key: WrappedKey, encrypted: bytes) -> bytes:
    return messages.EncryptedObject(
        encryptedData=encrypted,
        keyID=key.key_id,
        encryptedDEKSource=key.ciphertext,
        annotations=dict(key.annotations),
        encryptedDEKSourceType=int(key.is_seed),
    ).SerializeToString()


def unpack(stored: bytes) -> tuple[WrappedKey, bytes]:
    """Returns the key and the encrypted value. Raises DecryptionError."""
    try:
        message = messages.EncryptedObject.FromString(stored)
    except DecodeError as error:
        raise DecryptionError("the stored data is not an EncryptedObject") from error
    if message.encryptedDEKSourceType not in (0, 1):
        raise DecryptionError(f"unknown encryptedDEKSourceType: {message.encryptedDEKSourceType}")
    if not message.encryptedData:
        raise DecryptionError("encrypted data is empty")
    key = WrappedKey(
        message.keyID, message.encryptedDEKSource, dict(message.annotations), bool(message.encryptedDEKSourceType)
    )
    if problem := key.find_problem():
        raise DecryptionError(problem)
    return key, message.encryptedData
