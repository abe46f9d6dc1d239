"""Unsafe parts of Ingresses and EndpointSlices do not reach the configuration of nginx."""

import pytest

from k8sfromscratch.components.ingress.decisions.ingresses.cluster import ObjectLookup, find_endpoints
from k8sfromscratch.components.ingress.decisions.ingresses.routes import build_routing
from tests.support.cluster.ingress.nginx_routing import ingress


@pytest.mark.parametrize(
    ("host", "path", "reason"),
    [("a.example; return 200", "/", "is not a DNS name"), ("a.example", "~ /x", "does not begin with /")],
)
def test_an_ingress_with_an_unsafe_rule_is_not_served(host, path, reason):
    routing = build_routing([ingress("a", host, (path, "Prefix", "web"))], ObjectLookup(*3 * [lambda *_: None]))
    assert [*routing.hosts] == [""]
    assert reason in routing.problems["default/a"][0].message


def test_slices_with_names_or_impossible_ports_have_no_endpoints():
    usable = {"addressType": "IPv4", "ports": [{"port": 80}], "endpoints": [{"addresses": ["10.244.0.1"]}]}
    names = {**usable, "addressType": "FQDN", "endpoints": [{"addresses": ["localhost"]}]}
    assert find_endpoints([usable, names, {**usable, "ports": [{"port": 70000}]}], "") == ("10.244.0.1:80",)


@pytest.mark.parametrize(
    ("annotation", "value", "reason"),
    [
        ("proxy_body_size", "1m; return 200", "must be a size such as 8m"),
        ("rewrite_target", "/x; }", "must be a path"),
        ("whitelist_source_range", "fe80::1%eth0", "must not have a zone"),
        pytest.param("whitelist_source_range", "::/0," * 25_000 + "::/0", "is above 50000", id="many networks"),
        ("auth_url", "http://auth", "without it the access would be unrestricted"),
        ("configuration_snippet", "deny all;", "configuration-snippet is not supported"),
        ("server_snippet", "deny all;", "server-snippet is not supported"),
        ("auth_type", "basic", "need each other"),
        ("canary_weight", "101", "is higher than"),
    ],
)
def test_an_ingress_with_an_unsafe_annotation_is_not_served(annotation, value, reason):
    one = ingress("a", "a.example", ("/", "Prefix", "web"), **{annotation: value})
    routing = build_routing([one], ObjectLookup(lambda *_: None, lambda *_: (), lambda *_: None))
    assert [*routing.hosts] == [""]
    (problem,) = routing.problems["default/a"]
    assert problem.reason == "Rejected" and reason in problem.message
