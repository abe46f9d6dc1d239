"""Reads what may explain a failed test on this machine: errors of its services, its firewall, and its network devices.

A healthy machine can have all of these, so none of them is a failure. A diagnosis reads them only after one.
"""

import re
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from ipaddress import ip_network
from itertools import takewhile
from pathlib import Path
from typing import Any

from k8sfromscratch.api.pods.problems import shorten
from k8sfromscratch.machine_tool.layout import PLUGIN_CHAINS
from k8sfromscratch.machine_tool.waiting import TIMEOUT_FACTOR

COMMAND_S = 5 * TIMEOUT_FACTOR
LOG_S = round(120 * TIMEOUT_FACTOR)
"""Longer than a test waits. Earlier errors probably have another cause."""
LOG_LINES = 300
ERROR = re.compile(r"^[EWCF] \S+: |^[EF]\d{4} |level=(error|fatal)")
"""The formats of our services, of upstream's, and of containerd."""
OWN_TABLES = ("kube-proxy", "network-policies", "flannel-ipv4", "flannel-ipv6")
DROPS = re.compile(r"\b(drop|reject)\b", re.IGNORECASE)
DEVICES = Path("/sys/class/net")
SYSCTLS = Path("/proc/sys/net/ipv4/conf")
IFF_UP = 1
SUBNET_FILE = Path("/run/flannel/subnet.env")
OWN_ROUTE = re.compile(r"^([\d.]+/\d+) .*dev (?:cni0|flannel\.1)\b", re.MULTILINE)
ROUTES_MAX = 20
"""Each one costs a process, and a large cluster has one for each node."""
VXLAN_HEADER_BYTES = 50


def read(units: Sequence[str]) -> dict[str, Any]:
    """Returns the fields of `provisioning.model.decisions.observations.Clues`."""

    def run(*argv: str) -> str:
        with suppress(OSError, subprocess.TimeoutExpired):
            return subprocess.run(argv, capture_output=True, text=True, errors="replace", timeout=COMMAND_S).stdout
        return ""

    journal = ("journalctl", "--quiet", "--output=cat", f"--since=-{LOG_S}s", "--reverse")
    errors = {unit: find_last_error(run(*journal, f"--lines={LOG_LINES}", f"--unit={unit}")) for unit in units}
    rules = [*list_dropping_rules(run("nft", "--stateless", "list", "ruleset"))]
    if Path("/proc/net/ip_tables_names").exists():
        legacy = run("iptables-legacy-save").splitlines()
        rules += [f"iptables-legacy: {line}" for line in legacy if DROPS.search(line) and not _is_plugins(line)]
    routes = run("ip", "route", "show")
    return {
        "errors": {unit: error for unit, error in errors.items() if error},
        "dropping_rules": rules,
        "devices": dict(
            (
                *_list_device_problems(),
                *list_narrow_devices(),
                *list_dead_routes(routes),
                *list_overruled_routes(routes, partial(run, "ip", "route", "get")),
            )
        ),
    }


def find_last_error(log: str) -> str:
    """`log` has the newest line first. An error from before a deliberate stop says nothing about the present state."""
    lines = takewhile(lambda line: not line.startswith("Stopping "), log.splitlines())
    return shorten(next(filter(ERROR.search, lines), ""))


def list_dropping_rules(ruleset: str) -> Iterator[str]:
    """Yields the rules and policies of other programs that drop or reject packets, as `inet filter input: RULE`."""
    table = ""
    chain = ""
    for line in map(str.strip, ruleset.splitlines()):
        if line.startswith("table "):
            table = " ".join(line.split()[1:3])
        elif line.startswith("chain "):
            chain = line.split()[1]
        elif DROPS.search(line) and table.partition(" ")[2] not in OWN_TABLES and not _is_plugins(chain):
            yield f"{table} {chain}: {line}"


def _is_plugins(text: str) -> bool:
    """`text` is a chain's name, or a rule of `iptables-save`. A plugin drops packets for NetworkPolicies."""
    return bool(re.match(f"(-A )?({PLUGIN_CHAINS})", text))


def list_dead_routes(routes: str) -> Iterator[tuple[str, str]]:
    """Yields each route that discards packets, with the command that removes it. Network plugins mark their own."""
    for words in map(str.split, routes.splitlines()):
        if words[:1] in (["blackhole"], ["unreachable"], ["prohibit"]) and "proto" not in words:
            route = " ".join(words[:2])
            yield f"the route `{route}` discards packets", f"ip route delete {route}"


def list_overruled_routes(routes: str, look_up: Callable[[str], str]) -> Iterator[tuple[str, str]]:
    """Yields the tables that take the packets of our routes, as those of a VPN can. `look_up` runs `ip route get`."""
    for network in OWN_ROUTE.findall(routes)[:ROUTES_MAX]:
        if used := re.search(r"dev (\S+) table (?!local)(\S+)", look_up(str(ip_network(network)[-2]))):
            problem = f"the routing table {used[2]} sends the packets for pods to {used[1]}"
            yield problem, f"ip rule add to {_read_pod_range() or network} lookup main priority 1"


def _read_pod_range() -> str:
    with suppress(OSError):
        return "".join(re.findall(r"FLANNEL_NETWORK=(\S+)", SUBNET_FILE.read_text()))
    return ""


def list_narrow_devices() -> Iterator[tuple[str, str]]:
    """Yields the device below the overlay if its MTU is too small for the overlay's packets."""
    for lower in DEVICES.glob("flannel.1/lower_*"):
        with suppress(OSError, ValueError):
            name = lower.name.removeprefix("lower_")
            mtu = int((lower / "mtu").read_text())
            needed = int((DEVICES / "cni0/mtu").read_text()) + VXLAN_HEADER_BYTES
            if mtu < needed:
                yield f"the device {name} has the MTU {mtu} instead of {needed}", f"ip link set {name} mtu {needed}"


def _list_device_problems() -> Iterator[tuple[str, str]]:
    for device in sorted(DEVICES.glob("*")):
        with suppress(OSError, ValueError):
            is_ours = device.name.startswith(("cni0", "flannel"))
            if is_ours and not int((device / "flags").read_text(), 16) & IFF_UP:
                yield f"the device {device.name} is down", f"ip link set {device.name} up"
            if device.name != "lo" and (SYSCTLS / device.name / "forwarding").read_text().strip() == "0":
                key = f"net/ipv4/conf/{device.name}/forwarding"
                yield f"the sysctl {key} is 0", f"sysctl -w {key}=1"
