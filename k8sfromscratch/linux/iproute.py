"""Reads and changes the kernel's network settings with the programs `ip` and `bridge` of iproute2.

A library for netlink would keep 10 MB on every node, for changes that are rare. The functions raise CommandError.
"""

import json
import re
import socket
from collections.abc import Iterable, Sequence
from typing import Any

from k8sfromscratch.linux.command import CommandError, run_command

_PLAIN_WORD = re.compile(r"""[^\s#"'\\]+""")


def find_device(name: str) -> int | None:
    """Returns the index of a network device, or None if it does not exist."""
    try:
        return socket.if_nametoindex(name)
    except OSError:
        return None


async def read_entries(program: str, *words: str) -> list[dict[str, Any]]:
    """Returns the entries that a command such as `ip route show` lists."""
    text = (await run_command(program, "-json", *words)).stdout.decode(errors="surrogateescape")
    entries: list[dict[str, Any]] = json.loads(text or "[]", strict=False)
    return entries


async def run_batch(program: str, commands: Iterable[Sequence[str]]) -> None:
    """Runs all commands in one process, which stops at the first failure."""
    lines = []
    for words in commands:
        if not all(map(_PLAIN_WORD.fullmatch, words)):
            raise CommandError(f"{program} cannot read this command from a batch: {list(words)}")
        lines.append(" ".join(words) + "\n")
    if lines:
        await run_command(program, "-batch", "-", stdin="".join(lines).encode())


async def read_addresses(device: str) -> list[str]:
    """Returns the addresses, such as `10.244.1.1/24`. The list is empty if the device does not exist. Ignores
    link-local addresses, which the kernel assigns.
    """
    links = await read_entries("ip", "address", "show", "dev", device) if find_device(device) else []
    return [
        f"{entry['local']}/{entry['prefixlen']}"
        for link in links
        for entry in link["addr_info"]
        if entry["scope"] not in ("link", "host")
    ]


async def remove_device(name: str) -> None:
    """Removes the device if it exists. The interfaces of a bridge remain, but are not connected to anything."""
    if find_device(name):
        await run_command("ip", "link", "delete", "dev", name)
