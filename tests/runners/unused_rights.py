"""Compares the rights that our manifests grant to add-ons and services with their requests in the lab's audit log.

    python -m tests.runners.unused_rights          after the lab's tests, while the lab runs

It fails for a right that no request has used and that `REASONS` does not explain. Upstream's own roles are left out:
upstream's programs need them if they replace ours.
"""

import json
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from fnmatch import fnmatch
from itertools import product
from typing import NamedTuple

from k8sfromscratch.api.objects import Object
from k8sfromscratch.machine_tool.api import read_manifests
from k8sfromscratch.machine_tool.layout import MANIFESTS
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.table import provider_for
from k8sfromscratch.provisioning.shell import run

REASONS = {
    "* events": "the audit policy omits events",
    "* leases.*": "the audit policy omits leases",
    "* get nodes/metrics": "a kubelet serves the request",
    "*:coredns * pods": "for `pods verified` in the user's Corefile",
    "*:ingress-nginx read-for-ingress secrets": "the log has the verbs of the requests: get, list and watch",
    "*:ingress-nginx create gatewayclasses.*": "the controller creates its class again if it is missing",
    "*:ingress-nginx patch gatewayclasses/status.*": "for the user's own classes",
    "*:ingress-nginx patch grpcroutes/status.*": "the lab's tests have only HTTPRoutes",
    "*:ingress-nginx patch tlsroutes/status.*": "the lab's tests have only HTTPRoutes",
    "*:ingress-nginx update services": "a Gateway's Service changes with its listeners",
    "*:local-path-provisioner update persistentvolumeclaims": "selects a node if no scheduler does, and after a failure",
    "*:service-sla-controller list pods.metrics.*": "reads the load when it decides whether more replicas help",
}
"""Patterns for `USER VERB RESOURCE.GROUP` → why the right stays."""


class Right(NamedTuple):
    user: str
    verb: str
    group: str
    resource: str

    def __str__(self) -> str:
        return f"{self.user} {self.verb} {self.resource}.{self.group}".rstrip(".")


def list_granted(manifests: Sequence[Object]) -> Iterator[Right]:
    """Yields the rights of users and service accounts by the roles among the manifests."""
    rules = {(each["kind"], each["metadata"]["name"]): each.get("rules", ()) for each in manifests}
    for binding in (each for each in manifests if "roleRef" in each):
        users = [
            f"system:serviceaccount:{each['namespace']}:{each['name']}" if "namespace" in each else each["name"]
            for each in binding["subjects"]
            if each["kind"] != "Group"
        ]
        for rule in rules.get((binding["roleRef"]["kind"], binding["roleRef"]["name"]), ()):
            parts = product(users, rule["verbs"], rule.get("apiGroups", ()), rule.get("resources", ()))
            yield from map(Right._make, parts)


def list_used(log: str) -> Iterator[Right]:
    for line in log.split("\n"):
        with suppress(json.JSONDecodeError):  # a test has cut the master's power
            event = json.loads(line)
            if target := event.get("objectRef"):
                resource = "/".join(filter(None, (target.get("resource"), target.get("subresource"))))
                yield Right(event["user"].get("username", ""), event["verb"], target.get("apiGroup", ""), resource)


def find_reason(right: Right) -> str:
    return next((reason for pattern, reason in REASONS.items() if fnmatch(str(right), pattern)), "")


def main() -> int:
    provider = provider_for(load_spec(), StateDirectory.of_lab())
    masters = [provider.access(machine) for machine in provider.spec.machines if machine.role == "master"]
    manifests = run(masters[0].argv(f"for file in {MANIFESTS}/*.yaml; do echo; echo ---; cat $file; done"))
    log = "\n".join(run(master.argv("cat /var/log/kube-apiserver/audit*.log")) for master in masters)
    granted, used = set(list_granted(read_manifests(manifests))), set(list_used(log))
    for right in sorted(granted - used):
        print(f"{right}: {find_reason(right) or 'UNUSED: remove it from its role, or add a reason'}")
    print(f"The add-ons and services have used {len(granted & used)} of their {len(granted)} rights.")
    return int(not granted or not all(map(find_reason, granted - used)))


if __name__ == "__main__":
    sys.exit(main())
