"""flanneld's unit prevents that pods communicate after a boot before their NetworkPolicies apply."""

import os
import re
import shlex
import subprocess
from collections.abc import Callable, Iterator

import pytest

from k8sfromscratch.components.flannel.decisions.policies.tables import PolicyTables
from tests.support.deploys.units import render_unit

NAMESPACE = f"kfs-test-boot-{os.getpid()}"


@pytest.fixture
def inside(needs: Callable[..., None]) -> Iterator[Callable[..., str]]:
    needs("ip", "nft", root=True)

    def run(*argv: str, stdin: str = "") -> str:
        command = ["ip", "netns", "exec", NAMESPACE, *argv]
        return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=False).stdout

    subprocess.run(["ip", "netns", "add", NAMESPACE], check=True)
    try:
        yield run
    finally:
        subprocess.run(["ip", "netns", "del", NAMESPACE], check=True)


def start(inside: Callable[..., str]) -> str:
    """Runs the unit's commands before its start. Returns the rules."""
    unit = render_unit("flanneld").replace("\\\n", " ")
    (command,) = re.findall(r"^ExecStartPre=-\+(.*)$", unit, re.MULTILINE)
    inside(*shlex.split(command.replace("$$", "$")))
    return inside("nft", "list", "ruleset")


def test_pods_cannot_communicate_until_the_policies_are_known(inside: Callable[..., str]) -> None:
    rules = start(inside)
    assert rules.count('iifname "cni0" drop') == rules.count('oifname "cni0" drop') == 2
    inside("nft", "-f", "-", stdin=PolicyTables("cni0").build_transaction([], {}, [], [], 0))
    assert "drop" not in inside("nft", "list", "ruleset")
    assert "drop" not in start(inside), "a restart of flanneld interrupts the pods"


def test_an_update_does_not_interrupt_running_pods(inside: Callable[..., str]) -> None:
    inside("ip", "link", "add", "cni0", "type", "bridge")
    assert start(inside) == ""
