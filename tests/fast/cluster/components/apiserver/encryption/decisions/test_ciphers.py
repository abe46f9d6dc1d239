"""The ciphers of stored values, compared with openssl and with RFC 5869."""

import hmac
import itertools
import os
import subprocess
from collections.abc import Callable

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from k8sfromscratch.components.apiserver.encryption.decisions.ciphers import (
    AesCbc,
    AesGcm,
    Cipher,
    DecryptionError,
    SecretBox,
    SeededGcm,
)

KEY = bytes(range(32))
ETCD_KEY = b"/registry/secrets/default/a"
CIPHERS: dict[str, Callable[[bytes], Cipher]] = {
    "aesgcm": AesGcm,
    "aescbc": AesCbc,
    "secretbox": SecretBox,
    "seeded": SeededGcm,
}


@pytest.mark.parametrize("name", CIPHERS)
def test_values_are_decrypted(name: str) -> None:
    cipher = CIPHERS[name](KEY)
    for length in (0, 1, 15, 16, 17, 1000):
        plain = os.urandom(length)
        stored = cipher.encrypt(plain, ETCD_KEY, os.urandom)
        assert cipher.decrypt(stored, ETCD_KEY) == plain
        assert length < 15 or plain not in stored
        assert cipher.encrypt(plain, ETCD_KEY, os.urandom) != stored


@pytest.mark.parametrize("name", ["aesgcm", "secretbox", "seeded"])
def test_a_changed_value_is_rejected(name: str) -> None:
    cipher = CIPHERS[name](KEY)
    stored = cipher.encrypt(b"value", ETCD_KEY, os.urandom)
    for place in range(len(stored)):
        changed = stored[:place] + bytes([stored[place] ^ 1]) + stored[place + 1 :]
        with pytest.raises(DecryptionError):
            cipher.decrypt(changed, ETCD_KEY)


@pytest.mark.parametrize("name", ["aesgcm", "seeded"])
def test_a_value_that_was_copied_to_another_key_is_rejected(name: str) -> None:
    cipher = CIPHERS[name](KEY)
    stored = cipher.encrypt(b"value", ETCD_KEY, os.urandom)
    with pytest.raises(DecryptionError):
        cipher.decrypt(stored, b"/registry/secrets/default/b")


@pytest.mark.parametrize("name", CIPHERS)
def test_a_truncated_value_is_rejected(name: str) -> None:
    cipher = CIPHERS[name](KEY)
    stored = cipher.encrypt(b"value", ETCD_KEY, os.urandom)
    for length in itertools.chain(range(16), (len(stored) - 1,)):
        with pytest.raises(DecryptionError):
            cipher.decrypt(stored[:length], ETCD_KEY)


def test_openssl_reads_and_writes_aescbc() -> None:
    stored = AesCbc(KEY).encrypt(b"from us", ETCD_KEY, os.urandom)
    assert _openssl("-d", stored[:16], stored[16:]) == b"from us"
    iv = os.urandom(16)
    assert AesCbc(KEY).decrypt(iv + _openssl("-e", iv, b"from openssl"), ETCD_KEY) == b"from openssl"


def test_the_seeded_cipher_derives_its_key_by_hkdf_expand() -> None:
    stored = SeededGcm(KEY).encrypt(b"value", ETCD_KEY, os.urandom)
    info, nonce, rest = stored[:32], stored[32:44], stored[44:]
    derived = hmac.digest(KEY, info + b"\x01", "sha256")  # RFC 5869 §2.3, first block
    assert AESGCM(derived).decrypt(nonce, rest, ETCD_KEY) == b"value"


def _openssl(way: str, iv: bytes, data: bytes) -> bytes:
    command = ["openssl", "enc", way, "-aes-256-cbc", "-K", KEY.hex(), "-iv", iv.hex()]
    return subprocess.run(command, input=data, capture_output=True, check=True).stdout
