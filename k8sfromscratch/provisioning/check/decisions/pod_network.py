"""Interprets the packets of `machine_tool.pod_test`, in which a pod on each node sends datagrams to a few others.

Each pod also connects to itself through a Service. These packets pass its node's firewall, but stay on the node:

    to itself   to other nodes    cause
    fails       fail              the node forwards no packets
    fails       arrive            kube-proxy's rules
    works       fail              the overlay's port is blocked, in this direction
    works       only small ones   the MTU between the machines

The failed pairs of nodes that have a machine in common become one finding about this machine.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from k8sfromscratch.provisioning.check.decisions.machines import OPEN_PORT
from k8sfromscratch.provisioning.model.decisions.findings import Finding

Pods = Mapping[str, Mapping[str, Any]]
Pair = tuple[str, str]
"""The source and the target."""
PROXY = "kube-proxy.service"
FLANNEL = "flanneld.service"
LOWER_MTU = "set the MTU of all machines' network devices to that of the narrowest link between them"


@dataclass(frozen=True)
class Network:
    traffic: str = "the pods' traffic"
    """Names the packets between the machines, such as `UDP 8472`."""
    has_flannel: bool = True
    has_kube_proxy: bool = True


def judge_network(pods: Pods, network: Network, suspects: Collection[str]) -> list[Finding]:
    """`suspects` have a firewall that drops some packets."""
    if network.has_flannel:
        return _judge(pods, network, suspects)
    pods, warnings = _excuse_hairpins(pods)
    return [*warnings, *(_refer_to_plugin(finding, network) for finding in _judge(pods, network, suspects))]


def _refer_to_plugin(finding: Finding, network: Network) -> Finding:
    """Replaces the advice about services that the cluster does not have."""
    logs = "read the logs of your network plugin" + (f" on {finding.machine}" if finding.machine else "")
    if finding.remedy == LOWER_MTU:
        return replace(finding, remedy=f"lower the MTU in your network plugin's settings, or {LOWER_MTU}", service="")
    if finding.service == FLANNEL:
        return replace(finding, remedy=f"{finding.remedy}, or {logs}", service="")
    if finding.service == PROXY and not network.has_kube_proxy:
        return replace(finding, remedy=logs, service="")
    return finding


def _judge(pods: Pods, network: Network, suspects: Collection[str]) -> list[Finding]:
    findings: list[Finding] = []
    arrived = {
        (source, target): pods[target]["received"][source]
        for source in pods
        for target in pods
        if source in pods[target]["received"]
    }
    tested = len(arrived)
    closed = [
        name
        for name, pod in pods.items()
        if pod.get("service") and not any(sizes for pair, sizes in arrived.items() if name in pair)
    ]
    for name in closed:
        remedy = f"let the firewall of {name} forward packets from and to `pod_cidr`"
        findings.append(
            Finding("pod network", name, f"{name} does not forward the packets of pods", remedy, service=FLANNEL)
        )
    arrived = {pair: sizes for pair, sizes in arrived.items() if not {*pair} & {*closed}}
    of_pairs = list(_judge_pairs(pods, arrived, tested, network.traffic, suspects))
    findings += of_pairs
    # A machine that loses large packets also loses those from the API to its kube-proxy.
    narrow = {finding.machine for finding in of_pairs if finding.remedy == LOWER_MTU}
    for name in pods:
        if name not in {*closed, *narrow}:
            findings += _judge_node(name, pods[name], network, has_overlay=not of_pairs and not closed)
    return findings


def _excuse_hairpins(pods: Pods) -> tuple[Pods, list[Finding]]:
    """Turns failed connections of pods to themselves into a warning, if these pods reach the API's Service.

    kube-router's published manifest has no hairpin mode.
    """
    excused = {name: {**pod, "service": ""} for name, pod in pods.items() if pod.get("service") and not pod.get("api")}
    cause = f"pods on {', '.join(excused)} do not reach themselves through a new Service"
    remedy = "turn on the hairpin mode of your network plugin"
    warnings = [Finding("Services", "", cause, remedy, is_warning=True)] if excused else []
    return {**pods, **excused}, warnings


def _judge_node(name: str, pod: Mapping[str, Any], network: Network, *, has_overlay: bool) -> Iterator[Finding]:
    """Another network plugin may keep pods from the machine's network on purpose."""
    if pod.get("service"):
        cause = f"pods on {name} reach no Service ({pod['service']})"
        yield Finding("Services", name, cause, f"restart kube-proxy on {name}", service=PROXY)
    elif pod.get("api"):
        cause = f"pods on {name} do not reach the API through its Service, on TCP 6443 of the masters ({pod['api']})"
        yield Finding("Services", name, cause, "let the masters' firewalls accept this port from `pod_cidr`")
    elif pod.get("token"):
        cause = f"pods on {name} cannot use the API with the token and the CA of their ServiceAccount ({pod['token']})"
        remedy = "read `journalctl --unit kube-apiserver` on the masters"
        yield Finding("Services", name, cause, remedy, is_isolated=True)
    elif pod.get("egress"):
        cause = f"pods on {name} do not reach the machine's name server outside of the cluster ({pod['egress']})"
        remedy = f"let the firewall of {name} forward and masquerade the packets from `pod_cidr`"
        yield Finding("pod network", name, cause, remedy, is_warning=not network.has_flannel, service=FLANNEL)
    elif pod.get("from master") and has_overlay:
        cause = f"pods on {name} accept no connection from a master, which webhooks need ({pod['from master']})"
        remedy = "let the firewalls accept the packets from the masters to `pod_cidr`"
        yield Finding("pod network", name, cause, remedy, service=FLANNEL)


def _judge_pairs(
    pods: Pods, arrived: Mapping[Pair, Collection[str]], tested: int, traffic: str, suspects: Collection[str]
) -> Iterator[Finding]:
    blocked = [pair for pair, sizes in arrived.items() if not sizes]
    for name, route, _ in _group(blocked, tested, pods, suspects):
        yield _build_finding(name, f"{traffic} {route} is blocked", OPEN_PORT)
    narrow = [pair for pair, sizes in arrived.items() if sizes and "full" not in sizes]
    for name, route, (source, _) in _group(narrow, tested, pods, suspects):
        cause = f"packets of full size ({pods[source]['mtu']} bytes) {route} are lost"
        yield _build_finding(name, cause, LOWER_MTU)
    refused = [
        (source, target)
        for (source, target), sizes in arrived.items()
        if sizes and arrived.get((target, source)) and pods[source].get(f"to {target}")
    ]
    for name, route, (source, target) in _group(refused, tested, pods, suspects):
        cause = f"TCP of the pods {route} is blocked ({pods[source][f'to {target}']})"
        yield _build_finding(name, cause, "let the firewalls of these machines forward it")


def _build_finding(name: str, cause: str, remedy: str) -> Finding:
    return Finding("pod network", name, f"{name}: {cause}" if name else cause, remedy, service=FLANNEL)


def _group(
    pairs: list[Pair], tested: int, nodes: Collection[str], suspects: Collection[str]
) -> Iterator[tuple[str, str, Pair]]:
    """Yields the machine that most pairs have in common, their route as text, and one of them. Then does so for the rest."""
    if len(nodes) > 2 and pairs and len(pairs) == tested:
        yield "", "between all machines", pairs[0]
        return

    def rank(name: str) -> tuple[int, bool, int]:
        return sum(name in pair for pair in pairs), name in suspects, sum(name == target for _, target in pairs)

    while pairs:
        name = max(reversed([*nodes]), key=rank)
        own = [pair for pair in pairs if name in pair]
        pairs = [pair for pair in pairs if name not in pair]
        sources = [source for source, target in own if target == name]
        targets = [target for source, target in own if source == name]
        if sources and targets:
            route = f"between {name} and {', '.join(dict.fromkeys(sources + targets))}"
        else:
            route = f"from {', '.join(sources) or name} to {', '.join(targets) or name}"
        yield name, route, own[0]
