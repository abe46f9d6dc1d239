"""The question and the answer of an explanation: `Snapshot` contains the objects, `Explanation` the cause."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.problems import get_event_time
from k8sfromscratch.api.registry import EVENTS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.core import objects

_COMMAND = re.compile(r"`((?:kubectl|kfs) [^`]*)`")
_NEEDS_NO_NAMESPACE = re.compile(
    r"--namespace|`kfs why node/|`kubectl (uncordon|api-resources|\w+ (apiservices|nodes?|storageclass|resourceslices))"
)


@dataclass(frozen=True, slots=True)
class NodeResult:
    """What the scheduler's plugins decide about a pod on one node."""

    node: str
    score: float = 0.0
    """The weighted sum of all scores. Only nodes that can run the pod have one."""
    plugin: str = ""
    """The first plugin that rejected the pod, or an empty string if the node can run it."""
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Explanation:
    """An answer. `remedy` is empty if nothing needs attention."""

    cause: str
    """One sentence."""
    remedy: str = ""
    details: tuple[str, ...] = ()
    nodes: tuple[NodeResult, ...] = ()


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The objects of a cluster at one time. Implements `core.view.View`.

    `unreadable` maps each resource that the user may not read to the server's error. It has no objects.
    """

    now: datetime
    objects: Mapping[Resource, Sequence[Object]] = field(default_factory=dict)
    unreadable: Mapping[Resource, str] = field(default_factory=dict)

    def get(self, resource: Resource, name: str, namespace: str | None = None) -> Object | None:
        return next((obj for obj in self.list(resource, namespace) if objects.name(obj) == name), None)

    def list(self, resource: Resource, namespace: str | None = None) -> Sequence[Object]:
        everything = self.objects.get(resource, ())
        if not namespace or not resource.namespaced:
            return everything
        return [obj for obj in everything if objects.namespace(obj) == namespace]

    def is_missing(self, resource: Resource, name: str, namespace: str | None = None) -> bool:
        """Returns whether the object certainly does not exist."""
        return resource in self.objects and self.get(resource, name, namespace) is None

    def events(self, obj: Object, *reasons: str) -> Iterator[Object]:
        """Yields the object's events with one of the reasons, or all of them. The latest comes first."""
        for event in sorted(self.list(EVENTS, objects.namespace(obj) or None), key=get_event_time, reverse=True):
            if (event.get("involvedObject") or {}).get("uid") == objects.uid(obj) and (
                not reasons or event.get("reason") in reasons
            ):
                yield event

    def last_message(self, obj: Object, *reasons: str) -> str:
        """Returns the message of the object's latest event with one of the reasons, or an empty string."""
        return next((str(event.get("message") or "").strip() for event in self.events(obj, *reasons)), "")


def describe_count(count: int, noun: str) -> str:
    """Returns `1 pod` or `3 pods`."""
    return f"{count} {noun}{'' if count == 1 else 's'}"


def as_sentence(text: str) -> str:
    """Returns a message of a component as the end of a sentence: one line that ends with a period."""
    line = " ".join(text.split())
    return line if line.endswith((".", "!", "?")) else f"{line}."


def add_namespace(remedy: str, namespace: str | None) -> str:
    """Adds the namespace to the commands of a remedy. Without it, they could change another object of the same name."""
    if namespace in (None, "", "default"):
        return remedy

    def complete(command: re.Match[str]) -> str:
        return command[0] if _NEEDS_NO_NAMESPACE.search(command[0]) else f"`{command[1]} --namespace={namespace}`"

    return _COMMAND.sub(complete, remedy)
