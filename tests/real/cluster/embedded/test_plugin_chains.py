"""Removal of the iptables chains that CNI plugins leave, in a network namespace of the test."""

import subprocess
import sys

RULES = """
iptables -N CNI-ADMIN && iptables -N CNI-FORWARD && iptables -A FORWARD -j CNI-FORWARD
iptables -A CNI-FORWARD -m comment --comment 'CNI firewall plugin admin overrides' -j CNI-ADMIN
"""
TWICE = RULES + RULES.strip().splitlines()[1]
POD = f"{RULES}iptables -A CNI-FORWARD -s 10.247.0.2 -j ACCEPT"
REMOVE = "import asyncio; from k8sfromscratch.embedded import plugin_chains as p; asyncio.run(p.remove_unused_chains())"


def remove(rules: str) -> str:
    """Returns the rules that remain."""
    script = f'{rules}\n"$0" -c "$1" && iptables-save'
    command = ["unshare", "--net", "sh", "-ec", script, sys.executable, REMOVE]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def test_only_chains_without_rules_of_pods_are_removed(needs) -> None:
    needs("unshare", "iptables", root=True)
    assert "CNI" not in remove(TWICE)
    assert "10.247.0.2" in remove(POD)
