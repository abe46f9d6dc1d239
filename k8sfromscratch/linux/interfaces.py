"""Finds network interfaces by their addresses, and adds and removes addresses."""

import json
from typing import Any

from k8sfromscratch.linux.command import run_command


async def find_interface(address: str) -> str:
    """Returns the name of the interface that has the address. Raises OSError if no interface has it, and CommandError."""
    for entry in await _list("to", address):
        if entry.get("ifname"):
            return str(entry["ifname"])
    raise OSError(f"no interface has the address {address}")


async def list_addresses() -> list[str]:
    """Returns the addresses of all interfaces. Raises CommandError."""
    return [str(info["local"]) for entry in await _list() for info in entry.get("addr_info") or () if "local" in info]


async def lease_address(address: str, interface: str, lifetime_s: int) -> None:
    """Adds an IPv4 address without a route, or renews it. The kernel removes it after its lifetime. Raises CommandError."""
    lifetimes = ("valid_lft", str(lifetime_s), "preferred_lft", str(lifetime_s))
    await run_command("ip", "address", "replace", f"{address}/32", "dev", interface, *lifetimes)


async def remove_address(address: str, interface: str) -> None:
    """Removes the address of `lease_address` if the interface has it. Raises CommandError.

    Resets its TCP connections first, if the kernel can do that. Clients would otherwise wait for their own time limit.
    """
    await run_command("ss", "--kill", "--tcp", "--numeric", "src", address, check=False)
    await run_command("ip", "address", "flush", "dev", interface, "to", f"{address}/32", "dynamic")


async def _list(*selection: str) -> list[dict[str, Any]]:
    listed = await run_command("ip", "-json", "address", "show", *selection)
    found: list[dict[str, Any]] = json.loads(listed.stdout or b"[]")
    return found
