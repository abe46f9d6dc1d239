"""Ciphers for stored values. They are compatible with upstream: each apiserver can decrypt the values of the other.

    cipher        stored bytes                                 authenticated with the value's etcd key
    aesgcm        nonce (12) ‖ ciphertext ‖ tag (16)           yes
    aescbc        IV (16) ‖ ciphertext, PKCS #7 padding        no
    secretbox     nonce (24) ‖ XSalsa20-Poly1305 box           no
    seeded GCM    info (32) ‖ nonce (12) ‖ ciphertext ‖ tag    yes; AES key = HKDF-Expand(seed, info), new for each write

If a cipher authenticates the etcd key, a value that was copied to another key cannot be decrypted.

Source: staging/src/k8s.io/apiserver/pkg/storage/value/encrypt/.
"""

from collections.abc import Callable
from typing import Protocol

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.ciphers import Cipher as BlockCipher
from cryptography.hazmat.primitives.ciphers import algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand
from nacl.exceptions import CryptoError
from nacl.secret import SecretBox as Box

BLOCK_BYTES = 16
GCM_NONCE_BYTES = 12
SEED_BYTES = 32

RandomBytes = Callable[[int], bytes]
"""Returns the requested number of random bytes. Each call must return new ones."""


class DecryptionError(ValueError):
    """The stored bytes were encrypted with another key, or they were changed."""


class Cipher(Protocol):
    """Encrypts and decrypts values. `etcd_key` is the key under which a value is stored."""

    def encrypt(self, plain: bytes, etcd_key: bytes, random_bytes: RandomBytes) -> bytes: ...

    def decrypt(self, stored: bytes, etcd_key: bytes) -> bytes:
        """Decrypts a stored value. Raises DecryptionError."""
        ...


class AesGcm:
    def __init__(self, key: bytes) -> None:
        self._gcm = AESGCM(key)

    def encrypt(self, plain: bytes, etcd_key: bytes, random_bytes: RandomBytes) -> bytes:
        nonce = random_bytes(GCM_NONCE_BYTES)
        return nonce + self._gcm.encrypt(nonce, plain, etcd_key)

    def decrypt(self, stored: bytes, etcd_key: bytes) -> bytes:
        _check_length(stored, GCM_NONCE_BYTES)
        try:
            return self._gcm.decrypt(stored[:GCM_NONCE_BYTES], stored[GCM_NONCE_BYTES:], etcd_key)
        except InvalidTag as error:
            raise DecryptionError("message authentication failed") from error


class AesCbc:
    def __init__(self, key: bytes) -> None:
        self._aes = algorithms.AES(key)

    def encrypt(self, plain: bytes, etcd_key: bytes, random_bytes: RandomBytes) -> bytes:
        iv = random_bytes(BLOCK_BYTES)
        padding = BLOCK_BYTES - len(plain) % BLOCK_BYTES
        encryptor = BlockCipher(self._aes, modes.CBC(iv)).encryptor()
        return iv + encryptor.update(plain + bytes([padding]) * padding) + encryptor.finalize()

    def decrypt(self, stored: bytes, etcd_key: bytes) -> bytes:
        _check_length(stored, 2 * BLOCK_BYTES)
        if len(stored) % BLOCK_BYTES:
            raise DecryptionError("the stored data is not a multiple of the block size")
        decryptor = BlockCipher(self._aes, modes.CBC(stored[:BLOCK_BYTES])).decryptor()
        padded = decryptor.update(stored[BLOCK_BYTES:]) + decryptor.finalize()
        padding = padded[-1]
        if not 1 <= padding <= BLOCK_BYTES or not padded.endswith(bytes([padding]) * padding):
            raise DecryptionError("invalid padding on input")
        return padded[:-padding]


class SecretBox:
    def __init__(self, key: bytes) -> None:
        self._box = Box(key)

    def encrypt(self, plain: bytes, etcd_key: bytes, random_bytes: RandomBytes) -> bytes:
        return bytes(self._box.encrypt(plain, random_bytes(Box.NONCE_SIZE)))

    def decrypt(self, stored: bytes, etcd_key: bytes) -> bytes:
        _check_length(stored, Box.NONCE_SIZE)
        try:
            return self._box.decrypt(stored)
        except (CryptoError, ValueError) as error:
            raise DecryptionError("message authentication failed") from error


class SeededGcm:
    """Derives a new AES key from the seed for each write, so that one seed can encrypt any number of values."""

    def __init__(self, seed: bytes) -> None:
        if len(seed) < SEED_BYTES:
            raise DecryptionError(f"invalid seed length {len(seed)} used for key generation")
        self._seed = seed

    def encrypt(self, plain: bytes, etcd_key: bytes, random_bytes: RandomBytes) -> bytes:
        info = random_bytes(SEED_BYTES)
        return info + self._derive_cipher(info).encrypt(plain, etcd_key, random_bytes)

    def decrypt(self, stored: bytes, etcd_key: bytes) -> bytes:
        _check_length(stored, SEED_BYTES)
        return self._derive_cipher(stored[:SEED_BYTES]).decrypt(stored[SEED_BYTES:], etcd_key)

    def _derive_cipher(self, info: bytes) -> AesGcm:
        return AesGcm(HKDFExpand(hashes.SHA256(), SEED_BYTES, info).derive(self._seed))


def _check_length(stored: bytes, length_min: int) -> None:
    if len(stored) < length_min:
        raise DecryptionError("the stored data was shorter than the required size")
