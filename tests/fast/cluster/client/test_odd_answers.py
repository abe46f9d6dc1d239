"""Whatever a server answers, informers and electors keep running, and requests raise only the documented errors."""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import orjson
import pytest

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.registry import LEASES
from k8sfromscratch.client import Client, DirectTransport, Informer, LeaderElector, TransportError
from k8sfromscratch.client.resources import Resources
from k8sfromscratch.component_base.http.messages import Response
from tests.support.faults.virtual import run_virtual

LEASE = {
    "metadata": {"name": "a", "namespace": "n", "uid": "1", "resourceVersion": "1"},
    "spec": {"holderIdentity": "other", "leaseDurationSeconds": 15},
}
LIST = {"metadata": {"resourceVersion": "1", "continue": ""}, "items": [LEASE]}
STATUS = {"kind": "Status", "code": 429, "reason": "TooManyRequests", "details": {"retryAfterSeconds": 1}}
ANSWERS = {
    "object": (200, LEASE),
    "list": (200, LIST),
    "status": (429, STATUS),
    "event": (200, {"type": "ADDED", "object": LEASE}),
    "error event": (200, {"type": "ERROR", "object": STATUS}),
}


def vary(value: Any) -> Iterator[Any]:
    """Yields copies of a JSON value in which one part is missing or has another type."""
    yield from (None, 1, "x", [[]], {"x": {}})
    if isinstance(value, list):
        yield from ([item] for item in vary(value[0]))
    elif isinstance(value, dict):
        for name in value:
            yield {key: field for key, field in value.items() if key != name}
            yield from (value | {name: field} for field in vary(value[name]))


@pytest.mark.parametrize("name", ANSWERS)
def test_no_answer_ends_an_informer_or_an_elector(name):
    status, valid = ANSWERS[name]

    async def check(env, body):
        async def handle(request):
            await asyncio.sleep(0.1)
            if "event" in name and not request.arg("watch"):
                return Response(200, orjson.dumps(LIST))
            return Response(status, body + b"\n", headers={"Retry-After": "²"})

        client = Client(DirectTransport(handle, None))
        with suppress(ApiError, TransportError):
            await Resources(client).all()
        elector = LeaderElector(client, env, "a", identity="me")
        for work in (Informer(client, LEASES, env).run, lambda: elector.run(lambda client: asyncio.sleep(9))):
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(work(), 1)

    async def main(env):
        for body in (b"", b"Too many requests", b"\xff", *map(orjson.dumps, vary(valid))):
            await check(env, body)

    run_virtual(main)
