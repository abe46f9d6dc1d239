"""Patches that point a Service's selector to an agent, and back to its pods.

    selector {app: web, tier: front}  ◄─►  selector {app: AGENT, tier: AGENT}, and the original in an annotation

The keys stay the same. `kubectl apply` of the Service's manifest therefore restores the selector, whereas it would merge
other keys into a selector without pods. No other Service, autoscaler or disruption budget selects the agent.

The agent runs this module too, so it imports only the standard library. A caller sends each patch as a merge patch of
FIELD_MANAGER, and asks for the next one with the response until it gets None.
"""

import json
from typing import Any

ANNOTATION = "k8sfromscratch.io/intercept"
FIELD_MANAGER = "kfs-intercept"

Object = dict[str, Any]


def find_agent(service: Object) -> str:
    """Returns the name of the agent that the Service selects, or an empty string."""
    agent = _read_note(service).get("agent", "")
    return agent if set(service["spec"].get("selector", {}).values()) == {agent} else ""


def find_own_selector(service: Object) -> dict[str, str]:
    """Returns the selector without the diversion. Values that a user has changed since then stay."""
    note = _read_note(service)
    return {
        key: note["selector"].get(key, value) if note and value == note["agent"] else value
        for key, value in service["spec"].get("selector", {}).items()
    }


def build_diverting_patch(service: Object, agent: str) -> Object | None:
    if find_agent(service) == agent:
        return _disown(service)
    selector = find_own_selector(service)
    return _build_patch(service, dict.fromkeys(selector, agent), json.dumps({"agent": agent, "selector": selector}))


def build_restoring_patch(service: Object, agent: str = "") -> Object | None:
    """With `agent`, a diversion to another agent stays."""
    note = _read_note(service)
    if not note or agent not in ("", note["agent"]):
        return _disown(service)
    return _build_patch(service, find_own_selector(service), None)


def _read_note(service: Object) -> Object:
    """Returns `agent` and `selector`, or nothing if the annotation is absent or damaged."""
    try:
        note = json.loads(service["metadata"]["annotations"][ANNOTATION])
        return {"agent": note["agent"], "selector": dict(note["selector"])}
    except (KeyError, TypeError, ValueError):
        return {}


def _build_patch(service: Object, selector: dict[str, str], note: str | None) -> Object:
    metadata = {"resourceVersion": service["metadata"]["resourceVersion"], "annotations": {ANNOTATION: note}}
    return {"metadata": metadata, "spec": {"selector": selector}}


def _disown(service: Object) -> Object | None:
    """Gives up the ownership of the selector. Helm and other users of server-side apply would fail with a conflict."""
    entries = service["metadata"].get("managedFields") or []
    others = [entry for entry in entries if entry.get("manager") != FIELD_MANAGER]
    if others == entries:
        return None
    # The apiserver ignores an empty list.
    return {"metadata": {"resourceVersion": service["metadata"]["resourceVersion"], "managedFields": others or [{}]}}
