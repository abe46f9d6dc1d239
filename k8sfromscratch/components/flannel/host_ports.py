"""Restores the rules of the pods' host ports after another program has removed them, as `nft flush ruleset` does.

The runtime runs the CNI plugin `portmap` only when a pod starts, and stores its input in libcni's cache. This module runs
the plugin again for each connected sandbox whose rules are missing.
"""

import json
import logging
import socket
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.linux.command import run_command
from k8sfromscratch.node_interfaces.cni_plugin import Fields, PluginFailed, read_network, run_plugin

log = logging.getLogger(__name__)


class HostPorts:
    def __init__(self, results: Path, plugins: Path) -> None:
        self._results, self._plugins = results, plugins
        self._restored: dict[str, Fields] = {}
        """By the sandbox's ID. The runtime may have been removing one, so the rules are removed again when it is gone."""

    async def restore(self) -> None:
        """Starts no program if no pod has a host port. Raises CommandError."""
        connected = {cached["containerId"]: cached for cached in self._list_connected()}
        for sandbox in self._restored.keys() - connected.keys():
            await self._run("DEL", self._restored.pop(sandbox))
        programs = {sandbox: _list_programs(cached) for sandbox, cached in connected.items()}
        rules = {
            program: (await run_command(program, "-w", "-t", "nat", "-S", check=False)).stdout.decode(errors="replace")
            for program in set[str]().union(*programs.values())
        }
        for sandbox, cached in connected.items():
            if not all(sandbox in rules[program] for program in programs[sandbox]):
                log.warning("restoring the host ports of the sandbox %.13s", sandbox)
                self._restored[sandbox] = cached
                await self._run("ADD", cached)

    def _list_connected(self) -> Iterator[Fields]:
        """The cache outlasts a reboot, but the sandbox's device on the machine does not."""
        devices = {name for _, name in socket.if_nameindex()}
        for file in self._results.glob("[!.]*"):
            with suppress(OSError, ValueError, KeyError, TypeError):  # the runtime is writing or removing it
                cached = json.loads(file.read_bytes())
                outside = {each["name"] for each in cached["result"]["interfaces"] if not each.get("sandbox")}
                if cached["capabilityArgs"]["portMappings"] and outside and outside <= devices:
                    yield cached

    async def _run(self, command: str, cached: Fields) -> None:
        result = cached["result"]
        namespace = max(each.get("sandbox", "") for each in result["interfaces"])
        for plugin in (each for each in read_network(cached)["plugins"] if each["type"] == "portmap"):
            try:
                await run_plugin(self._plugins, command, plugin, cached, namespace, result)
            except PluginFailed as error:  # one pod must not keep the node from the overlay
                log.error("the host ports of the sandbox %.13s: %s", cached["containerId"], error)


def _list_programs(cached: Fields) -> set[str]:
    return {"ip6tables" if ":" in each["address"] else "iptables" for each in cached["result"].get("ips", ())}
