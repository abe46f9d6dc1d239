"""Creates the lab's bridge on this host and the firewall rules that let the packets of machines and pods pass.

    host ── <name>-br0 (10.72.1.1) ──┬── master-1 (host0 10.72.1.11)
                                     ├── worker-1 (host0 10.72.1.101)
                                     └── …

Two details are important. An `accept` in our nftables chain is not final: if Docker has run, the policy of iptables'
FORWARD chain is DROP, so that chain needs our rules, too. And with bridge-nf-call-iptables, the host's rules also apply
to packets that only cross the bridge, including those of pods. All rules are in a table and a chain named after the
lab, so that removing them changes nothing else. firewalld has its own table too, so the bridge joins one of its zones.

With IPv6, this host has an address on the bridge, too, but it does not forward IPv6 packets to other networks: a host
that forwards them ignores router advertisements, and could lose its own connection.
"""

import json
from collections.abc import Callable, Iterator
from ipaddress import ip_network
from pathlib import Path
from typing import Any

from k8sfromscratch.linux.durable_files import replace_file
from k8sfromscratch.provisioning.errors import ProvisioningError, RangeInUse, SpecError
from k8sfromscratch.provisioning.model.decisions.routes import is_default_route
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.host_kernel import read_sysctl, set_sysctl
from k8sfromscratch.provisioning.providers.record import LabRecord, NetworkRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.shell import attempt, is_installed, run

IPTABLES = ("iptables", "ip6tables")
FAST_ARP = {"retrans_time_ms": "100", "mcast_solicit": "30", "ucast_solicit": "30"}
"""By default, this host would find a booting machine up to a second late. It still gives up after 3 s."""
FIREWALLD = "firewall-cmd"
FIREWALLD_ZONES = Path("/etc/firewalld/zones")


def check_ranges(spec: ClusterSpec, leads_to_machines: Callable[[str | None], bool]) -> None:
    """Raises SpecError if this host already routes one of the lab's address ranges elsewhere, because packets would be
    sent there, or if the lab needs IPv6 and this host has disabled it.
    """
    disabled = Path("/proc/sys/net/ipv6/conf/default/disable_ipv6")
    if spec.has_ipv6 and not (disabled.exists() and disabled.read_text().strip() == "0"):
        raise SpecError(
            f"ip_families: {spec.ip_families} needs IPv6, which this host has disabled: set the sysctl"
            " net.ipv6.conf.default.disable_ipv6 to 0"
        )
    bridge = bridge_name(spec)
    for route in _list_routes(spec):
        if route["dst"] == "default" or route.get("dev") == bridge:
            continue
        taken = ip_network(route["dst"])
        if is_default_route(taken):
            continue
        reaches_machines = leads_to_machines(route.get("dev"))
        fields = ("pod_cidr", "service_cidr") if reaches_machines else ("machine_cidr", "pod_cidr", "service_cidr")
        for field in fields:
            wanted = getattr(spec, field if taken.version == 4 else f"{field}_ipv6")
            if taken.overlaps(wanted):
                # The machines' IPv6 addresses depend on the IPv4 ones.
                setting = field if taken.version == 4 or field == "machine_cidr" else f"{field}_ipv6"
                raise RangeInUse(
                    f"{setting}: {wanted} overlaps {taken}, which this host routes to {route.get('dev')}",
                    "choose another range",
                )


def _list_routes(spec: ClusterSpec) -> Iterator[dict[str, Any]]:
    versions = [4, 6] if spec.has_ipv6 else [4]
    for version in versions:
        yield from json.loads(run(["ip", "-json", f"-{version}", "route", "show", "table", "main"]) or "[]")


def check_bridge(spec: ClusterSpec, state_directory: StateDirectory) -> None:
    """Raises ProvisioningError if the lab's bridge already exists with machines of another lab. This lab would disturb them, and
    removing it would remove their bridge.
    """
    bridge = bridge_name(spec)
    plugged = _list_bridge_ports(bridge) if LabRecord.load(state_directory).network is None else []
    if plugged:
        raise ProvisioningError(
            f"the bridge {bridge} already exists with {', '.join(plugged)}, and this lab did not create it: remove that"
            " lab from the directory that created it (`virsh` for libvirt), or set another `name` and `machine_cidr`"
        )


def _list_bridge_ports(bridge: str) -> list[str]:
    result = attempt(["ip", "-json", "link", "show", "master", bridge])
    return [link["ifname"] for link in json.loads(result.stdout or "[]")] if result.returncode == 0 else []


def bridge_name(spec: ClusterSpec) -> str:
    return f"{spec.name}-br0"


def name_fault_tables(bridge: str) -> str:
    """Returns the beginning of the names of the tables in which faults drop packets."""
    return f"{bridge}-fault-"


def remove_fault_tables(bridge: str) -> None:
    """Removes those that a killed test has left."""
    for table in attempt(["nft", "list", "tables", "bridge"]).stdout.splitlines():
        if table.startswith(f"table bridge {name_fault_tables(bridge)}"):
            attempt(["nft", f"delete {table}"])


def ensure(spec: ClusterSpec, state_directory: StateDirectory) -> None:
    """Creates the bridge, enables forwarding, and adds the firewall rules, if they are missing."""
    chain = f"{spec.name.upper()}-LAB-FORWARD"
    with LabRecord.locked(state_directory) as record:
        if record.network is None:
            record.network = NetworkRecord(bridge=bridge_name(spec), nft_table=f"{spec.name}-lab")
        network = record.network
        if network.sysctls.get("net/ipv4/ip_forward") is None and read_sysctl("net/ipv4/ip_forward") != "1":
            network.sysctls["net/ipv4/ip_forward"] = read_sysctl("net/ipv4/ip_forward")
        programs = [program for program in IPTABLES if _is_forwarding_filtered(program)]
        if programs:
            network.iptables_chain = chain
    _ensure_bridge(spec)
    for key, value in FAST_ARP.items():
        set_sysctl(f"net/ipv4/neigh/{bridge_name(spec)}/{key}", value)
    set_sysctl("net/ipv4/ip_forward", "1")
    run(["nft", "-f", "-"], stdin=_nft_rules(spec, network.nft_table))
    for program in programs:
        _ensure_iptables(program, bridge_name(spec), chain)
    if _has_firewalld():
        _ensure_firewalld(bridge_name(spec))


def find(spec: ClusterSpec) -> NetworkRecord | None:
    """Returns the record for the lab's bridge if it exists. The earlier values of sysctls are unknown."""
    if attempt(["ip", "link", "show", bridge_name(spec)]).returncode != 0:
        return None
    chain = f"{spec.name.upper()}-LAB-FORWARD" if is_installed(IPTABLES[0]) else ""
    return NetworkRecord(bridge=bridge_name(spec), nft_table=f"{spec.name}-lab", iptables_chain=chain)


def remove(state_directory: StateDirectory) -> None:
    """Removes what the record lists."""
    network = LabRecord.load(state_directory).network
    if network is None:
        return
    attempt(["nft", "delete", "table", "inet", network.nft_table])
    remove_fault_tables(network.bridge)
    if network.iptables_chain:
        for program in IPTABLES:
            while attempt([program, "-w", "-D", "FORWARD", "-j", network.iptables_chain]).returncode == 0:
                continue
            attempt([program, "-w", "-F", network.iptables_chain])
            attempt([program, "-w", "-X", network.iptables_chain])
    (FIREWALLD_ZONES / f"{network.bridge}.xml").unlink(missing_ok=True)
    if _has_firewalld():
        attempt([FIREWALLD, f"--remove-interface={network.bridge}"])
    # The kernel removes a machine's network namespace with a delay, and its end of the network cable with it.
    for link in _list_bridge_ports(network.bridge):
        attempt(["ip", "link", "delete", link])
    attempt(["ip", "link", "delete", network.bridge])
    for key, value in network.sysctls.items():
        set_sysctl(key, value)
    with LabRecord.locked(state_directory) as record:
        record.network = None


def _ensure_bridge(spec: ClusterSpec) -> None:
    bridge = bridge_name(spec)
    if attempt(["ip", "link", "show", bridge]).returncode != 0:
        # Without its own hardware address, a bridge has the lowest one of its ports. It would change when a machine stops,
        # and the others would not reach this host until they notice that.
        hardware = spec.gateway.packed.hex(":")
        run(["ip", "link", "add", bridge, "address", f"02:00:{hardware}", "type", "bridge"])
    run(["ip", "address", "replace", f"{spec.gateway}/{spec.machine_cidr.prefixlen}", "dev", bridge])
    if spec.has_ipv6:
        address = f"{spec.gateway_ipv6}/{spec.machine_cidr_ipv6.prefixlen}"
        run(["ip", "address", "replace", address, "dev", bridge, "nodad"])
    run(["ip", "link", "set", bridge, "up"])


def _nft_rules(spec: ClusterSpec, table: str) -> str:
    """Returns one transaction that replaces the lab's table, so that changed address ranges need no migration."""
    bridge = bridge_name(spec)
    lab = f"{{ {spec.machine_cidr}, {spec.pod_cidr} }}"
    return f"""
table inet {table} {{}}
delete table inet {table}
table inet {table} {{
    chain postrouting {{
        type nat hook postrouting priority srcnat; policy accept;
        ip saddr {lab} ip daddr != {lab} oifname != "{bridge}" masquerade
    }}
    chain forward {{
        type filter hook forward priority filter; policy accept;
        iifname "{bridge}" accept
        oifname "{bridge}" accept
    }}
}}
"""


def _is_forwarding_filtered(program: str) -> bool:
    """Returns whether the FORWARD chain of iptables or ip6tables can drop packets. If it has no rules, we add none,
    because that would create the table.
    """
    if not is_installed(program):
        return False
    result = attempt([program, "-w", "-S", "FORWARD"])
    return result.returncode == 0 and result.stdout.strip() not in ("", "-P FORWARD ACCEPT")


def _ensure_iptables(program: str, bridge: str, chain: str) -> None:
    attempt([program, "-w", "-N", chain])
    for direction in ("-i", "-o"):
        rule = [chain, direction, bridge, "-j", "ACCEPT"]
        if attempt([program, "-w", "-C", *rule]).returncode != 0:
            run([program, "-w", "-A", *rule])
    # The rule must be the first in FORWARD. It is moved there if another program has inserted its own rules before it.
    rules = run([program, "-w", "-S", "FORWARD"]).splitlines()
    jump = f"-A FORWARD -j {chain}"
    if [rule for rule in rules if rule.startswith("-A")][:1] != [jump]:
        attempt([program, "-w", "-D", "FORWARD", "-j", chain])
        run([program, "-w", "-I", "FORWARD", "1", "-j", chain])


def _ensure_firewalld(bridge: str) -> None:
    """A reload of firewalld would discard the temporary rules of the host's owner. So the bridge joins the zone `trusted`
    now, and a zone of its own takes over after the next reload.
    """
    zone = f'<zone target="ACCEPT"><short>A lab of k8sfromscratch</short><interface name="{bridge}"/></zone>\n'
    replace_file(FIREWALLD_ZONES / f"{bridge}.xml", zone.encode(), 0o644)
    run([FIREWALLD, "--zone=trusted", f"--change-interface={bridge}"])


def _has_firewalld() -> bool:
    return is_installed(FIREWALLD) and attempt([FIREWALLD, "--state"]).returncode == 0
