"""Interprets the result of `machine_tool.pod_test`. `pod_network` interprets its packets.

    admission ─► controllers ─► pods start ─► logs and exec ─► network ─► DNS, ingress

A step is left out only for the nodes on which an earlier one has failed.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field

from k8sfromscratch.api.objects import Object, key_of, spec_of
from k8sfromscratch.api.pods.problems import NO_SCHEDULER, describe_reason
from k8sfromscratch.provisioning.check.decisions.addons import advise_on_edits, describe_edits, select_objects
from k8sfromscratch.provisioning.check.decisions.applications import find_default_class, list_dns_warnings
from k8sfromscratch.provisioning.check.decisions.pod_network import Network, Pods, judge_network
from k8sfromscratch.provisioning.model.decisions.findings import APPLY, Finding, Topic, list_broken
from k8sfromscratch.provisioning.model.decisions.observations import ApplicationObjects, PodTestResult

KUBELET = "kubelet.service"
CONTROLLER_MANAGER = "kube-controller-manager.service"
SCHEDULER = "kube-scheduler.service"
START_REMEDIES = (
    ("ErrImageNeverPull", APPLY),
    ("failed to pull", APPLY),
    ("failed to find plugin", APPLY),
    ("run kfs cluster apply", APPLY),
    ("fork/exec /opt/k8sfromscratch", APPLY),
    ("no IP addresses available", "delete the files of unused addresses in /var/lib/cni/networks on {}"),
    ("already has an IP address", "run `ip link delete cni0` on {}, and reboot it"),
    ("OutOf", "make room for a pod on {}"),
    ("", "read `journalctl --unit kubelet --unit '*containerd'` on {}"),
)
"""Part of a message → the remedy. The first match counts."""
ESSENTIAL = ("a namespace", "a Deployment", "the pod of a Deployment", "a Service")
"""No application runs without these. A policy may forbid the test's other objects on purpose."""
POLICY = re.compile(r"denied (the )?request|violates PodSecurity|usage per |request ratio per |must specify")
"""The errors of webhooks, admission policies, Pod Security, LimitRanges, and quotas that demand further limits."""
REJECTOR = re.compile(r"""(?:webhook|Policy|quota:) ["']?([^"', ]+)""")
NEED_PROBES: tuple[Topic, ...] = ("logs and exec", "pod network", "Services", "DNS", "ingress")


@dataclass(frozen=True)
class Setting:
    """What the interpretation needs to know about the cluster."""

    network: Network = field(default_factory=Network)
    dns_address: str = ""
    edited: Sequence[str] = ()
    """The add-ons' objects that differ from their manifests, as arguments of kubectl."""
    applications: ApplicationObjects = field(default_factory=ApplicationObjects)
    leases: Sequence[Object] = ()
    suspects: Collection[str] = ()
    """The machines whose firewall has a rule that drops packets."""


def judge_pod_test(result: PodTestResult, setting: Setting) -> list[Finding]:
    findings = [*_judge_admission(result, setting), *_judge_controllers(result, setting), *_judge_probes(result.pods)]
    reporting = {name: pod for name, pod in result.pods.items() if "received" in pod and not pod.get("logs")}
    findings += judge_network(reporting, setting.network, setting.suspects)
    broken = list_broken(findings)
    findings += _judge_ordinary_pod(result, setting, broken)
    sound = _select_sound(result, findings)
    findings += _judge_dns(sound, setting, broken)
    if failed := {name: pod["ingress"] for name, pod in sound.items() if pod.get("ingress") and not broken}:
        cause = f"pods on {', '.join(failed)} do not reach an Ingress ({min(failed.values())})"
        findings.append(_explain_addon("ingress", cause, setting))
    if result.volume and result.volume_node not in broken and NO_SCHEDULER not in result.ordinary and "" not in broken:
        findings.append(_explain_volume(result, setting))
    if result.metrics:
        findings.append(_explain_addon("metrics", f"`kubectl top` fails ({result.metrics})", setting))
    if result.left:
        cause = f"the namespace {result.left} of this check is not deleted yet"
        findings.append(Finding("pods", "", cause, f"read `kubectl describe namespace {result.left}`", is_warning=True))
    return findings


def _select_sound(result: PodTestResult, findings: Sequence[Finding]) -> Pods:
    """Returns the probes whose network works."""
    broken = list_broken(findings)
    return {name: pod for name, pod in result.pods.items() if "received" in pod and not broken & {name, ""}}


def list_unjudged_topics(result: PodTestResult, findings: Sequence[Finding]) -> list[Topic]:
    """Returns the topics that an earlier failure has kept from being tested."""
    topics: list[Topic] = [] if result.volume_node else ["volumes"]
    if not any("received" in pod for pod in result.pods.values()):
        topics += NEED_PROBES
    if not result.pods:
        topics.append("pods")
    if "a namespace" in result.refused:
        topics.append("metrics")
    if not any("service" in pod for pod in result.pods.values()):
        topics += ["Services", "ingress"]
    if not _select_sound(result, findings):
        topics.append("DNS")
    return [*topics, "ingress"] if list_broken(findings) else topics


def _judge_admission(result: PodTestResult, setting: Setting) -> Iterator[Finding]:
    """Yields one finding for each webhook, policy or quota. `applications` has reported the webhooks without endpoints."""
    known = [webhook["name"] for webhook in setting.applications.dead_webhooks if webhook["is_required"]]
    subjects: dict[str, list[str]] = {}
    for subject, error in sorted(result.refused.items(), key=lambda item: (item[0] not in ESSENTIAL, item[0])):
        rejector = REJECTOR.search(error)
        subjects.setdefault(rejector[1] if rejector else error.rpartition(": ")[2], []).append(subject)
    for rejector_name, (subject, *_) in subjects.items():
        error = result.refused[subject]
        if rejector_name in known:
            continue
        if "failed calling webhook" in error:
            remedy = "repair this webhook, or delete its configuration"
        elif POLICY.search(error):
            remedy = "correct this policy, or exempt namespaces with the label k8sfromscratch.io/check from it"
        else:
            remedy = "correct what the message names"
        is_warning = subject not in ESSENTIAL and bool(POLICY.search(error))
        cause = f"the API does not accept {subject} ({error})"
        yield Finding("admission", "", cause, remedy, is_warning=is_warning, is_isolated=True)


def _describe_leader(component: str, leases: Sequence[Object]) -> str:
    holders = [spec_of(lease).get("holderIdentity") for lease in leases if lease["metadata"]["name"] == component]
    return f". Its Lease in kube-system is held by {holders[0]}" if holders and holders[0] else ""


def _explain_idle(unit: str, symptom: str, setting: Setting) -> Finding:
    component = unit.removesuffix(".service")
    cause = f"{component} runs, but does not do its work: {symptom}{_describe_leader(component, setting.leases)}"
    return Finding(
        "services", "", cause, f"read `journalctl --unit {unit}` on the masters", is_isolated=True, service=unit
    )


def _judge_controllers(result: PodTestResult, setting: Setting) -> Iterator[Finding]:
    """A webhook that rejects the objects of a controller is the cause of its idleness."""
    symptoms = [result.controllers, *(pod.get("endpoint", "") for pod in result.pods.values())]
    is_explained = result.controllers and any("failed calling webhook" in error for error in result.refused.values())
    if any(symptoms) and not is_explained:
        yield _explain_idle(CONTROLLER_MANAGER, next(filter(None, symptoms)), setting)


def _judge_probes(pods: Pods) -> Iterator[Finding]:
    for name, pod in pods.items():
        if problem := pod.get("start"):
            yield _explain_start("a pod", name, problem)
        for command in filter(pod.get, ("logs", "exec")):
            cause = f"`kubectl {command}` fails for a pod on {name} ({pod[command]})"
            yield Finding("logs and exec", name, cause, APPLY, service=KUBELET)


def _explain_start(subject: str, node: str, problem: str) -> Finding:
    """Only a problem without an error needs the kubelet's log."""
    remedy = next(remedy for sign, remedy in START_REMEDIES if sign in problem)
    service = "" if ": " in problem else KUBELET
    cause = f"{subject} does not start on {node} ({problem})"
    return Finding("pods", node, cause, remedy.format(node), service=service)


def _judge_ordinary_pod(result: PodTestResult, setting: Setting, broken: Collection[str]) -> Iterator[Finding]:
    if result.ordinary == NO_SCHEDULER:
        yield _explain_idle(SCHEDULER, "a new pod gets no node", setting)
    elif result.ordinary and not result.ordinary_node:
        cause = f"the scheduler finds no node for a small pod ({result.ordinary})"
        yield Finding("pods", "", cause, "make room on a node, or add one", is_isolated=True)
    elif result.ordinary and result.ordinary_node not in broken:
        yield _explain_start("the pod of a Deployment", result.ordinary_node, result.ordinary)


def _judge_dns(pods: Pods, setting: Setting, broken: Collection[str]) -> Iterator[Finding]:
    """Queries through the Service count only if it has no server on a `broken` node."""
    misled = [name for name, pod in pods.items() if pod.get("dns") and pod.get("name server") != setting.dns_address]
    for name in misled:
        cause = (
            f"pods on {name} ask {pods[name].get('name server')} instead of the cluster's DNS at {setting.dns_address}"
        )
        yield Finding("DNS", name, cause, f"correct --cluster-dns of the kubelet on {name}")
    clients = {name: pod for name, pod in pods.items() if name not in misled}
    texts = {"dns": "cannot resolve the name of a Service"}
    texts |= {f"dns at {name}": f"get no answer from the DNS server on {name}" for name in pods}
    texts |= {"dns tcp": "cannot use the cluster's DNS over TCP"}
    if any(f"dns at {name}" in pod for pod in pods.values() for name in broken):
        del texts["dns"], texts["dns tcp"]
    for name in pods:
        texts[f"outside at {name}"] = f"cannot resolve outside names, because the DNS server on {name} fails to forward"
    for key, text in texts.items():
        if failed := {name: pod[key] for name, pod in clients.items() if pod.get(key)}:
            cause = f"pods on {', '.join(failed)} {text} ({min(failed.values())})"
            yield _explain_dns(cause, [*failed] if len(failed) < len(clients) else [], setting)
            return


def _explain_dns(cause: str, only_nodes: Sequence[str], setting: Setting) -> Finding:
    """`only_nodes` are the nodes with the failure, if DNS works on others."""
    for event in list_dns_warnings(setting.applications)[-1:]:
        cause += f"; the DNS server reports {describe_reason(event)}"
    if len(only_nodes) == 1 and not setting.applications.system_policies:
        remedy = f"let the firewall of {only_nodes[0]} forward UDP and TCP 53 of the pods"
        return Finding("DNS", only_nodes[0], cause, remedy, is_isolated=True)
    return _explain_addon("DNS", cause, setting)


def _explain_volume(result: PodTestResult, setting: Setting) -> Finding:
    default = find_default_class(setting.applications)
    origin = f" {key_of(default)} with the provisioner {default.get('provisioner')}" if default else ""
    place = f" on {result.volume_node}" if result.volume_node else ""
    cause = f"a pod{place} gets no usable volume of the default class{origin} ({result.volume})"
    return _explain_addon("volumes", cause, setting)


def _explain_addon(topic: Topic, cause: str, setting: Setting) -> Finding:
    """Adds the most probable reason why an add-on with ready pods does not work."""
    policies = [policy["metadata"]["name"] for policy in setting.applications.system_policies]
    remedy = "read the logs of its pods"
    if edited := select_objects(topic, setting.edited):
        cause += f"; {describe_edits(edited)}"
        remedy = advise_on_edits(edited)
    if policies:
        cause += f"; kube-system has the NetworkPolicy {', '.join(policies)}"
    if policies and not edited:
        remedy = "allow the add-on's traffic in this NetworkPolicy"
    return Finding(topic, "", cause, remedy, is_isolated=True)
