"""The metrics of requests have the labels that published alerts and dashboards select."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.requests import request_metrics
from k8sfromscratch.components.apiserver.requests.info import RequestInfo, parse
from k8sfromscratch.components.apiserver.requests.request_metrics import RequestMetrics, build_kind
from tests.support.cluster.apiserver.fixtures import Api

RunWithApi = Callable[[Callable[[Api], Awaitable[None]]], None]
PODS = "/api/v1/namespaces/default/pods"
APPLY = "application/apply-patch+yaml"


def samples(metrics: RequestMetrics, name: str) -> dict[tuple[str, ...], float]:
    """Returns the values of a series by the labels verb, dry_run and code."""
    return {
        tuple(sample.labels[key] for key in ("verb", "dry_run", "code") if key in sample.labels): sample.value
        for family in metrics.collect()
        for sample in family.samples
        if sample.name == name
    }


@pytest.mark.parametrize(
    ("method", "path", "query", "content_type", "verb", "scope"),
    [
        ("GET", f"{PODS}/web", {}, "", "GET", "resource"),
        ("GET", PODS, {}, "", "LIST", "namespace"),
        ("GET", PODS, {"fieldSelector": ["metadata.name=web"]}, "", "LIST", "namespace"),
        ("GET", "/api/v1/pods", {"watch": ["true"]}, "", "WATCH", "cluster"),
        ("POST", PODS, {}, "application/json", "POST", "namespace"),
        ("PUT", f"{PODS}/web", {}, "application/json", "PUT", "resource"),
        ("PATCH", f"{PODS}/web", {}, "application/merge-patch+json", "PATCH", "resource"),
        ("PATCH", f"{PODS}/web", {}, APPLY, "APPLY", "resource"),
        ("DELETE", f"{PODS}/web", {}, "", "DELETE", "resource"),
        ("DELETE", PODS, {}, "", "DELETE", "namespace"),
        ("GET", "/healthz", {}, "", "GET", ""),
        ("BREW", "/healthz", {}, "", "other", ""),
    ],
)
def test_verb_and_scope(
    method: str, path: str, query: dict[str, list[str]], content_type: str, verb: str, scope: str
) -> None:
    kind = build_kind(parse(Request(method, path, query)), content_type=content_type)
    assert (kind[0], kind[-1]) == (verb, scope)


def test_dry_runs_are_counted_separately_but_share_the_metric_for_slos() -> None:
    metrics, kind = RequestMetrics(), build_kind(parse(Request("POST", PODS)))
    for query in ({}, {"dryRun": ["All"]}, {"dryRun": ["Some"]}):
        metrics.observe(kind, Request("POST", PODS, query), 201, 0.01)
    assert samples(metrics, "apiserver_request_total") == {
        ("POST", "", "201"): 1.0,
        ("POST", "All", "201"): 1.0,
        ("POST", "invalid", "201"): 1.0,
    }
    assert samples(metrics, "apiserver_request_sli_duration_seconds_count") == {("POST",): 3.0}


def test_waits_are_left_out_of_the_metric_for_slos() -> None:
    metrics, kind = RequestMetrics(), build_kind(parse(Request("POST", PODS)))
    request_metrics.record_wait(2.0)
    request_metrics.record_wait(3.0)
    try:
        metrics.observe(kind, Request("POST", PODS), 201, 5.5)
    finally:
        request_metrics.waited_s.set(0.0)
    assert samples(metrics, "apiserver_request_duration_seconds_sum") == {("POST", ""): 5.5}
    assert samples(metrics, "apiserver_request_sli_duration_seconds_sum") == {("POST",): 0.5}


def test_requests_that_exceed_the_time_limit_are_terminations(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        async def hang(*_: Any) -> None:
            await asyncio.sleep(3600)

        api.server.handler.routes.find = lambda *_, **__: hang  # type: ignore[method-assign]
        await api.json("GET", f"{PODS}/web", status=504)
        text = (await api.request("GET", "/metrics")).body.decode()
        assert re.findall(r"^apiserver_request_terminations_total{(.*)} (.*)$", text, re.MULTILINE) == [
            (
                'code="504",component="apiserver",group="",resource="pods",scope="resource",subresource="",verb="GET",'
                'version="v1"',
                "1.0",
            )
        ]

    with_api(test)


def test_unserved_resources_are_no_labels() -> None:
    info = RequestInfo("get", "/apis/evil.example/v1/things", True, "evil.example", "v1", "things")
    assert build_kind(info, is_served=False) == ("GET", "", "", "", "", "")
