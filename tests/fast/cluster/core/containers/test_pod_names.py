import pytest

from k8sfromscratch.core.containers.names import (
    ClusterDns,
    build_hosts_file,
    build_pod_dns,
    describe_omitted_dns,
    host_name,
    parse_resolv_conf,
)
from k8sfromscratch.core.containers.runtime_config import Dns
from k8sfromscratch.core.images.names import parse_image_name, pull_policy
from tests.support.fakes.pod_machine import make_pod

DIGEST = "sha256:" + "a" * 64


@pytest.mark.parametrize(
    ("text", "full"),
    [
        ("busybox", "docker.io/library/busybox:latest"),
        ("busybox:1.36", "docker.io/library/busybox:1.36"),
        ("me/app", "docker.io/me/app:latest"),
        ("docker.io/busybox", "docker.io/library/busybox:latest"),
        ("registry.k8s.io/pause:3.8", "registry.k8s.io/pause:3.8"),
        ("localhost/app", "localhost/app:latest"),
        ("host:5000/a/b:t", "host:5000/a/b:t"),
        (f"app@{DIGEST}", f"docker.io/library/app@{DIGEST}"),
        (f"quay.io/a:1@{DIGEST}", f"quay.io/a:1@{DIGEST}"),
    ],
)
def test_image_names_are_normalized(text, full):
    assert str(parse_image_name(text)) == full


@pytest.mark.parametrize(
    "text", ["", "Busybox", "busybox:", "a b", "busybox@sha256:12", "http://x/y", "a//b", "-a", "busybox:t!"]
)
def test_invalid_image_names(text):
    with pytest.raises(ValueError, match="invalid reference format"):
        parse_image_name(text)


def test_a_name_in_capitals_has_its_own_message():
    with pytest.raises(ValueError, match="invalid reference format: repository name \\(An/Image\\) must be lowercase"):
        parse_image_name("Not/An/Image")


@pytest.mark.parametrize(
    ("image", "policy", "effective"),
    [
        ("a", None, "Always"),
        ("a:latest", "", "Always"),
        ("a:1", None, "IfNotPresent"),
        (f"a@{DIGEST}", None, "IfNotPresent"),
        ("a", "Never", "Never"),
    ],
)
def test_pull_policy(image, policy, effective):
    assert pull_policy(image, policy) == effective


CLUSTER = ClusterDns(("10.96.0.10",), "cluster.local", Dns(("192.168.0.1",), ("example.com",), ("edns0",)))


def test_cluster_first():
    dns = build_pod_dns(make_pod("app"), CLUSTER)
    assert dns.servers == ("10.96.0.10",)
    assert dns.searches == ("default.svc.cluster.local", "svc.cluster.local", "cluster.local", "example.com")
    assert dns.options == ("ndots:5",)


@pytest.mark.parametrize(
    ("spec", "servers"),
    [
        ({"dnsPolicy": "Default"}, ("192.168.0.1",)),
        ({"dnsPolicy": "ClusterFirst", "hostNetwork": True}, ("192.168.0.1",)),
        ({"dnsPolicy": "ClusterFirstWithHostNet", "hostNetwork": True}, ("10.96.0.10",)),
        ({"dnsPolicy": "None", "dnsConfig": {"nameservers": ["9.9.9.9"]}}, ("9.9.9.9",)),
        ({"dnsConfig": {"nameservers": ["9.9.9.9", "10.96.0.10"]}}, ("10.96.0.10", "9.9.9.9")),
    ],
)
def test_dns_policies(spec, servers):
    assert build_pod_dns(make_pod("app", **spec), CLUSTER).servers == servers


def test_dns_options_of_the_pod_replace_those_of_the_policy():
    options = [{"name": "ndots", "value": "2"}, {"name": "rotate"}]
    assert build_pod_dns(make_pod("app", dnsConfig={"options": options}), CLUSTER).options == ("ndots:2", "rotate")


def test_omitted_name_servers_and_search_paths_are_described():
    assert describe_omitted_dns(make_pod("app"), CLUSTER) == []
    searches = [f"s{number}" for number in range(33)]
    pod = make_pod("app", dnsPolicy="None", dnsConfig={"nameservers": [*"abcd"], "searches": searches})
    assert describe_omitted_dns(pod, CLUSTER) == [
        "Nameserver limits were exceeded, some nameservers have been omitted, the applied nameserver line is: a b c",
        "Search Line limits were exceeded, some search paths have been omitted, the applied search line is: "
        + " ".join(searches[:32]),
    ]


def test_resolv_conf():
    text = "# c\nnameserver 1.1.1.1\nsearch a.b c.d.\nsearch e.f\noptions ndots:1 rotate\nnameserver\n"
    assert parse_resolv_conf(text) == Dns(("1.1.1.1",), ("e.f",), ("ndots:1", "rotate"))


def test_the_hosts_file_contains_the_pod_and_its_aliases():
    pod = make_pod("app", hostname="h", subdomain="sub", hostAliases=[{"ip": "1.2.3.4", "hostnames": ["x", "y"]}])
    lines = build_hosts_file(pod, ["10.1.0.2"], "cluster.local", "").splitlines()
    assert "127.0.0.1\tlocalhost" in lines
    assert "10.1.0.2\th.sub.default.svc.cluster.local\th" in lines
    assert lines[-1] == "1.2.3.4\tx\ty"


def test_a_pod_on_the_hosts_network_gets_the_hosts_file_and_name():
    pod = make_pod("app", hostNetwork=True)
    assert "10.9.9.9 node" in build_hosts_file(pod, ["10.0.0.1"], "cluster.local", "10.9.9.9 node\n")
    assert host_name(pod, "node-1") == "node-1"


def test_long_host_names_are_shortened():
    pod = make_pod("app")
    pod["metadata"]["name"] = "a" * 62 + ".bcd"
    assert host_name(pod, "") == "a" * 62


def test_an_overridden_host_name_has_no_domain():
    pod = make_pod(hostname="a", subdomain="b", hostnameOverride="db.example.com")
    assert host_name(pod, "") == "db.example.com"
    assert "10.1.0.2\tdb.example.com\n" in build_hosts_file(pod, ["10.1.0.2"], "cluster.local", "")


def test_all_options_of_the_node_count():
    assert parse_resolv_conf("options rotate\noptions timeout:1\n").options == ("rotate", "timeout:1")


def test_an_alias_without_names_keeps_its_separator():
    assert build_hosts_file(make_pod(hostAliases=[{"ip": "::1"}]), (), "", "").endswith("\n::1\t\n")
