"""A diagnosis of a cluster with the user's network plugin names this plugin, and no service that the cluster lacks."""

import pytest

from k8sfromscratch.machine_tool.clues import list_dropping_rules
from k8sfromscratch.provisioning.check.decisions.network_plugin import judge_plugin
from k8sfromscratch.provisioning.check.decisions.objects import judge_nodes
from k8sfromscratch.provisioning.check.decisions.pod_network import Network, judge_network


def build_pod(node: str, path: str, *, is_ready: bool = False) -> dict:
    waiting = {"name": "agent", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    return {
        "metadata": {"name": f"agent-{node}", "namespace": "kube-system", "ownerReferences": [{"kind": "DaemonSet"}]},
        "spec": {"nodeName": node, "hostNetwork": True, "volumes": [{"hostPath": {"path": path}}]},
        "status": {"conditions": [{"type": "Ready", "status": str(is_ready)}], "containerStatuses": [waiting]},
    }


def test_a_pod_of_the_plugin_that_is_not_ready_is_the_cause() -> None:
    pods = [
        build_pod("a", "/etc/cni/net.d/"),
        build_pod("b", "/etc/cni/net.d", is_ready=True),
        build_pod("c", "/var/log"),
        build_pod("dead", "/etc/cni/net.d"),
    ]
    (finding,) = judge_plugin({"pods": pods, "last_lines": {"kube-system/agent-a": "no BPF"}}, {"dead"})
    assert finding.machine == "a" and finding.cause.endswith("its log ends with: no BPF)")
    assert "logs agent-a" in finding.remedy


def test_a_node_without_a_plugin_has_a_working_kubelet() -> None:
    ready = {"type": "Ready", "status": "False", "message": "NetworkReady=false reason:NetworkPluginNotReady"}
    (finding,) = judge_nodes([{"metadata": {"name": "a"}, "status": {"conditions": [ready]}}])
    assert "add one to `manifests`" in finding.remedy


@pytest.mark.parametrize("failures", [{"service": "refused", "api": "refused"}, {"from master": "timed out"}, {}])
def test_the_advice_names_neither_flannel_nor_a_missing_kube_proxy(failures: dict[str, str]) -> None:
    sizes = ["small", "full"] if failures else []
    pods = {"a": {"received": {"b": sizes}, **failures}, "b": {"received": {"a": sizes}}}
    (finding,) = judge_network(pods, Network("UDP 4789", has_flannel=False, has_kube_proxy=False), ())
    assert finding.service == "" and "read the logs of your network plugin on " in finding.remedy
    assert "kube-proxy" not in str(finding)


def test_the_rules_of_a_plugin_are_no_suspects() -> None:
    chains = ("cali-fw-cali0123", "CILIUM_FORWARD", "WEAVE-NPC", "INPUT")
    ruleset = "table ip filter {\n" + "".join(f"chain {chain} {{\ncounter drop\n}}\n" for chain in chains)
    assert list(list_dropping_rules(ruleset)) == ["ip filter INPUT: counter drop"]


def test_the_plugin_may_give_its_pods_a_larger_mtu_than_its_tunnel() -> None:
    """Canal does so by default."""
    pods = {name: {"received": {other: ["small"]}, "mtu": 1460} for name, other in ("ab", "ba")}
    (finding,) = judge_network(pods, Network(has_flannel=False), ())
    assert finding.remedy.startswith("lower the MTU in your network plugin's settings")
