"""Decides which specs a lab can run, and under which heading the page shows their results."""

import re
from collections.abc import Iterator

from k8sfromscratch.provisioning.network_plugins import find_plugin
from tests.runners.conformance import nfs
from tests.runners.conformance.suite import CONFORMANCE
from tests.support.provisioner.lab.fixtures import Lab

POLICIES = r"\[Feature:NetworkPolicy\]"
DUAL_STACK = r"\[Feature:IPv6DualStack\]"
BOOTSTRAP_TOKENS = r"\[Feature:BootstrapTokens\]"
POD_COLLECTOR = r"\[Feature:PodGarbageCollector\]"
NO_INGRESS = "if no default IngressClass"
CONTAINERD_2 = r"\[Feature:(SupplementalGroupsPolicy|UserNamespacesSupport)\]"
OF_PLUGINS = rf"^\[sig-network\].*({re.escape(CONFORMANCE)}|{POLICIES})"
"""Matches the specs that judge a network plugin."""


def name_plugin(lab: Lab) -> str:
    """Returns the title of the user's network plugin, or "" for our network."""
    if lab.spec.cni == "flannel":
        return ""
    plugin = find_plugin([found["metadata"]["name"] for found in lab.get("daemonsets", "--all-namespaces")["items"]])
    title = plugin.title if plugin else "another network plugin"
    return title if lab.spec.kube_proxy else f"{title} instead of kube-proxy"


def list_impossible(lab: Lab) -> Iterator[tuple[str, str]]:
    """Yields a regular expression for specs that need another lab, and that lab."""
    if not all(map(lab.has_nfs, lab.workers)):
        yield nfs.SPECS, "virtual machines, whose kernel has NFS"
    if "," not in lab.spec.ip_families:
        yield DUAL_STACK, "`ip_families: ipv4,ipv6`"
    if not lab.spec.kubeadm_join:
        yield BOOTSTRAP_TOKENS, "`kubeadm_join: true`"
    if "--terminated-pod-gc-threshold=100" not in lab.spec.controller_manager_flags:
        yield POD_COLLECTOR, "`controller_manager_flags: --terminated-pod-gc-threshold=100`"
    if lab.spec.addons.ingress:
        yield NO_INGRESS, "`addons: {ingress: false}`"
    if not all(_has_containerd_2(lab.get("node", name)) for name in lab.workers):
        yield CONTAINERD_2, "containerd 2 on its workers"


def _has_containerd_2(node: dict) -> bool:
    return bool(re.match(r"containerd://v?[2-9]", node["status"]["nodeInfo"]["containerRuntimeVersion"]))
