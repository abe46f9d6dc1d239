"""Keeps the plugins that other programs add to flanneld's CNI configuration, as the installers of service meshes do."""

import json
from collections.abc import Mapping
from typing import Any


def merge_plugins(own: Mapping[str, Any], present: str) -> str:
    """Returns the text of the file: flanneld's plugins, followed by those of other types in the text `present`.

    A text with the same meaning remains unchanged, because installers write the file again after each change.
    """
    # The user's entry for `bandwidth` can have rates for all pods.
    fixed = [plugin for plugin in own["plugins"] if plugin["type"] != "bandwidth"]
    types = {"", *(plugin["type"] for plugin in fixed)}
    try:
        found = json.loads(present)
        added = [each for each in found["plugins"] if isinstance(each["type"], str) and each["type"] not in types]
    except (ValueError, TypeError, KeyError, RecursionError):
        found, added = None, []
    has_bandwidth = any(plugin["type"] == "bandwidth" for plugin in added)
    merged = {**own, "plugins": [*(fixed if has_bandwidth else own["plugins"]), *added]}
    return present if found == merged else json.dumps(merged, indent=2) + "\n"
