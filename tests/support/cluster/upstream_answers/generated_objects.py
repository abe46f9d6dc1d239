"""Helpers that several tests share. Subject: upstream answers, generated objects."""

from collections.abc import Awaitable, Callable

import orjson

from k8sfromscratch.api.encoding.protobuf_encode import encode
from k8sfromscratch.api.encoding.protobuf_messages import MEDIA_TYPE
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.apiserver.store import keys
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.protocols.etcd.types import DeleteOp
from tests.support.faults.virtual import run_virtual
from tests.support.recorded.generated import (
    all_objects,
    load_seeds,
    path_of,
    resource_of,
)

ADMIN = UserInfo("admin", ("system:masters", "system:authenticated"), "admin")


_KEY = pki.make_key()


def with_text_amounts(obj: Object) -> Object:
    """JSON can contain a quantity as a number, protobuf cannot."""
    return schema.check((obj["apiVersion"], obj["kind"]), obj)[0]


class RejectedError(Exception):
    """The apiserver rejects an object that upstream accepts. The arguments are the status and the body of the answer."""


class Api:
    """Our apiserver with the objects that existed when upstream's answers were recorded."""

    def __init__(self, server: ApiServer, storage: LocalStorage) -> None:
        self._server, self._storage = server, storage

    async def send(
        self, method: str, path: str, obj: Object | None = None, *, is_protobuf: bool = False, **query: str
    ) -> Object:
        headers = {"content-type": MEDIA_TYPE if is_protobuf else "application/json", "user-agent": "recorder"}
        body = b"" if obj is None else encode(with_text_amounts(obj)) if is_protobuf else orjson.dumps(obj)
        response = await self._server.handle(
            Request(method, path, {name: [value] for name, value in query.items()}, headers, body, direct_user=ADMIN)
        )
        assert isinstance(response, Response) and isinstance(response.body, bytes)
        if response.status not in (200, 201):
            raise RejectedError(response.status, response.body)
        found: Object = orjson.loads(response.body)
        return found

    async def remove(self, kind: str, obj: Object) -> None:
        """Deletes the object from the store, without its grace period and finalizers."""
        metadata = obj["metadata"]
        key = keys.object_key(metadata["name"], metadata.get("namespace"))
        path = f"{keys.directory(resource_of(kind), built_in=True)}/{key}"
        await self._storage.txn([], [DeleteOp(keys.ROOT + path.encode())])


def play(test: Callable[[Api], Awaitable[None]]) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        server = embedded(storage, env, signing_key=_KEY)
        await server.start()
        api = Api(server, storage)
        try:
            for kind, obj in all_objects(load_seeds().prepared):
                await api.send("POST", path_of(kind), obj)
            await test(api)
        finally:
            await server.stop()
            await storage.close()

    run_virtual(main)
