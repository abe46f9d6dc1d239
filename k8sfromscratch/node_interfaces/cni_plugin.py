"""Runs a plugin of the Container Network Interface (CNI 0.3 to 1.0) for an entry of libcni's cache."""

import base64
import json
import os
from pathlib import Path
from typing import Any

from k8sfromscratch.linux.command import CommandError, run_command

PLUGIN_TIMEOUT_S = 60.0

Fields = dict[str, Any]


class PluginFailed(Exception):
    """The message names the plugin and its error."""


def read_network(cached: Fields) -> Fields:
    """Returns the configuration with which the sandbox was connected."""
    return dict(json.loads(base64.b64decode(cached["config"])))


async def run_plugin(
    directory: Path, command: str, plugin: Fields, cached: Fields, namespace: str, previous: Fields | None
) -> Fields | None:
    """Runs ADD or DEL. `previous` is the result of the plugin before it. Returns its own. Raises PluginFailed."""
    supported, network = plugin.get("capabilities") or {}, read_network(cached)
    stdin = {
        **{key: value for key, value in plugin.items() if key != "capabilities"},
        "name": network["name"],
        "cniVersion": network["cniVersion"],
        "runtimeConfig": {key: value for key, value in cached["capabilityArgs"].items() if supported.get(key)},
        **({"prevResult": previous} if previous else {}),
    }
    variables = {
        "CNI_COMMAND": command,
        "CNI_CONTAINERID": cached["containerId"],
        "CNI_NETNS": namespace,
        "CNI_IFNAME": cached["ifName"],
        "CNI_ARGS": ";".join(f"{key}={value}" for key, value in cached["cniArgs"]),
        "CNI_PATH": str(directory),
        "PATH": f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin",
    }
    program = ["env", *(f"{name}={value}" for name, value in variables.items()), str(directory / plugin["type"])]
    try:
        done = await run_command(*program, stdin=json.dumps(stdin).encode(), timeout_s=PLUGIN_TIMEOUT_S, check=False)
    except CommandError as error:
        raise PluginFailed(f"plugin {plugin['type']}: {error}") from error
    if done.code != 0:
        reason = _explain(done.stdout or done.stderr)
        raise PluginFailed(f"plugin type={plugin['type']!r} failed ({command.lower()}): {reason}")
    return json.loads(done.stdout) if done.stdout else previous


def _explain(output: bytes) -> str:
    """Returns the message of a plugin's error, which is an object with `code`, `msg` and `details`."""
    try:
        error = json.loads(output)
        return ": ".join(filter(None, (error["msg"], error.get("details"))))
    except (ValueError, TypeError, KeyError):
        return output.decode(errors="replace").strip()
