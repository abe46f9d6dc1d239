"""Helpers that several tests share. Subject: linux, speaker."""

import json
import os
import subprocess
import time
from collections.abc import Iterator

import pytest

PREFIX = f"kfs-test-speaker-{os.getpid()}"
ADDRESS, ADDRESS_IPV6 = "192.0.2.200", "fd00:2::200"
NODES = {"node-1": "192.0.2.1", "node-2": "192.0.2.2"}
WAIT_MAX_S = 60


def run(*argv: str) -> str:
    done = subprocess.run(argv, text=True, capture_output=True, check=False)
    assert done.returncode == 0, f"{argv}: {done.stderr}"
    return done.stdout


@pytest.fixture
def network(needs) -> Iterator[None]:
    needs("ip", root=True)
    names = ["bridge", "client", *NODES]
    try:
        for name in names:
            run("ip", "netns", "add", f"{PREFIX}-{name}")
        inside = ("ip", "-n", f"{PREFIX}-bridge")
        run(*inside, "link", "add", "br0", "type", "bridge")
        run(*inside, "link", "set", "br0", "up")
        for name, address in {"client": "192.0.2.100", **NODES}.items():
            end = ("ip", "-n", f"{PREFIX}-{name}")
            run(*inside, "link", "add", name, "type", "veth", "peer", "eth0", "netns", f"{PREFIX}-{name}")
            run(*inside, "link", "set", name, "master", "br0", "up")
            run(*end, "address", "add", f"{address}/24", "broadcast", "+", "dev", "eth0")
            run(*end, "address", "add", f"fd00:2::{address.rpartition('.')[2]}/64", "dev", "eth0", "nodad")
            run(*end, "link", "set", "eth0", "up")
            run(*end, "link", "set", "lo", "up")
        yield
    finally:
        for name in names:
            subprocess.run(["ip", "netns", "del", f"{PREFIX}-{name}"], check=False, capture_output=True)


@pytest.fixture(params=[ADDRESS, ADDRESS_IPV6], ids=["IPv4", "IPv6"])
def address(request: pytest.FixtureRequest) -> str:
    announced: str = request.param
    return announced


def hardware_of(namespace: str) -> str:
    (link,) = json.loads(run("ip", "-n", f"{PREFIX}-{namespace}", "-json", "link", "show", "eth0"))
    return link["address"]


def wait_for_holder(expected: set[str], address: str, *, is_cached: bool = False) -> str:
    """Returns the node whose hardware address the client has for the address.

    With `is_cached`, the client does not ask: only the announcement of the new holder can change its entry.
    """
    nodes = {hardware_of(name): name for name in NODES}
    client, limit_s = f"{PREFIX}-client", time.monotonic() + WAIT_MAX_S
    while time.monotonic() < limit_s:
        if not is_cached:
            subprocess.run(["ip", "-n", client, "neighbor", "flush", "to", address], capture_output=True, check=False)
            send = f"echo > /dev/udp/{address}/9"
            subprocess.run(["ip", "netns", "exec", client, "bash", "-c", send], capture_output=True, check=False)
        for entry in json.loads(run("ip", "-n", client, "-json", "neighbor", "show", "to", address)):
            if (holder := nodes.get(entry.get("lladdr", ""))) in expected:
                return holder
    pytest.fail(f"the client does not reach {address} on {' or '.join(sorted(expected))}")
