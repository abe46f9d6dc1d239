"""Explains why the apiserver rejects the pods of a workload: quota, policies, webhooks, and missing objects.

The controller writes the apiserver's message into an event of the workload. Each rule below recognizes one message, and
names the cause and a remedy with the groups of its expression.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from k8sfromscratch.tools.explain.types import as_sentence


@dataclass(frozen=True, slots=True)
class Rejection:
    """`cause` is a clause that follows `because`."""

    cause: str
    remedy: str


_RULES: Sequence[tuple[str, str, str]] = (
    (
        r"exceeded quota: (?P<name>\S+), requested: (?P<requested>\S+), used: (?P<used>\S+), limited: (?P<limited>\S+)",
        "they exceed the ResourceQuota {name}: they request {requested}, and {used} of {limited} is in use",
        "Request less, delete other objects, or raise the ResourceQuota {name}.",
    ),
    (
        r"failed quota: (?P<name>[^\s:]+): must specify (?P<fields>.+)",
        "the ResourceQuota {name} requires them to set {fields}",
        "Set these requests and limits in the pod template, or create a LimitRange with defaults.",
    ),
    (
        r"(?P<bound>(?:maximum|minimum) \S+ usage per \S+ is .+)",
        "a LimitRange of their namespace forbids them: {bound}",
        "Change the requests and limits in the pod template, or the LimitRange.",
    ),
    (
        r"(?P<bound>\S+ max limit to request ratio per \S+ is .+)",
        "a LimitRange of their namespace forbids them: {bound}",
        "Change the requests and limits in the pod template, or the LimitRange.",
    ),
    (
        r'violates PodSecurity "(?P<level>[^"]+)": (?P<reason>.+)',
        "they violate the Pod Security Standard {level} of their namespace: {reason}",
        "Set these fields in the pod template, or change the label pod-security.kubernetes.io/enforce of the namespace.",
    ),
    (
        r"ValidatingAdmissionPolicy '(?P<name>[^']+)' with binding '[^']+' denied request: (?P<reason>.+)",
        "the ValidatingAdmissionPolicy {name} forbids them: {reason}",
        "Change the pod template as the policy requires, or change the policy.",
    ),
    (
        r'admission webhook "(?P<name>[^"]+)" denied the request(?: without explanation)?:? ?(?P<reason>.*)',
        "the admission webhook {name} forbids them: {reason}",
        "Change the pod template as the webhook requires.",
    ),
    (
        r'failed calling webhook "(?P<name>[^"]+)": (?P<reason>.+)',
        "the admission webhook {name} does not answer: {reason}",
        "Start the service of this webhook, or delete its webhook configuration.",
    ),
    (
        r'serviceaccount "(?P<name>[^"]+)" not found',
        "the service account {name} does not exist",
        "Run `kubectl create serviceaccount {name}`, or correct serviceAccountName in the pod template.",
    ),
    (
        r'RuntimeClass "(?P<name>[^"]+)" not found',
        "the RuntimeClass {name} does not exist",
        "Create the RuntimeClass {name}, or correct runtimeClassName in the pod template.",
    ),
    (
        r"no PriorityClass with name (?P<name>\S+) was found",
        "the PriorityClass {name} does not exist",
        "Create the PriorityClass {name}, or correct priorityClassName in the pod template.",
    ),
)

_COMPILED = [(re.compile(pattern), cause, remedy) for pattern, cause, remedy in _RULES]


def explain_rejection(message: str) -> Rejection:
    """Returns the cause in an error of the apiserver. An unknown message is the cause itself."""
    line = " ".join(message.split())
    for pattern, cause, remedy in _COMPILED:
        if match := pattern.search(line):
            groups = {name: (text or "no reason").rstrip(". ") for name, text in match.groupdict().items()}
            return Rejection(cause.format(**groups), remedy.format(**groups))
    reason = as_sentence(line.removeprefix("Error creating: ")).rstrip(".")
    return Rejection(f"the apiserver rejects them: {reason}", "Correct the pod template.")
