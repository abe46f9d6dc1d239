"""Checks the settings in the data of a host, after pyinfra has merged the inventory, group data and `--data`.

    a cluster file, LAB_* ─► inventory ─┐
    a plain inventory, group data ──────┼─► host data ─► `load_settings` ─► ClusterSettings ─► the roles
    --data ─────────────────────────────┘

Host data also belong to pyinfra and to the user's own deploys. An unknown name is therefore an error only if it resembles
a setting. Ignoring `bakend="wireguard"` would silently leave the overlay unencrypted.
"""

import json
from collections.abc import Collection, Mapping
from difflib import get_close_matches
from typing import Any

from pydantic import ValidationError

from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.provisioning.migrations import RENAMED_FIELDS
from k8sfromscratch.provisioning.model.cluster_file import describe_input
from k8sfromscratch.provisioning.model.host_data import HostData
from k8sfromscratch.provisioning.model.sections.section import STORED
from k8sfromscratch.provisioning.model.settings import ClusterSettings, describe_problem

OWN_DATA = "own_data"
"""Lists the names of the user's data that only resemble a setting."""
TYPO_SIMILARITY = 0.82
"""From 0 to 1. Two swapped letters in `runtime` score 0.86, and "registry_url" scores 0.8 with `registry`."""


def load_settings(data: Mapping[str, Any]) -> ClusterSettings:
    """Returns the settings in a host's data. None stands for the default. Raises ValueError with all problems."""
    check_names(data)
    values = {name: data[name] for name in ClusterSettings.model_fields if data.get(name) is not None}
    return _validate(json.dumps(values, default=_encode))


def check_names(data: Mapping[str, Any]) -> None:
    """Raises ValueError if a name in a host's data only resembles a setting."""
    own = data.get(OWN_DATA) or ()
    if not isinstance(own, Collection):
        raise ValueError(f"{OWN_DATA}: a list of names is needed (got {own!r})")
    known = {*ClusterSettings.model_fields, *(own.split(",") if isinstance(own, str) else map(str, own))}
    typos = []
    for name in sorted(data.keys() - known):
        if close := _find_similar(name):
            typos.append(
                f"{name} has no effect: do you mean {close}? If your own deploy reads it, list it in {OWN_DATA}"
            )
    if typos:
        raise ValueError("; ".join(typos))


@cached()
def _find_similar(name: str) -> str:
    if (renamed := RENAMED_FIELDS.get(name)) in HostData.model_fields:
        return str(renamed)
    return "".join(get_close_matches(name.lower().replace("-", "_"), ClusterSettings.model_fields, 1, TYPO_SIMILARITY))


def _encode(value: object) -> object:
    """An inventory is Python, so it can contain paths, addresses and sets."""
    return sorted(value) if isinstance(value, set | frozenset) else str(value)


@cached()
def _validate(text: str) -> ClusterSettings:
    """Most hosts have the same settings, and checking them reads files. They can come from a stored file."""
    try:
        return ClusterSettings.model_validate(json.loads(text), context=STORED)
    except ValidationError as error:
        raise ValueError(
            "; ".join(describe_problem(problem) + describe_input(problem) for problem in error.errors())
        ) from None
