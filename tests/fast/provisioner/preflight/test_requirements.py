"""Problems that the preflight finds in a machine's facts, and the scripts that read these facts."""

import socket
import subprocess
from dataclasses import replace
from ipaddress import ip_network
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from k8sfromscratch.component_base.flags import Flags
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.kubelet.config import KubeletFlags
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.provisioning.connections import installation
from k8sfromscratch.provisioning.connections.machine_facts import MachineFacts, parse_facts
from k8sfromscratch.provisioning.connections.shell import build_script
from k8sfromscratch.provisioning.preflight.checks import _check_machine
from k8sfromscratch.provisioning.preflight.requirements import Requirements, find_unmet_requirements
from k8sfromscratch.provisioning.system import SYSCTLS
from tests.support.deploys.local_shell import connect_locally
from tests.support.deploys.units import render_unit

WANTED = Requirements(
    frozenset({"masters", "workers"}),
    ("192.0.2.11",),
    {"pod_cidr": [ip_network("10.244.0.0/16")], "service_cidr": [ip_network("10.96.0.0/16")]},
    SYSCTLS,
)
NOW_S = 1_700_000_000.0
GOOD = replace(parse_facts(Path(__file__).with_name("machine-facts.txt").read_text().splitlines()), clock_s=NOW_S + 1)


def judged(facts: MachineFacts, wanted: Requirements = WANTED) -> list[str]:
    return find_unmet_requirements(facts, wanted, (NOW_S, NOW_S + 2))


@pytest.mark.parametrize("release", ["debian 12", "debian 13", "ubuntu 22.04", "ubuntu 24.04"])
def test_a_suitable_machine_has_no_problems_in_any_run(release: str) -> None:
    assert judged(replace(GOOD, release=release)) == []


def test_a_compact_master_needs_only_the_memory_of_a_worker() -> None:
    assert judged(replace(GOOD, memory_mb=470), replace(WANTED, is_compact=True)) == []
    assert judged(replace(GOOD, memory_mb=400), replace(WANTED, is_compact=True))


def test_the_users_network_plugin_may_route_the_pods_range_but_no_chain_may_drop_it() -> None:
    facts = replace(GOOD, deployed=True, routes=(("10.244.1.0/24", "tunl0"),), dropping_chains=("inet filter forward",))
    settings = Mock(cni="none", pod_ranges=WANTED.ranges["pod_cidr"], service_ranges=WANTED.ranges["service_cidr"])
    machine = Mock(facts=facts, settings=settings, address=WANTED.addresses[0], ips=(), sysctls=SYSCTLS)
    machine.read_user_flags.return_value = {}
    machine.deployment.machines = []
    machine.deployment.clock.now().timestamp.return_value = NOW_S
    (problem,) = _check_machine(machine)
    assert "add the rules `ip saddr 10.244.0.0/16 accept`" in problem


def test_allowed_swap_and_a_sysctl_with_the_required_value_are_no_problem() -> None:
    facts = replace(GOOD, swap=True, sysctls=(("/etc/sysctl.d/99-mine.conf", "net.ipv4.ip_forward", "1"),))
    assert judged(facts, replace(WANTED, allows_swap=True)) == []


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ({"uid": 1000}, "commands run as user 1000, not as root: set `sudo: true`"),
        ({"release": "ubuntu 20.04"}, "release ubuntu 20.04 is not supported: use debian 12, 13; ubuntu 22.04, 24.04"),
        ({"release": "rocky 9.4"}, "release rocky 9.4 is not supported"),
        ({"release": ""}, "release unknown is not supported"),
        ({"architecture": "riscv64"}, "architecture riscv64 is not supported: use x86_64 or aarch64"),
        ({"is_opt_noexec": True}, "/opt is mounted with noexec"),
        ({"disabled_modules": ("overlay",)}, "the modules overlay are disabled: remove their lines in /etc/modprobe.d"),
        ({"has_default_route": False}, "the machine has no default route"),
        ({"dropping_chains": ("inet filter forward",)}, "add the rules `ip saddr 10.244.0.0/16 accept` and `ip daddr"),
        ({"has_legacy_drop": True}, "update-alternatives --set iptables /usr/sbin/iptables-legacy"),
        ({"name_servers": ("127.0.0.1",), "deployed": False}, "pods cannot reach the name server 127.0.0.1"),
        ({"sysctls": (("/etc/sysctl.d/99-a.conf", "net.ipv4.conf.all.forwarding", "0"),)}, "because 1 is required"),
        ({"systemd": "init"}, "process 1 is init"),
        ({"apt": False}, "apt-get is missing"),
        (
            {"missing_packages": ("conntrack", "runc")},
            "packages conntrack, runc are neither installed nor in apt's lists: `apt-get update`",
        ),
        (
            {"release": "ubuntu 22.04", "missing_packages": ("python3.11",)},
            "python3.11 are neither installed nor in apt's lists: enable the component universe",
        ),
        ({"memory_mb": 800}, "memory is 800 MB: at least 900 MB are needed, or `control_plane: compact`"),
        (
            {"disk_mb": {"/opt": 100, "/var/lib": 9000}, "deployed": False},
            "/opt has 100 MB free: at least 1500 MB are needed",
        ),
        (
            {"disk_mb": {"/opt": 100, "/var/lib": 9000}, "deployed": True},
            "/opt has 100 MB free: at least 300 MB are needed",
        ),
        ({"clock_s": NOW_S - 3600}, "the clock differs by -3600 s from this host's: correct it"),
        ({"clock_s": NOW_S + 9}, "the clock differs by +7 s from this host's"),
        ({"swap": True}, "swap is on: run `swapoff --all`"),
        ({"missing_modules": ("vxlan", "br_netfilter")}, "the kernel lacks the modules vxlan, br_netfilter"),
        ({"missing_controllers": ("memory",)}, "cgroups lack the controllers memory: enable them"),
        ({"sysctls_writable": False}, "/proc/sys cannot be written"),
        (
            {"sysctls": (("/etc/sysctl.d/99-mine.conf", "net/ipv4/ip_forward", "0"),)},
            ("/etc/sysctl.d/99-mine.conf sets net/ipv4/ip_forward = 0 at every boot: remove it, because 1 is required"),
        ),
        (
            {"addresses": (("127.0.0.1", "lo"), ("192.0.2.12", "eth0"))},
            "node_address 192.0.2.11 is not one of the machine's: 127.0.0.1, 192.0.2.12",
        ),
        ({"ports": {6443: "nginx"}}, "port 6443 for the apiserver is in use by nginx: stop that program"),
        ({"ports": {10250: "kubelet"}}, "port 10250 for the kubelet is in use by kubelet"),
        (
            {"routes": (("10.244.0.0/20", "eth1"),)},
            "pod_cidr 10.244.0.0/16 overlaps 10.244.0.0/20, which the machine routes to eth1",
        ),
        (
            {"routes": (("10.0.0.0/8", "tun0"),)},
            "service_cidr 10.96.0.0/16 overlaps 10.0.0.0/8, which the machine routes to tun0",
        ),
        (
            {"addresses": (("192.0.2.11", "eth0"), ("10.96.3.4", "wg0"))},
            "service_cidr 10.96.0.0/16 contains 10.96.3.4, the machine's address on wg0",
        ),
        ({"name_servers": ("10.96.0.53",)}, "service_cidr 10.96.0.0/16 contains 10.96.0.53, the machine's name server"),
    ],
)
def test_each_problem_contains_its_remedy(change: dict[str, Any], said: str) -> None:
    found = judged(replace(GOOD, **change))
    assert any(said in problem for problem in found), found


@pytest.mark.parametrize(
    ("domain", "pods", "services"),
    [("cluster.local", "10.244.0.0/16", "10.96.0.0/12"), ("k8s.lan", "10.200.0.0/16", "10.97.0.0/16")],
    ids=["the defaults, which units do not have", "others"],
)
def test_the_settings_of_a_cluster_are_read_from_its_units(
    tmp_path: Path, domain: str, pods: str, services: str
) -> None:
    files = {"kubeconfig": "k", "tls_cert_file": "c", "tls_private_key_file": "p", "client_ca_file": "a"}
    flags: dict[str, Flags] = {
        "kubelet": KubeletFlags(**files, cluster_domain=domain, cluster_dns=["10.9.0.10"]),
        "kube-proxy": ProxyFlags(kubeconfig="k", hostname_override="n", cluster_cidr=[pods]),
        "kube-apiserver": ApiServerFlags(etcd_servers=["e"], service_cluster_ip_range=[services]),
    }
    for name, each in flags.items():
        (tmp_path / f"{name}.service").write_text(render_unit(name, each.argv()))
    (tmp_path / "others.service").write_text("ExecStart=kubelet --cluster-domain=of.another.cluster")
    keys = dict.fromkeys(("CERTIFICATES", "SHIPPED_KEYS", "ENCRYPTION_KEY"), "")
    command = build_script("installation", UNITS=str(tmp_path), FLAGS="|".join(installation.FLAGS), **keys)
    done = subprocess.run(["sh", "-c", command], capture_output=True, text=True, timeout=60, check=True)
    found = installation.parse_installation(done.stdout.splitlines(), {}).settings
    assert found == {
        "cluster_domain": domain,
        "dns_address": "10.9.0.10",
        "pod_cidr": pods,
        "service_cidr": services,
        "cni": "none",
    }


def test_a_route_that_overlaps_a_range_is_reported_once() -> None:
    taken = replace(GOOD, addresses=(*GOOD.addresses, ("10.244.9.9", "eth1")), routes=(("10.244.0.0/16", "eth1"),))
    assert judged(taken) == [
        "pod_cidr 10.244.0.0/16 overlaps 10.244.0.0/16, which the machine routes to eth1: choose another range"
    ]


@pytest.mark.parametrize(
    ("change", "remedy"),
    [
        ({"routes": (("10.244.1.0/24", "tun0"),)}, "remove this route"),
        ({"addresses": (*GOOD.addresses, ("10.244.9.9", "tun0"))}, "change this address"),
        ({"name_servers": ("10.96.0.53",)}, "use another one"),
    ],
)
def test_an_existing_cluster_gets_no_advice_to_change_its_ranges(change: dict[str, Any], remedy: str) -> None:
    facts = replace(GOOD, **{"routes": (("10.0.0.0/8", "tun0"),), **change})
    (problem,) = judged(facts, replace(WANTED, has_fixed_ranges=True))
    assert problem.endswith(remedy)


def test_a_dual_stack_machine_needs_an_address_and_a_route_of_each_family() -> None:
    ranges = {"pod_cidr": [ip_network("10.244.0.0/16"), ip_network("fd00:10:244::/56")]}
    wanted = replace(WANTED, addresses=("192.0.2.11", "2001:db8::11"), ranges=ranges)
    both = replace(GOOD, addresses=(*GOOD.addresses, ("2001:db8::11", "eth0")), has_ipv6_default=True)
    assert judged(both, wanted) == []
    assert judged(replace(both, routes=(("fd00::/16", "wg0"),)), wanted) == [
        "pod_cidr fd00:10:244::/56 overlaps fd00::/16, which the machine routes to wg0: choose another range"
    ]
    missing = judged(GOOD, wanted)
    assert any(problem.startswith("node_address 2001:db8::11 is not one of the machine's") for problem in missing)
    assert any("has no default route for IPv6" in problem for problem in missing)


def test_a_slow_response_does_not_count_as_a_clock_difference() -> None:
    assert find_unmet_requirements(replace(GOOD, clock_s=NOW_S + 15), WANTED, (NOW_S, NOW_S + 30)) == []


def test_a_worker_has_lower_requirements() -> None:
    small = replace(GOOD, memory_mb=500, ports={6443: "nginx"})
    assert judged(small, replace(WANTED, groups=frozenset({"workers"}))) == []
    assert len(judged(small)) == 2


def test_the_output_of_the_script_is_parsed() -> None:
    facts = parse_facts(
        [
            "release=debian 12",
            "architecture=x86_64",
            "uid=1000",
            "systemd=systemd",
            "memory_kb=2048000",
            "disk=/opt 4096000",
            "disk=/var/lib 4096000",
            "deployed=yes",
            "clock=1700000001.5",
            "swap=on",
            "no_module=vxlan",
            "no_controller=memory",
            *("no_package=runc", "crun=yes", "other_containerd=yes", "split_controllers=yes"),
            "read_only_sysctls=yes",
            "sysctl=/etc/sysctl.d/99-sysctl.conf net.ipv4.ip_forward 0",
            "address=127.0.0.1 lo",
            "address=192.0.2.11 eth0",
            "route=192.0.2.0/24 eth0",
            "name_server=192.0.2.1",
            'port=22 users:(("sshd",pid=7,fd=3))',
        ]
    )
    assert facts == MachineFacts(
        release="debian 12",
        architecture="x86_64",
        uid=1000,
        systemd="systemd",
        memory_mb=2000,
        disk_mb={"/opt": 4000, "/var/lib": 4000},
        deployed=True,
        clock_s=1700000001.5,
        swap=True,
        missing_modules=("vxlan",),
        missing_controllers=("memory",),
        missing_packages=("runc",),
        has_crun=True,
        has_other_containerd=True,
        has_split_controllers=True,
        sysctls_writable=False,
        sysctls=(("/etc/sysctl.d/99-sysctl.conf", "net.ipv4.ip_forward", "0"),),
        addresses=(("127.0.0.1", "lo"), ("192.0.2.11", "eth0")),
        routes=(("192.0.2.0/24", "eth0"),),
        name_servers=("192.0.2.1",),
        ports={22: "sshd"},
    )


def test_a_port_that_refuses_or_accepts_connections_is_not_blocked() -> None:
    """tests/search/provisioner/clusters/test_hardened_machines.py has a firewall that blocks one."""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        ports = [server.getsockname()[1], closed.getsockname()[1]]
        assert connect_locally().probe_ports(["127.0.0.1"], ports, 120) == [("127.0.0.1", ports[0], "open")]
