"""KMS v2 plugin for tests: a grpcio server on a Unix socket, with keys in memory."""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import grpc
import grpc.aio
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from k8sfromscratch.components.apiserver.encryption.decisions.envelope import messages


@dataclass
class KmsPluginForTests:
    """The plugin. A new `key_id` creates a new key, and older keys can still decrypt. `calls` counts calls by method."""

    key_id: str = "key-1"
    healthz: str = "ok"
    calls: dict[str, int] = field(default_factory=dict)
    _keys: dict[str, AESGCM] = field(default_factory=dict)

    async def Status(self, request: Any, context: Any) -> Any:
        self._count("Status")
        return messages.StatusResponse(version="v2", healthz=self.healthz, key_id=self.key_id)

    async def Encrypt(self, request: Any, context: Any) -> Any:
        self._count("Encrypt")
        nonce = os.urandom(12)
        wrapped = nonce + self._key(self.key_id).encrypt(nonce, request.plaintext, None)
        return messages.EncryptResponse(
            ciphertext=wrapped, key_id=self.key_id, annotations={"place.example.com": b"test"}
        )

    async def Decrypt(self, request: Any, context: Any) -> Any:
        self._count("Decrypt")
        if dict(request.annotations) != {"place.example.com": b"test"}:
            await context.abort(grpc.StatusCode.INVALID_ARGUMENT, "the annotations are not those of Encrypt")
        try:
            plain = self._key(request.key_id).decrypt(request.ciphertext[:12], request.ciphertext[12:], None)
        except InvalidTag:
            await context.abort(grpc.StatusCode.INVALID_ARGUMENT, "the ciphertext is not of this key")
        return messages.DecryptResponse(plaintext=plain)

    def _key(self, key_id: str) -> AESGCM:
        return self._keys.setdefault(key_id, AESGCM(AESGCM.generate_key(256)))

    def _count(self, method: str) -> None:
        self.calls[method] = self.calls.get(method, 0) + 1


@asynccontextmanager
async def serving_kms(plugin: KmsPluginForTests, socket: Path) -> AsyncIterator[None]:
    server = grpc.aio.server()
    handlers = {
        name: grpc.unary_unary_rpc_method_handler(
            getattr(plugin, name),
            request_deserializer=getattr(messages, f"{name}Request").FromString,
            response_serializer=getattr(messages, f"{name}Response").SerializeToString,
        )
        for name in ("Status", "Encrypt", "Decrypt")
    }
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("v2.KeyManagementService", handlers),))
    server.add_insecure_port(f"unix:{socket}")
    await server.start()
    try:
        yield
    finally:
        await server.stop(None)
