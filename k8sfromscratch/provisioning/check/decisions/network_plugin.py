"""Finds the pods of the user's network plugin that do not run. They explain all failures of the network on their nodes."""

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, key_of, metadata_of, spec_of
from k8sfromscratch.api.pods.problems import describe_problem, shorten
from k8sfromscratch.provisioning.model.decisions.findings import Finding

DIRECTORIES = ("/etc/cni/net.d", "/etc")
"""A plugin mounts one of them to write its configuration. The second one is that of Weave Net."""


def judge_plugin(found: Mapping[str, Any], broken: Collection[str]) -> Iterator[Finding]:
    """`found` is the result of `machine_tool.cluster_objects.read`. `broken` are the machines with a known failure."""
    for pod in filter(_is_of_plugin, found["pods"]):
        node = spec_of(pod).get("nodeName", "")
        if node and node not in broken and not is_condition_true(pod, "Ready") and not is_deleting(pod):
            namespace, name = key_of(pod).split("/")
            last_line = shorten(found["last_lines"].get(key_of(pod), ""))
            problem = "; its log ends with: ".join(filter(None, (describe_problem(pod), last_line)))
            remedy = f"read `kubectl --namespace {namespace} logs {name} --all-containers`"
            yield Finding("pod network", node, f"the network plugin does not run on {node} ({problem})", remedy)


def _is_of_plugin(pod: Object) -> bool:
    spec = spec_of(pod)
    paths = [volume["hostPath"]["path"].rstrip("/") for volume in spec.get("volumes", ()) if "hostPath" in volume]
    is_daemon = any(owner["kind"] == "DaemonSet" for owner in metadata_of(pod).get("ownerReferences", ()))
    return is_daemon and bool(spec.get("hostNetwork")) and any(path in DIRECTORIES for path in paths)
