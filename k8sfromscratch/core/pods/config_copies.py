"""The annotations of the configuration history, and how a pod gets the copies of its ConfigMaps and Secrets.

    workload       k8sfromscratch.io/config-history: "true"                     written by the user
    pod template   k8sfromscratch.io/config-copies: ConfigMap/web=web-5b9c7d    written by the controller
    pod            each reference to the ConfigMap web names web-5b9c7d

The references in the template never change, so the template still matches the user's manifest.
`components.controller_manager.decisions.workloads.config_history` creates the copies.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from k8sfromscratch.api.objects import Object, annotations_of, metadata_of, spec_of
from k8sfromscratch.api.registry import CONFIG_MAPS, DAEMON_SETS, DEPLOYMENTS, SECRETS, STATEFUL_SETS
from k8sfromscratch.core.pods.references import list_config_references

CONFIG_HISTORY = "k8sfromscratch.io/config-history"
COPIES = "k8sfromscratch.io/config-copies"
SEAL = "k8sfromscratch.io/config-seal"
COPY_FOR = "k8sfromscratch.io/copy-for"
"""Label of a copy: the uid of its workload."""
COPY_OF = "k8sfromscratch.io/copy-of"
"""Annotation of a copy: the name of its original."""

WORKLOADS = (DEPLOYMENTS, STATEFUL_SETS, DAEMON_SETS)
"""The kinds that have revisions and rolling updates."""
CONFIG_RESOURCES = {resource.kind: resource for resource in (CONFIG_MAPS, SECRETS)}


class Source(NamedTuple):
    """A ConfigMap or Secret in the workload's namespace."""

    kind: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


def has_history(workload: Mapping[str, Any]) -> bool:
    return annotations_of(workload).get(CONFIG_HISTORY) == "true"


def read_copies(template: Mapping[str, Any]) -> dict[Source, str]:
    """Returns the name of each source's copy. Ignores entries that a user has damaged."""
    copies = {}
    for entry in annotations_of(template).get(COPIES, "").split(","):
        source, _, copy = entry.partition("=")
        kind, _, name = source.partition("/")
        if kind in CONFIG_RESOURCES and name and copy:
            copies[Source(kind, name)] = copy
    return copies


def format_copies(copies: Mapping[Source, str]) -> str:
    return ",".join(f"{source.kind}/{source.name}={copy}" for source, copy in sorted(copies.items()))


def keep_copies(workload: Object, old: Object) -> None:
    """Restores the controller's annotations in the template if an update has removed them.

    `kubectl replace` removes them, and so does each `kubectl apply` of a template with an empty `annotations:`. An
    unchanged manifest would then roll out the values that a rollback has just replaced.
    """
    template, before = spec_of(workload).get("template"), annotations_of(spec_of(old).get("template") or {})
    if template and has_history(workload) and COPIES in before and COPIES not in annotations_of(template):
        annotations = annotations_of(template) | {key: before[key] for key in (COPIES, SEAL) if key in before}
        metadata = {**metadata_of(template), "annotations": annotations}
        workload["spec"] = {**workload["spec"], "template": {**template, "metadata": metadata}}


def use_copies(pod: Object) -> None:
    """Changes the references of a new pod to the copies that its annotation names."""
    if COPIES not in annotations_of(pod):
        return
    copies = read_copies(pod)
    for resource, reference, field in list_config_references(pod["spec"]):
        if copy := copies.get(Source(resource.kind, reference.get(field, ""))):
            reference[field] = copy
