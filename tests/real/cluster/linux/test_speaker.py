"""The speakers of two nodes on one network, with real ARP and NDP packets and heartbeats.

client ──┐
node-1 ──┼── bridge        each in its own network namespace; the speakers are processes
node-2 ──┘
"""

import signal
import subprocess
import sys
from collections.abc import Iterator

import pytest

from tests.support.cluster.linux.speaker import NODES, PREFIX, address, network, wait_for_holder

__all__ = ["address", "network"]


SPEAKER = """
import asyncio, sys
from k8sfromscratch.components.proxy.speaker import Speaker

def report(taken, lost):
    print(*(f"+{address}" for address in taken), *(f"-{address}" for address in lost), flush=True)

async def main():
    speaker = Speaker(sys.argv[1], "eth0", report)
    speaker.set_eligible(sys.argv[2:])
    await speaker.run()

asyncio.run(main())
"""


@pytest.fixture
def speakers(network: None, address: str) -> Iterator[dict[str, subprocess.Popen[str]]]:
    started = {
        name: subprocess.Popen(
            ["ip", "netns", "exec", f"{PREFIX}-{name}", sys.executable, "-c", SPEAKER, name, address],
            stdout=subprocess.PIPE,
            text=True,
        )
        for name in NODES
    }
    try:
        yield started
    finally:
        for process in started.values():
            process.kill()
            process.communicate()


def test_another_node_takes_the_address_of_a_killed_one(
    speakers: dict[str, subprocess.Popen[str]], address: str
) -> None:
    holder = wait_for_holder({*NODES}, address)
    (other,) = NODES.keys() - {holder}
    speakers[holder].kill()
    assert wait_for_holder({other}, address, is_cached=True) == other
    assert wait_for_holder({other}, address) == other


def test_a_suspended_node_does_not_answer_any_more_when_it_continues(
    speakers: dict[str, subprocess.Popen[str]], address: str
) -> None:
    holder = wait_for_holder({*NODES}, address)
    (other,) = NODES.keys() - {holder}
    speakers[holder].send_signal(signal.SIGSTOP)
    wait_for_holder({other}, address, is_cached=True)
    speakers[holder].send_signal(signal.SIGCONT)
    stdout = speakers[holder].stdout
    assert stdout is not None
    assert [stdout.readline().strip() for _ in range(2)] == [f"+{address}", f"-{address}"]
    assert wait_for_holder({other}, address) == other
