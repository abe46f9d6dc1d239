"""Computes the pod-template-hash: a short name for a pod template.

The hash is FNV-1a over the template's canonical JSON, written with letters that cannot form words. Upstream hashes a
memory dump of Go instead, so the values differ. No component depends on the value, only on its stability. If two
templates have the same hash, `status.collisionCount` becomes part of the input.
"""

import hashlib
import json
from typing import Any

from k8sfromscratch.common.bounded_cache import BoundedCache

ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
_hashes = BoundedCache[bytes, str]()
"""By the SHA-256 digest of their input, which can be larger than a cache. Each plan of a Deployment needs its hash."""


def fnv1a_32(data: bytes) -> int:
    value = 0x811C9DC5
    for byte in data:
        value = ((value ^ byte) * 0x01000193) & 0xFFFFFFFF
    return value


def safe_encode(text: str) -> str:
    return "".join(ALPHABET[ord(character) % len(ALPHABET)] for character in text)


def compute_hash(value: Any, collision_count: int | None = None) -> str:
    data = json.dumps(value, sort_keys=True, separators=(",", ":")).encode()
    if collision_count:
        data += collision_count.to_bytes(8, "little")
    digest = hashlib.sha256(data).digest()
    if (found := _hashes.get(digest)) is None:
        _hashes.put(digest, found := safe_encode(str(fnv1a_32(data))))
    return found
