"""Reading the addresses of a bridge in a network namespace, and removing the bridge."""

import os
import subprocess
import sys
from collections.abc import Callable

NAMESPACE = f"kfs-test-bridge-{os.getpid()}"
SCRIPT = """
import asyncio
from k8sfromscratch.linux.iproute import read_addresses, remove_device

async def main():
    print(*await read_addresses("cni0"), await read_addresses("v0"), await read_addresses("absent"))
    await remove_device("cni0")
    await remove_device("cni0")
    print(await read_addresses("cni0"))

asyncio.run(main())
"""


def test_the_addresses_of_a_bridge_are_read_and_the_bridge_is_removed(needs: Callable[..., None]) -> None:
    needs("ip", root=True)
    subprocess.run(["ip", "netns", "add", NAMESPACE], check=True)
    try:
        for words in (
            "link add cni0 type bridge",
            "addr add 10.244.1.1/24 dev cni0",
            "addr add fd00:1::1/64 dev cni0 nodad",
            "link set cni0 up",
            "link add v0 type veth peer name v1",
            "link set v0 master cni0",
        ):
            subprocess.run(["ip", "-n", NAMESPACE, *words.split()], check=True)
        done = subprocess.run(
            ["ip", "netns", "exec", NAMESPACE, sys.executable, "-c", SCRIPT], capture_output=True, text=True
        )
        assert done.stdout == "10.244.1.1/24 fd00:1::1/64 [] []\n[]\n", done.stderr
    finally:
        subprocess.run(["ip", "netns", "del", NAMESPACE], check=True)
