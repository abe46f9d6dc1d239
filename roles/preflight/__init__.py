"""Checks all machines before any of them is changed, and lists all problems in one table.

    connect ─► `survey` ─► read the facts of each host ─► after the last host: print the table ─► fail

`survey` ends the deployment of all hosts if it would damage an existing cluster. The other checks concern one machine.
pyinfra reads all hosts while it prepares the deployment. The first operation then fails on hosts with problems. With
`--fail-percent=0` this ends the deployment before any change. Otherwise the other hosts continue. If no master is
usable, all hosts fail. `deploy.py` prepares no further operations for a host with problems.
"""

import time
from collections.abc import Generator
from dataclasses import replace
from ipaddress import ip_network

from pyinfra.api import Host
from pyinfra.api.command import StringCommand
from pyinfra.api.operation import operation
from pyinfra.context import host, inventory, state
from rich.console import Console
from rich.table import Table

from k8sfromscratch.provisioning.connections.own_connector import unreachable as reasons
from k8sfromscratch.roles.base import list_modules, list_packages, list_sysctls
from k8sfromscratch.roles.lib.cluster import get_setting, is_absent, is_unreachable, node_of, uses_balancer
from k8sfromscratch.roles.lib.lock import hold_lock
from k8sfromscratch.roles.lib.plan import report_problem
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.settings import read_setting, uses_flannel
from k8sfromscratch.roles.preflight.firewall import check_firewall
from k8sfromscratch.roles.preflight.machine_facts import MachineFacts, ReadMachineFacts
from k8sfromscratch.roles.preflight.requirements import NO_SUDO, Requirements, find_unmet_requirements
from k8sfromscratch.roles.preflight.survey import UNREACHABLE, guard_cluster
from k8sfromscratch.roles.runtime import runtime_packages

_problems_by_host: dict[str, list[str]] = {}
"""Problems of each host. pyinfra runs the deploy file once for each host in the same process."""


@role(
    "Preflight",
    data_defaults=select_defaults(
        "admin_kubeconfig",
        "api_address",
        "cluster_domain",
        "cni",
        "dns_address",
        "external_etcd",
        "kubelet_flags",
        "patience",
        "pki_directory",
        "pod_cidr",
        "service_cidr",
        "swap",
    ),
)
def preflight() -> None:
    """Locks and checks the machines, and changes nothing. Call it first, and other roles only if `has_passed()`."""
    hold_lock()
    unread = guard_cluster()
    _problems_by_host[host.name] = [unread] if unread else _check_machine()
    expected = {each.name for each in state.activated_hosts if not is_absent(each)}
    if expected <= _problems_by_host.keys():
        unreachable_hosts = {
            each.name: [reasons.get(each.name, UNREACHABLE)]
            for each in inventory
            if is_unreachable(each) and not is_absent(each)
        }
        if unreachable_hosts or any(_problems_by_host.values()):
            print_problems({**_problems_by_host, **unreachable_hosts}, Console(stderr=True))
    refuse(name="The machine meets the requirements")


def has_passed() -> bool:
    """Returns whether this host has no problems. In a dry run, a machine that does not run yet has none."""
    return is_absent(host) or not _problems_by_host[host.name]


def get_problems(machine: Host) -> list[str]:
    """Returns the unmet requirements of a host. The list is empty for one that was not reached."""
    return _problems_by_host.get(machine.name, [])


def _check_machine() -> list[str]:
    before_s = time.time()
    facts = host.get_fact(
        ReadMachineFacts,
        modules=list(list_modules()),
        packages=[*list_packages(), *runtime_packages()],
        _ignore_errors=True,
    )
    after_s = time.time()
    if not isinstance(facts, MachineFacts):
        return [NO_SUDO]
    host.data.os_release, host.data.machine_architecture = facts.release, facts.architecture
    if getattr(host.data, "bundle", None):
        facts = replace(facts, missing_packages=())
    ranges = {
        setting: [ip_network(text) for text in getattr(host.data, setting).split(",")]
        for setting in ("pod_cidr", "service_cidr")
    }
    if facts.deployed and not uses_flannel():
        del ranges["pod_cidr"]  # the user's network plugin has devices and routes in it, with any names
    own_node = node_of(host)
    # Masters also run a kubelet, so the workers' ports apply to every machine.
    groups = {*host.groups, "workers", *(["balanced"] if uses_balancer() else [])}
    groups |= {"external etcd"} if get_setting("external_etcd") else set()
    wanted = Requirements(
        frozenset(groups),
        (own_node.address, *own_node.ips),
        ranges,
        list_sysctls(),
        allows_swap=read_setting("swap") == "allow",
        has_resolv_conf="--resolv-conf" in get_setting("kubelet_flags"),
    )
    problems = find_unmet_requirements(facts, wanted, (before_s, after_s))
    return problems if problems or facts.deployed else check_firewall()


@operation()
def refuse() -> Generator[StringCommand, None, None]:
    """Fails on a machine with problems. The problems of all hosts are known when the operation runs, because pyinfra
    has prepared all hosts by then.
    """
    host_problems = _problems_by_host[host.name]
    masters = inventory.get_group("masters")
    untried = [each for each in masters if not state.is_host_in_limit(each)]
    reached = {each.name for each in masters if each in state.activated_hosts}
    if (
        not host_problems
        and not untried
        and reached <= _problems_by_host.keys()
        and not any(_problems_by_host[name] == [] for name in reached)
    ):
        host_problems = ["no master meets the requirements"]
    if host_problems:
        report_problem("; ".join(host_problems))
        text = "; ".join(host_problems).replace("'", "'\"'\"'")
        yield StringCommand(f"echo 'preflight: {text}' >&2; exit 1")


def print_problems(problems_by_host: dict[str, list[str]], console: Console) -> None:
    table = Table(title="Preflight", title_justify="left", box=None, pad_edge=False, padding=(0, 2, 0, 0))
    table.add_column("HOST", no_wrap=True)
    table.add_column("PROBLEM", overflow="fold")
    for name, host_problems in sorted(problems_by_host.items()):
        for number, problem in enumerate(host_problems or ["none"]):
            table.add_row(name if number == 0 else "", problem, style="red" if host_problems else "green")
    console.print(table)
