"""The record of what `kfs cluster watch` has done to machines. Alerts read it, because `watch` runs outside the cluster."""

import json
from collections.abc import Sequence
from typing import NamedTuple

from k8sfromscratch.api.objects import Object

NAMESPACE = "kube-system"
CONFIG_MAP = "kfs-watch"
KEY = "actions"
ACTIONS_MAX = 50


class Action(NamedTuple):
    time_s: int
    machine: str
    name: str
    """fence, start, release, replace, add, remove, or give-up."""
    cause: str


def read_actions(config_map: Object | None) -> list[Action]:
    """Returns the oldest first, and none if the text is invalid."""
    try:
        found = [Action(**fields) for fields in json.loads((config_map or {})["data"][KEY])]
    except (KeyError, ValueError, TypeError):
        return []
    return [action for action in found if tuple(map(type, action)) == (int, str, str, str)]


def format_actions(actions: Sequence[Action]) -> str:
    return json.dumps([action._asdict() for action in actions[-ACTIONS_MAX:]], indent=1)
