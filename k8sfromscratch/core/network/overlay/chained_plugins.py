"""Keeps the plugins that other programs add to flanneld's CNI configuration, as the installers of service meshes do."""

import json
from collections.abc import Mapping
from typing import Any


def merge_plugins(own: Mapping[str, Any], present: str) -> str:
    """Returns the text of the file: flanneld's plugins, followed by those of other types in the text `present`.

    A text with the same meaning remains unchanged, because installers write the file again after each change.
    """
    types = {plugin["type"] for plugin in own["plugins"]}
    try:
        found = json.loads(present)
        added = [plugin for plugin in found["plugins"] if plugin["type"] not in types]
    except (ValueError, TypeError, KeyError, RecursionError):
        found, added = None, []
    merged = {**own, "plugins": [*own["plugins"], *added]}
    return present if found == merged else json.dumps(merged, indent=2) + "\n"
