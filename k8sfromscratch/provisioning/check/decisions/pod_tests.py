"""Interprets the results of `machine_tool.pod_test`, in which a pod on each node sends datagrams to all others.

Each pod also connects to itself through a Service. These packets pass its node's firewall, but stay on the node:

    to itself   to other nodes    cause
    fails       fail              the node forwards no packets
    fails       arrive            kube-proxy's rules
    works       fail              the overlay's port is blocked, in this direction
    works       only small ones   the MTU between the machines
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import permutations
from typing import Any

from k8sfromscratch.provisioning.check.decisions.findings import APPLY, TOPICS, Finding, Topic
from k8sfromscratch.provisioning.check.decisions.machines import OPEN_PORT
from k8sfromscratch.provisioning.check.decisions.objects import advise_on_addon

Pods = Mapping[str, Mapping[str, Any]]
START_REMEDIES = (
    ("ErrImageNeverPull", APPLY),
    ("failed to pull", APPLY),
    ("failed to find plugin", APPLY),
    ("no IP addresses available", "delete the files of unused addresses in /var/lib/cni/networks on {}"),
    ("Unschedulable", "make room for a pod on {}"),
    ("", "read `journalctl --unit kubelet --unit '*containerd'` on {}"),
)
"""Part of a message → the remedy. The first match counts."""


def judge_pod_test(
    result: Mapping[str, Any], traffic: str, edited: Sequence[str], *, has_flannel: bool = True
) -> list[Finding]:
    """`traffic` names the packets between the machines, such as `UDP 8472`. `edited` is for `advise_on_addon`."""
    if result["refused"]:
        remedy = "repair this webhook or policy, or exempt namespaces with the label k8sfromscratch.io/check from it"
        return [Finding("pods", "", f"the API does not accept a pod ({result['refused']})", remedy)]
    findings = [finding for name, pod in result["pods"].items() for finding in _judge_pod(name, pod)]
    running: Pods = {
        name: pod for name, pod in result["pods"].items() if all(finding.machine != name for finding in findings)
    }
    if not has_flannel:
        running, warnings = _excuse_hairpins(running)
        findings += warnings
    findings += [*_judge_network(running, traffic)] or _judge_addons(running, result, edited)
    if result["left"]:
        cause = f"the namespace {result['left']} of this check is not deleted yet"
        findings.append(
            Finding("pods", "", cause, f"read `kubectl describe namespace {result['left']}`", is_warning=True)
        )
    return findings


def list_unjudged_topics(result: Mapping[str, Any], findings: Sequence[Finding]) -> Sequence[Topic]:
    """Returns the topics that an earlier failure has kept from being tested."""
    if not any("received" in pod for pod in result["pods"].values()):
        return TOPICS[TOPICS.index("pods") :]
    failed = {finding.topic for finding in findings if not finding.is_warning}
    return TOPICS[TOPICS.index("DNS") :] if failed & {"pod network", "Services"} else ()


def _excuse_hairpins(pods: Pods) -> tuple[Pods, list[Finding]]:
    """Turns failed connections of pods to themselves into a warning, if these pods reach the API's Service.

    kube-router's published manifest has no hairpin mode. The test of DNS ends with the same connection.
    """
    excused = {
        name: {**pod, "service": "", "dns": "" if pod.get("dns") == pod["service"] else pod.get("dns")}
        for name, pod in pods.items()
        if pod.get("service") and not pod.get("api")
    }
    cause = f"pods on {', '.join(excused)} do not reach themselves through a new Service"
    remedy = "turn on the hairpin mode of your network plugin; if it is on, read the journal of kube-proxy"
    warnings = [Finding("Services", "", cause, remedy, is_warning=True)] if excused else []
    return {**pods, **excused}, warnings


def _judge_pod(name: str, pod: Mapping[str, Any]) -> Iterator[Finding]:
    if problem := pod.get("start"):
        remedy = next(remedy for sign, remedy in START_REMEDIES if sign in problem)
        yield Finding("pods", name, f"a pod does not start on {name} ({problem})", remedy.format(name))
    for command in filter(pod.get, ("logs", "exec")):
        yield Finding("logs and exec", name, f"`kubectl {command}` fails for a pod on {name} ({pod[command]})", APPLY)


def _judge_network(pods: Pods, traffic: str) -> Iterator[Finding]:
    arrived = {(source, target): pods[target]["received"].get(source, ()) for source, target in permutations(pods, 2)}
    closed = [
        name
        for name, pod in pods.items()
        if pod.get("service") and not any(sizes for pair, sizes in arrived.items() if name in pair)
    ]
    for name, pod in pods.items():
        if name in closed:
            remedy = f"let its firewall forward packets from and to `pod_cidr` (see `nft list ruleset` on {name})"
            yield Finding("pod network", name, f"{name} does not forward the packets of pods", remedy)
        elif pod.get("service"):
            remedy = (
                f"look for other rules than those of kube-proxy in `nft list ruleset` on {name}, and read its journal"
            )
            yield Finding("Services", name, f"pods on {name} reach no Service ({pod['service']})", remedy)
        elif pod.get("api"):
            cause = f"TCP 6443 from the pods on {name} to the masters is blocked ({pod['api']})"
            yield Finding("Services", name, cause, "let the masters' firewalls accept it from `pod_cidr`")
    for (source, target), sizes in arrived.items():
        if source in closed or target in closed:
            continue
        if "full" in sizes:
            problem = pods[source].get(f"to {target}")
            if problem and arrived[target, source]:
                cause = f"TCP from the pods on {source} to those on {target} is blocked ({problem})"
                yield Finding("pod network", target, cause, "let the firewalls of both machines forward it")
        elif sizes:
            cause = f"packets of full size ({pods[source]['mtu']} bytes) from {source} to {target} are lost"
            remedy = "set the MTU of all machines' network devices to that of the narrowest link between them"
            yield Finding("pod network", target, cause, remedy)
        else:
            yield Finding("pod network", target, f"{traffic} from {source} to {target} is blocked", OPEN_PORT)


def _judge_addons(pods: Pods, result: Mapping[str, Any], edited: Sequence[str]) -> Iterator[Finding]:
    from_pods: dict[Topic, str] = {"DNS": "cannot resolve the name of a Service", "ingress": "do not reach an Ingress"}
    for topic, text in from_pods.items():
        key = topic.lower()
        if failed := {name: pod[key] for name, pod in pods.items() if pod.get(key)}:
            cause = f"pods on {', '.join(failed)} {text} ({min(failed.values())})"
            policies = "" if edited else "check that no NetworkPolicy in kube-system blocks it, "
            yield Finding(topic, "", cause, policies + advise_on_addon(edited, key))
    if result["volume"]:
        cause = f"a claim gets no local volume ({result['volume']})"
        yield Finding("volumes", "", cause, advise_on_addon(edited, "local-path"))
    if result["metrics"]:
        yield Finding("metrics", "", f"`kubectl top` fails ({result['metrics']})", advise_on_addon(edited, "metrics"))
