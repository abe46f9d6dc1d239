"""Text that explains the state of objects to the author of a failed test: conditions, containers and events."""

from collections.abc import Iterable, Iterator

from k8sfromscratch.api.conditions import conditions_of
from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object, is_deleting, status_of
from k8sfromscratch.api.registry import EVENTS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client

EVENTS_MAX = 50
"""Newest events in a report; a test's namespace seldom has more."""


async def describe_object(client: Client, resource: Resource, name: str, namespace: str | None) -> str:
    """Returns the conditions of one object and its events."""
    try:
        obj = await client.get(resource, name, namespace)
    except NotFound:
        return f"{resource.kind} {name!r} does not exist."
    selector = f"involvedObject.name={name},involvedObject.kind={resource.kind}"
    events = (await client.list(EVENTS, namespace, field_selector=selector))["items"]
    return "\n".join([*_state(resource.kind, obj), *_events(events)])


async def describe_namespace(client: Client, resources: Iterable[Resource], namespace: str) -> str:
    """Returns the objects of these namespaced resources with their conditions, and the namespace's events."""
    lines: list[str] = []
    for resource in resources:
        if resource.plural != EVENTS.plural:
            for obj in (await client.list(resource, namespace))["items"]:
                lines += _state(resource.kind, obj)
    return "\n".join([*lines, *_events((await client.list(EVENTS, namespace))["items"])]) or "The namespace is empty."


def _state(kind: str, obj: Object) -> Iterator[str]:
    status = status_of(obj)
    deleted = ", being deleted" if is_deleting(obj) else ""
    phase = f", phase {status['phase']}" if status.get("phase") else ""
    yield f"{kind} {obj['metadata']['name']}{phase}{deleted}"
    for condition in conditions_of(obj):
        reason = " ".join(str(condition[key]) for key in ("reason", "message") if condition.get(key))
        yield f"  {condition.get('type')}={condition.get('status')}  {reason}".rstrip()
    for container in status.get("containerStatuses") or ():
        for state, details in (container.get("state") or {}).items():
            if state != "running":
                yield f"  container {container.get('name')} {state}: {details.get('reason')} {details.get('message') or ''}".rstrip()


def _events(events: list[Object]) -> Iterator[str]:
    if events:
        yield "Events:"
    events = sorted(events, key=lambda e: e.get("lastTimestamp") or e.get("eventTime") or "")
    for event in events[-EVENTS_MAX:]:
        involved = event.get("involvedObject") or {}
        yield (
            f"  {event.get('type')} {event.get('reason')} {involved.get('kind')}/{involved.get('name')}:"
            f" {event.get('message') or ''}"
        )
