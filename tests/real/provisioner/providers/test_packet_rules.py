"""The kernel applies the rules that machines of libvirt, Vagrant and Docker get. Network namespaces stand for them."""

import shlex
import subprocess
from collections.abc import Callable

import pytest

from k8sfromscratch.provisioning.providers.faults import MACHINE_TABLE, REMOVE_TABLES
from k8sfromscratch.provisioning.providers.packet_rules import Interface, MachineRules, Rules, build_table

INTERFACES = {name: Interface("eth0", 2, f"02:00:00:00:00:0{n}", f"10.0.0.{n}") for n, name in enumerate("abc", 1)}
RULES = MachineRules(INTERFACES)
NETWORK = """
mount -t tmpfs tmpfs /run
ip link add switch up type bridge
ip address add 10.0.0.9/24 dev switch
plug() {
    ip netns add $1
    ip link add to-$1 up master switch type veth peer eth0 address $2 netns $1
    printf 'address add %s/24 dev eth0\\nlink set eth0 up\\n' $3 | ip -netns $1 -batch -
}
"""
PROBE = """
probe() { ip netns exec $1 busybox ping -c 1 -W 1 $3 >/dev/null && echo $1$2 || true; }
probe a b 10.0.0.2 & probe a c 10.0.0.3 & probe b c 10.0.0.3 &
timeout 2 bash -c '</dev/tcp/10.0.0.1/22' 2>&1 | grep -q refused && echo ssh &
timeout 1 bash -c '</dev/tcp/10.0.0.1/6443' 2>&1 | grep -q refused && echo api &
wait
"""


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        (RULES.partition(["a", "b"]), {"ab", "ssh"}),
        (RULES.break_links([("a", "b")]), {"ac", "bc", "ssh", "api"}),
        (RULES.lose_packets(99, ["b"]), {"ac", "ssh", "api"}),
        (RULES.silence("a"), {"bc", "ssh"}),
    ],
    ids=["partition", "link", "loss", "silence"],
)
def test_only_these_packets_arrive(rules: Rules, expected: set[str], needs: Callable[..., None]) -> None:
    needs("ip", "nft", "busybox", root=True)
    lines = [NETWORK, *(f"plug {name} {link.mac_address} {link.address}" for name, link in INTERFACES.items())]
    for name, hooks in rules.items():
        lines.append(f"echo {shlex.quote(build_table(f'{MACHINE_TABLE}1', hooks))} | ip netns exec {name} nft -f -")
    lines.append(PROBE)
    lines += [f"ip netns exec {name} sh -c {shlex.quote(f'{REMOVE_TABLES} && nft list tables')}" for name in INTERFACES]
    command = ["unshare", "--net", "--mount", "bash", "-ec", "\n".join(lines)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (set(done.stdout.split()), done.returncode) == (expected, 0), done.stderr
