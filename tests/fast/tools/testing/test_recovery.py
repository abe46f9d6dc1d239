"""After a short fault, the fixtures need not wait for the next renewal of a node's lease."""

import asyncio
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from k8sfromscratch.api.times import format_micro_time
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.tools.testing.machines import is_on_time


@pytest.mark.parametrize(
    ("status", "age_s", "lease_s", "expected"),
    [(200, 0, 40, True), (200, 11, 40, False), (200, 5, 16, False), (503, 0, 40, False), (None, 0, 40, False)],
)
def test_a_node_is_on_time_if_its_kubelet_answers_and_no_renewal_is_due(status, age_s, lease_s, expected):
    async def raw(method, path):
        assert (method, path) == ("GET", "/api/v1/nodes/worker-1/proxy/healthz")
        if status is None:
            raise TransportError("the apiserver is down")
        return SimpleNamespace(status=status)

    async def get(*_):
        renewed = format_micro_time(datetime.now(UTC) - timedelta(seconds=age_s))
        return {"spec": {"renewTime": renewed, "leaseDurationSeconds": lease_s}}

    cluster = SimpleNamespace(client=SimpleNamespace(raw=raw, get=get))
    assert asyncio.run(is_on_time("worker-1", cluster)) is expected
