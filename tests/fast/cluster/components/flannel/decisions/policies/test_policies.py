"""The packet rules allow exactly the connections that the reference implementation allows."""

import json
import re
from collections.abc import Iterable
from typing import Any
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from k8sfromscratch.api.defaults.network import set_network_policy_defaults
from k8sfromscratch.components.flannel.decisions.policies import rules as merging
from k8sfromscratch.components.flannel.decisions.policies.assignments import locate_pods, read_result
from k8sfromscratch.components.flannel.decisions.policies.objects import PortName, read_pod, read_policy, reduce_pod
from k8sfromscratch.components.flannel.decisions.policies.planner import LocatedPod, PolicyPlanner
from k8sfromscratch.components.flannel.decisions.policies.relevance import PolicyObjects
from k8sfromscratch.components.flannel.decisions.policies.tables import PolicyTables
from k8sfromscratch.core.network.address_ranges import merge_ranges, read_block
from k8sfromscratch.core.network.nft_table import IPV4, IPV6, Table, update_transaction
from tests.fast.cluster.components.flannel.decisions.policies.nft_interpreter import Packet, is_accepted
from tests.support.cluster.flannel.reference import World, may_connect, pod_addresses
from tests.support.effort import choose

NODES = {"a": "10.244.1.0/24", "b": "10.244.2.0/24"}
NAMESPACES = {"x": {"team": "red"}, "y": {"team": "blue"}, "z": {}}
OUTSIDE = "192.0.2.7"
PORTS = (80, 81, 443)


def pod(number: int, namespace: str, labels: dict[str, str], node: str, http: int, **more: Any) -> dict[str, Any]:
    subnet = NODES[node].removesuffix("0/24")
    return {
        "metadata": {"namespace": namespace, "name": f"p{number}", "uid": f"uid-{number}", "labels": labels},
        "spec": {
            "nodeName": node,
            "containers": [{"ports": [{"name": "http", "containerPort": http, "protocol": "TCP"}]}],
            **more,
        },
        "status": {"phase": "Running", "podIPs": [{"ip": f"{subnet}{number + 2}"}]},
    }


def policy(namespace: str = "x", name: str = "p", **spec: Any) -> dict[str, Any]:
    made = {"metadata": {"namespace": namespace, "name": name}, "spec": {"podSelector": {}, **spec}}
    set_network_policy_defaults(made)
    return made


def plan(planner: PolicyPlanner, world: World, node: str) -> Table:
    known = PolicyObjects(node)
    for name, labels in world.namespaces.items():
        known.put_namespace(name, labels)
    for each in world.pods:
        known.put_pod(each["metadata"]["uid"], read_pod(each))
    for number, each in enumerate(world.policies):
        known.put_policy(str(number), read_policy(each))
    own = {
        address: p["metadata"]["uid"]
        for p in world.pods
        if p["spec"]["nodeName"] == node
        for address in pod_addresses(p)
    }
    policies, pods = known.select(own.values())
    located = locate_pods(pods, world.namespaces, node, own)
    return planner.plan(policies, located, own.keys() & located.keys(), [NODES[node]])


def connects(tables: dict[str, Table], client: str, server: str, protocol: str, port: int) -> tuple[bool, bool]:
    """Returns whether the packets and their replies pass all nodes on their way."""

    def node_of(address: str) -> str:
        return next((name for name, subnet in NODES.items() if address.startswith(subnet.removesuffix("0/24"))), "")

    def passes(is_reply: bool) -> bool:
        sender, receiver = (server, client) if is_reply else (client, server)
        return all(
            is_accepted(
                tables[node],
                Packet(client, server, protocol, port, is_reply, node_of(sender) == node, node_of(receiver) == node),
            )
            for node in {node_of(client), node_of(server)} - {""}
        )

    return passes(is_reply=False), passes(is_reply=True)


def differences(world: World, tables: dict[str, Table]) -> Iterable[str]:
    addresses = [*(address for p in world.pods for address in pod_addresses(p)), OUTSIDE]
    for client in addresses:
        for server in addresses:
            for protocol in ("TCP", "UDP"):
                for port in PORTS:
                    expected = may_connect(world, client, server, protocol, port)
                    got = connects(tables, client, server, protocol.lower(), port)
                    if client != server and got != (expected, expected):
                        yield f"{client} -> {server} {protocol} {port}: expected {expected}, got {got}"


labels = st.dictionaries(st.sampled_from(["app", "tier"]), st.sampled_from(["1", "2"]))
selectors = st.one_of(
    st.just({}),
    st.builds(lambda found: {"matchLabels": found}, labels),
    st.builds(
        lambda key, operator, values: {
            "matchExpressions": [
                {"key": key, "operator": operator, **({"values": values} if operator in ("In", "NotIn") else {})}
            ]
        },
        st.sampled_from(["app", "team"]),
        st.sampled_from(["In", "NotIn", "Exists", "DoesNotExist"]),
        st.lists(st.sampled_from(["1", "2", "red"]), min_size=1, max_size=2),
    ),
)
blocks = st.sampled_from(
    [
        {"cidr": "0.0.0.0/0"},
        {"cidr": "0.0.0.0/0", "except": ["10.244.0.0/16"]},
        {"cidr": "10.244.0.0/16", "except": ["10.244.1.0/24", "10.244.2.3/32"]},
        {"cidr": "10.244.1.4/32"},
        {"cidr": "fd00::/8"},
    ]
)
peers = st.one_of(
    st.builds(lambda s: {"podSelector": s}, selectors),
    st.builds(lambda s: {"namespaceSelector": s}, selectors),
    st.builds(lambda s, t: {"podSelector": s, "namespaceSelector": t}, selectors, selectors),
    st.builds(lambda b: {"ipBlock": b}, blocks),
)
ports = st.sampled_from(
    [
        {"port": 80},
        {"port": 80, "endPort": 81},
        {"port": 81, "endPort": 500},
        {"port": 80, "protocol": "UDP"},
        {"port": "http"},
        {"port": "http", "protocol": "UDP"},
        {"port": "other"},
        {"protocol": "UDP"},
        {},
    ]
)


def rules(key: str) -> st.SearchStrategy[list[dict[str, Any]]]:
    rule = st.fixed_dictionaries(
        {}, optional={key: st.lists(peers, max_size=2), "ports": st.lists(ports, min_size=1, max_size=3)}
    )
    return st.lists(rule, max_size=3)


policies = st.lists(
    st.builds(
        lambda namespace, spec: policy(namespace, **spec),
        st.sampled_from(sorted(NAMESPACES)),
        st.fixed_dictionaries(
            {"podSelector": selectors},
            optional={
                "ingress": rules("from"),
                "egress": rules("to"),
                "policyTypes": st.sampled_from([["Ingress"], ["Egress"], ["Ingress", "Egress"]]),
            },
        ),
    ),
    min_size=1,
    max_size=5,
)
pods = st.lists(
    st.tuples(st.sampled_from(sorted(NAMESPACES)), labels, st.sampled_from(sorted(NODES)), st.sampled_from([80, 443])),
    min_size=2,
    max_size=5,
).map(lambda found: tuple(pod(number, *values) for number, values in enumerate(found)))
worlds = st.builds(lambda found, running: World(tuple(found), running, NAMESPACES), policies, pods)


@settings(max_examples=choose(20, search=150))
@given(worlds)
def test_the_rules_allow_what_the_policies_allow(world: World) -> None:
    tables = {node: plan(PolicyPlanner(IPV4, "cni0"), world, node) for node in NODES}
    assert list(differences(world, tables)) == []


@settings(max_examples=choose(5, search=30))
@given(worlds)
def test_rules_that_are_not_merged_allow_the_same(world: World) -> None:
    with patch.multiple(merging, REPETITIONS_MAX=0, SPARE_PEERS=0):
        tables = {node: plan(PolicyPlanner(IPV4, "cni0"), world, node) for node in NODES}
    assert list(differences(world, tables)) == []


@settings(max_examples=choose(10, search=75))
@given(st.lists(worlds, min_size=2, max_size=4))
def test_a_planner_that_sees_changes_gets_the_table_of_a_new_one(history: list[World]) -> None:
    planner = PolicyPlanner(IPV4, "cni0")
    for world in history:
        assert update_transaction(plan(planner, world, "a"), plan(PolicyPlanner(IPV4, "cni0"), world, "a")) == ""


def test_a_changed_pod_changes_only_its_own_elements() -> None:
    names = [f"p{number}" for number in range(50)]
    rules = [
        policy(name=name, podSelector={"matchLabels": {"app": "1"}}, ingress=[{"from": [{"podSelector": {}}]}])
        for name in names
    ]
    running = tuple(pod(number, "x", {"app": "1"}, "a", 80) for number in range(50))
    planner = PolicyPlanner(IPV4, "cni0")
    before = plan(planner, World(tuple(rules), running, NAMESPACES), "a")
    after = plan(planner, World(tuple(rules), (*running, pod(60, "x", {}, "b", 80)), NAMESPACES), "a")
    (name,) = before.sets
    assert update_transaction(before, after) == f"add element ip network-policies {name} {{ 10.244.2.62 }}\n"


def test_a_pod_keeps_its_chains_if_only_its_status_changes() -> None:
    planner, started, rules = PolicyPlanner(IPV4, "cni0"), pod(1, "x", {}, "a", 80), [read_policy(policy())]
    before, after = (
        planner.plan(rules, {"10.244.1.3": LocatedPod(read_pod(each), {})}, ["10.244.1.3"], [])
        for each in (started | {"status": {}}, started)
    )
    name = before.elements["ingress-pods"]["10.244.1.3"].removeprefix("goto ")
    assert after.chains[name] is before.chains[name]


def test_pods_cannot_communicate_before_their_policies_are_known() -> None:
    world = World((policy("z"),), (pod(0, "x", {}, "a", 80),), NAMESPACES)
    tables = {node: plan(PolicyPlanner(IPV4, "cni0"), world, node) for node in NODES}
    known, unknown = "10.244.1.2", "10.244.1.99"
    assert connects(tables, known, OUTSIDE, "tcp", 80) == (True, True)
    assert (
        connects(tables, unknown, OUTSIDE, "tcp", 80) == connects(tables, known, unknown, "tcp", 80) == (False, False)
    )


def test_without_policies_the_table_has_no_rules() -> None:
    world = World((), (pod(0, "x", {}, "a", 80),), NAMESPACES)
    table = plan(PolicyPlanner(IPV4, "cni0"), world, "a")
    assert table.chains == {"forward": ()} and not any(table.elements.values())


def test_pods_cannot_avoid_policies_with_link_local_ipv6_addresses() -> None:
    """Their node has no range of IPv6 addresses, but each pod has a link-local one."""
    table = PolicyPlanner(IPV6, "cni0").plan([read_policy(policy())], {}, (), ())
    assert not is_accepted(table, Packet("fe80::1", "fe80::2", "tcp", 80, False, True, True))


def test_ipv6_rules() -> None:
    client, server = (
        {**pod(number, "x", {"app": str(number)}, "a", 80), "status": {"podIPs": [{"ip": f"fd00::{number}"}]}}
        for number in (1, 2)
    )
    rule = {"from": [{"podSelector": {"matchLabels": {"app": "1"}}}, {"ipBlock": {"cidr": "fd01::/64"}}]}
    pods = {f"fd00::{number}": LocatedPod(read_pod(p), {}) for number, p in ((1, client), (2, server))}  # type: ignore[arg-type]
    table = PolicyPlanner(IPV6, "cni0").plan(
        [read_policy(policy(podSelector={"matchLabels": {"app": "2"}}, ingress=[rule]))], pods, pods, ["fd00::/64"]
    )

    def connects_to_server(address: str) -> bool:
        return is_accepted(table, Packet(address, "fd00::2", "tcp", 80, False, address.startswith("fd00:"), True))

    assert connects_to_server("fd00::1") and connects_to_server("fd01::7")
    assert not connects_to_server("fd02::7")


@pytest.mark.parametrize("change", [{"spec": {"hostNetwork": True}}, {"status": {"phase": "Succeeded"}}])
def test_policies_ignore_pods_without_an_address_of_their_own(change: dict[str, Any]) -> None:
    assert read_pod({**pod(0, "x", {}, "a", 80), **change}) is None


def test_only_addresses_of_a_stored_status_reach_the_rules() -> None:
    status = {"podIPs": [{"ip": text} for text in ("web", "fd00::1%eth0", "fd00:0::2")]}
    found = read_pod({**pod(0, "x", {}, "a", 80), "status": status})
    assert found is not None and found.addresses == ("fd00::2",)


def test_an_address_belongs_to_the_newest_pod() -> None:
    old, new = (pod(0, "x", {"app": app}, "b", 80) for app in "12")
    old["metadata"]["creationTimestamp"], new["metadata"]["creationTimestamp"] = "2026-01-01", "2026-01-02"
    for order in ((old, new), (new, old)):
        pods = {str(number): read_pod(p) for number, p in enumerate(order)}
        located = locate_pods(pods, NAMESPACES, "a", {})  # type: ignore[arg-type]
        assert located["10.244.2.2"].pod.labels == {"app": "2"}


def test_ranges_of_ip_blocks_are_disjoint() -> None:
    found = read_block("10.0.0.0/24", ["10.0.0.64/26", "10.0.0.64/27", "10.0.0.255/32"])
    assert list(map(str, found)) == ["10.0.0.0-10.0.0.63", "10.0.0.128-10.0.0.254"]
    assert list(map(str, merge_ranges([*found, *read_block("10.0.0.64/26")]))) == ["10.0.0.0-10.0.0.254"]
    assert list(map(str, read_block("::/0", ["8000::/1"]))) == ["::-7fff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"]


def test_a_change_of_the_rules_ends_the_shortcut_for_allowed_connections() -> None:
    """The first rule accepts connections with the mark that the last rules set. New connections have the mark 0."""
    tables, pods = PolicyTables("cni0"), {"10.244.1.2": LocatedPod(read_pod(pod(0, "x", {}, "a", 80)), {})}  # type: ignore[arg-type]
    marks = []
    for number, now_s in enumerate((0xFFFFFE, 0xFFFFFE, 0xFFFFFF, 0x1000000)):
        policies = [read_policy(policy(name=f"p{number}"))]
        transaction = tables.build_transaction(policies, pods, pods, ["10.244.1.0/24"], now_s)
        accepted, *changed = re.findall(r"ct mark .*(0x\w{8})", transaction.split("table ip6")[0])
        assert set(changed) == {accepted}
        marks.append(int(accepted, 16))
        assert tables.build_transaction(policies, pods, pods, ["10.244.1.0/24"], now_s + 5) == ""
    assert len(set(marks)) == 4 and 0 not in marks


def test_the_reduced_pod_contains_everything_that_policies_need() -> None:
    sidecar = {"name": "s", "restartPolicy": "Always", "ports": [{"name": "metrics", "containerPort": 9000}]}
    full = pod(0, "x", {"app": "1"}, "a", 80, initContainers=[sidecar], volumes=[{"name": "v"}])
    read = read_pod(full)
    assert read is not None and dict(read.ports) == {PortName("tcp", "http"): 80, PortName("tcp", "metrics"): 9000}
    assert read_pod(reduce_pod(full)) == read
    assert "volumes" not in reduce_pod(full)["spec"]


def test_the_runtime_knows_a_mirror_pod_by_the_uid_of_its_static_pod() -> None:
    def build_mirror(app: str, node: str, created: str) -> Any:
        mirror = pod(0, "x", {"app": app}, node, 80)
        mirror["metadata"] |= {"annotations": {"kubernetes.io/config.mirror": "hash"}, "creationTimestamp": created}
        return read_pod(reduce_pod(mirror))

    mirrors = [build_mirror("elsewhere", "b", "1"), build_mirror("real", "a", "2"), build_mirror("newer", "a", "3")]
    located = locate_pods(dict(zip("123", mirrors, strict=True)), NAMESPACES, "a", {"10.244.9.9": "hash"})
    assert located["10.244.9.9"].pod.labels == {"app": "real"}


def test_the_address_of_a_pod_in_a_result_of_the_cni_plugin() -> None:
    stored = {
        "cniArgs": [["IgnoreUnknown", "1"], ["K8S_POD_UID", "u"]],
        "result": {"ips": [{"address": "10.244.1.5/24"}, {"address": "fd00::5/64"}]},
    }
    assert read_result(json.dumps(stored)) == {"10.244.1.5": "u", "fd00::5": "u"}


@pytest.mark.parametrize(
    "text",
    ["", "{", "[]", "1", '{"cniArgs": 1}', '{"result": [1]}', '{"result": {"ips": [{}]}}', '{"result": {"ips": [1]}}'],
)
def test_other_files_are_no_results(text: str) -> None:
    with pytest.raises(ValueError):
        read_result(text)
