"""The answers of kube-proxy to load balancers and to its clients."""

import asyncio
import json
from datetime import UTC, datetime

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.objects import Object
from k8sfromscratch.client import DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Handler
from k8sfromscratch.components.proxy.health import REMOVAL_TAINT, ProxyHealth
from k8sfromscratch.core.identity.access import LOOPBACK

NODE = {"metadata": {"name": "a"}}
UPDATED = "2026-01-02T03:04:05.000000Z"


def make_health(node: Object | None, *, is_up_to_date: bool = True) -> ProxyHealth:
    health = ProxyHealth(Env(), (4, 6), lambda: node)
    health.is_up_to_date, health.updated_at = is_up_to_date, datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
    return health


def get(handler: Handler, path: str) -> tuple[int, bytes]:
    reply = asyncio.run(DirectTransport(handler, LOOPBACK).request("GET", path, query=(), headers={}, body=b""))
    return reply.status, reply.body


def test_a_healthy_proxy_answers_with_json() -> None:
    status, body = get(make_health(NODE).handle, "/healthz")
    now, of_family = json.loads(body)["currentTime"], {"lastUpdated": UPDATED, "healthy": True}
    assert (status, json.loads(body)) == (
        200,
        {
            "lastUpdated": now,
            "currentTime": now,
            "nodeEligible": True,
            "healthy": True,
            "status": {"IPv4": of_family, "IPv6": of_family},
        },
    )


@pytest.mark.parametrize(
    "node",
    [
        None,
        {"metadata": {"deletionTimestamp": UPDATED}},
        {**NODE, "spec": {"taints": [{"key": REMOVAL_TAINT, "effect": "NoSchedule"}]}},
    ],
)
def test_a_node_that_is_removed_gets_no_traffic_and_its_proxy_stays_alive(node: Object | None) -> None:
    (status, body), (live_status, live_body) = (get(make_health(node).handle, path) for path in ("/healthz", "/livez"))
    assert (status, json.loads(body)["nodeEligible"]) == (503, False)
    assert (live_status, "nodeEligible" in json.loads(live_body)) == (200, False)


@pytest.mark.parametrize("path", ["/healthz", "/livez"])
def test_a_failed_update_is_reported_with_the_time_of_the_last_one(path: str) -> None:
    status, body = get(make_health(NODE, is_up_to_date=False).handle, path)
    assert (status, json.loads(body)["healthy"], json.loads(body)["lastUpdated"]) == (503, False, UPDATED)


def test_the_port_of_the_metrics_serves_the_mode() -> None:
    handler = make_health(NODE).build_metrics_handler(CollectorRegistry(), "nftables")
    assert [get(handler, path) for path in ("/proxyMode", "/healthz")] == [(200, b"nftables"), (200, b"ok")]
