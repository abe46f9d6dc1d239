"""Problems that the preflight finds in a machine's facts, and the scripts that read these facts."""

import re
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
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections import installation
from k8sfromscratch.provisioning.connections.machine_facts import MachineFacts, parse_facts
from k8sfromscratch.provisioning.connections.shell import build_script
from k8sfromscratch.provisioning.preflight.checks import _check_machine
from k8sfromscratch.provisioning.preflight.requirements import find_unmet_requirements, list_warnings
from k8sfromscratch.provisioning.system import SYSCTLS
from tests.support.checks.error_codes import naming
from tests.support.deploys.local_shell import connect_locally
from tests.support.deploys.units import render_unit
from tests.support.provisioner.preflight.requirements import GOOD, NOW_S, WANTED, judged

DOCKER = {"dockerd": "/usr/bin/dockerd", "containerd": "/usr/bin/containerd"}


@pytest.mark.parametrize("release", ["debian 13", "ubuntu 26.04", "rocky 9.4", ""])
def test_any_release_is_accepted_and_an_untested_one_is_named_once(release: str) -> None:
    facts = replace(GOOD, release=release, systemd_version=246, kernel_version=(5, 14), page_kib=64)
    assert judged(facts) == []
    assert len([*list_warnings(facts, WANTED)]) == (release != "debian 13")
    assert [*list_warnings(replace(facts, own_units={"kubelet.service"}), WANTED)] == []


def test_a_node_may_have_files_that_would_be_leftovers_on_a_new_machine() -> None:
    facts = replace(GOOD, network_configurations=("/etc/cni/net.d/00-multus.conf",))
    assert judged(facts) and not judged(facts, replace(WANTED, has_flannel=False))
    assert not judged(replace(facts, own_units={"kubelet.service"}))
    assert not judged(replace(GOOD, network_configurations=("/etc/cni/net.d/87-podman.conflist",)))


@pytest.mark.parametrize(
    ("facts", "wanted", "code"),
    [
        ({}, {"runtime": "docker"}, Code.PROGRAM_MISSING),
        ({}, {"containerd_program": "machine"}, Code.PROGRAM_MISSING),
        (DOCKER | {"is_docker_configured": True}, {"runtime": "docker"}, Code.PROGRAM_MISSING),
        (
            DOCKER | {"active_units": {"docker.service"}},
            {"runtime": "docker", "has_registries": True},
            Code.INVALID_SETTING,
        ),
        (DOCKER | {"runs_own_containerd": True, "containerd_major": 2}, {}, Code.DOWNGRADE),
    ],
)
def test_a_runtime_that_cannot_work_is_refused(facts: Any, wanted: Any, code: Code) -> None:
    (problem,) = judged(replace(GOOD, **facts), replace(WANTED, **wanted))
    assert re.match(naming(code), problem)


def test_a_compact_master_needs_only_the_memory_of_a_worker() -> None:
    assert judged(replace(GOOD, memory_mb=470), replace(WANTED, is_compact=True)) == []
    assert judged(replace(GOOD, memory_mb=400), replace(WANTED, is_compact=True))


def test_the_users_network_plugin_may_route_the_pods_range_but_no_chain_may_drop_it() -> None:
    facts = replace(GOOD, deployed=True, routes=(("10.244.1.0/24", "tunl0"),), dropping_chains=("inet filter forward",))
    settings = Mock(cni="none", pod_ranges=WANTED.ranges["pod_cidr"], service_ranges=WANTED.ranges["service_cidr"])
    machine = Mock(facts=facts, survey=None, settings=settings, address=WANTED.addresses[0], ips=(), sysctls=SYSCTLS)
    machine.read_user_flags.return_value = {}
    machine.deployment.machines = []
    machine.deployment.clock.now().timestamp.return_value = NOW_S
    (problem,) = _check_machine(machine)
    assert "add the rules `ip saddr 10.244.0.0/16 accept`" in problem


def test_allowed_swap_and_a_sysctl_with_the_required_value_are_no_problem() -> None:
    facts = replace(GOOD, swap=True, sysctls=(("/etc/sysctl.d/99-mine.conf", "net.ipv4.ip_forward", "1"),))
    assert judged(facts, replace(WANTED, allows_swap=True)) == []


@pytest.mark.parametrize(
    ("change", "code", "facts"),
    [
        ({"uid": 1000}, Code.NOT_ROOT, ["1000", "`sudo: true`"]),
        ({"systemd_version": 239}, Code.UNSUPPORTED_SYSTEM, ["239", "246"]),
        ({"kernel_version": (4, 18)}, Code.UNSUPPORTED_SYSTEM, ["4.18", "5.13"]),
        ({"page_kib": 256}, Code.UNSUPPORTED_SYSTEM, ["256 KiB"]),
        ({"is_selinux_enforcing": True}, Code.UNSUPPORTED_SYSTEM, ["`setenforce 0`", "/etc/selinux/config"]),
        ({"network_configurations": ("/etc/cni/net.d/10-calico.conflist",)}, Code.EARLIER_CLUSTER, ["10-calico"]),
        (
            {"static_pods": ("/etc/kubernetes/manifests/etcd.yaml",)},
            Code.EARLIER_CLUSTER,
            ["etcd.yaml", "kubeadm reset"],
        ),
        ({"architecture": "riscv64"}, Code.UNSUPPORTED_SYSTEM, ["riscv64", "x86_64 or aarch64"]),
        ({"disabled_modules": ("overlay",)}, Code.KERNEL_FEATURE_MISSING, ["overlay", "/etc/modprobe.d"]),
        ({"has_default_route": False}, Code.ROUTE_MISSING, ["`ip route add"]),
        ({"dropping_chains": ("inet filter forward",)}, Code.FIREWALL_BLOCKS, ["saddr 10.244.0.0/16 accept", "daddr"]),
        ({"has_legacy_drop": True}, Code.FIREWALL_BLOCKS, ["--set iptables /usr/sbin/iptables-legacy"]),
        ({"name_servers": ("127.0.0.1",), "deployed": False}, Code.NAME_SERVER_LOCAL, ["127.0.0.1", "--resolv-conf"]),
        ({"sysctls": (("/etc/a.conf", "net.ipv4.conf.all.forwarding", "0"),)}, Code.SYSCTL_CONFLICT, ["/etc/a.conf"]),
        ({"sysctls": (("/etc/a.conf", "net/ipv4/ip_forward", "0"),)}, Code.SYSCTL_CONFLICT, ["ip_forward = 0", " 1 "]),
        ({"systemd": "init"}, Code.UNSUPPORTED_SYSTEM, ["init", "systemd"]),
        ({"missing_programs": ("gzip", "tar")}, Code.PROGRAM_MISSING, ["gzip, tar"]),
        ({"memory_mb": 800}, Code.MEMORY_LOW, ["800 MB", "900 MB", "`control_plane: compact`"]),
        ({"disk_mb": {"/opt": 100, "/var/lib": 9000}, "deployed": False}, Code.DISK_LOW, ["/opt", "100 MB", "1500 MB"]),
        ({"disk_mb": {"/opt": 100, "/var/lib": 9000}, "deployed": True}, Code.DISK_LOW, ["/opt", "100 MB", "300 MB"]),
        ({"clock_s": NOW_S - 3600}, Code.CLOCK_SKEW, ["-3600 s", "NTP"]),
        ({"clock_s": NOW_S + 9}, Code.CLOCK_SKEW, ["+7 s"]),
        ({"swap": True}, Code.SWAP_ON, ["`swapoff --all`"]),
        ({"missing_modules": ("vxlan", "br_netfilter")}, Code.KERNEL_FEATURE_MISSING, ["vxlan, br_netfilter"]),
        ({"missing_controllers": ("memory",)}, Code.KERNEL_FEATURE_MISSING, ["memory", "cgroup_enable="]),
        ({"sysctls_writable": False}, Code.KERNEL_FEATURE_MISSING, ["/proc/sys"]),
        ({"addresses": (("192.0.2.12", "eth0"),)}, Code.ADDRESS_MISSING, ["192.0.2.11", "192.0.2.12"]),
        ({"ports": {6443: "nginx"}}, Code.PORT_IN_USE, ["6443", "apiserver", "nginx"]),
        ({"ports": {10250: "kubelet"}}, Code.PORT_IN_USE, ["10250", "kubelet"]),
        ({"routes": (("10.244.0.0/20", "eth1"),)}, Code.RANGE_OVERLAP, ["pod_cidr", "10.244.0.0/20", "eth1"]),
        ({"routes": (("10.0.0.0/8", "tun0"),)}, Code.RANGE_OVERLAP, ["service_cidr", "10.0.0.0/8", "tun0"]),
        ({"addresses": (("10.96.3.4", "wg0"),)}, Code.RANGE_OVERLAP, ["service_cidr", "10.96.3.4", "wg0"]),
        ({"name_servers": ("10.96.0.53",)}, Code.RANGE_OVERLAP, ["service_cidr", "10.96.0.53"]),
    ],
)
def test_each_problem_has_a_code_and_its_facts(change: dict[str, Any], code: Code, facts: list[str]) -> None:
    found = judged(replace(GOOD, **change))
    assert any(re.match(naming(code, *facts), problem) for problem in found), found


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
        "kube_proxy": "true",
    }


def test_a_port_is_ours_if_any_of_its_processes_is() -> None:
    """The shell stands for our service, because its command line contains the directory of our programs."""
    listing = """ss() {
        echo 'LISTEN 0 9 *:10249 *:* users:(("kube-proxy",pid=0,fd=7),("kube-proxy",pid='$$',fd=7))'
        echo 'LISTEN 0 9 *:80 *:* users:(("nginx",pid=0,fd=7))'
    }
    """
    script = listing + build_script("machine_facts", MODULES="")
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, timeout=60, check=True)
    assert parse_facts(done.stdout.splitlines()).ports == {80: "nginx"}


def test_a_name_server_that_is_no_address_is_ignored() -> None:
    assert judged(replace(GOOD, name_servers=("dns.example.org", "fe80::1%eth0", "192.0.2.1"))) == []


def test_a_route_that_overlaps_a_range_is_reported_once() -> None:
    taken = replace(GOOD, addresses=(*GOOD.addresses, ("10.244.9.9", "eth1")), routes=(("10.244.0.0/16", "eth1"),))
    (problem,) = judged(taken)
    assert re.match(naming(Code.RANGE_OVERLAP, "10.244.0.0/16", "eth1", "choose another range"), problem)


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
    assert re.match(naming(Code.RANGE_OVERLAP, remedy), problem)


def test_a_dual_stack_machine_needs_an_address_and_a_route_of_each_family() -> None:
    ranges = {"pod_cidr": [ip_network("10.244.0.0/16"), ip_network("fd00:10:244::/56")]}
    wanted = replace(WANTED, addresses=("192.0.2.11", "2001:db8::11"), ranges=ranges)
    both = replace(GOOD, addresses=(*GOOD.addresses, ("2001:db8::11", "eth0")), has_ipv6_default=True)
    assert judged(both, wanted) == []
    (problem,) = judged(replace(both, routes=(("fd00::/16", "wg0"),)), wanted)
    assert re.match(naming(Code.RANGE_OVERLAP, "fd00:10:244::/56", "fd00::/16", "wg0"), problem)
    missing = "\n".join(judged(GOOD, wanted))
    assert re.match(naming(Code.ADDRESS_MISSING, "2001:db8::11", Code.ROUTE_MISSING, "IPv6"), missing)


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
            "split_controllers=yes",
            "systemd_version=systemd 257 (257.9-1~deb13u1)",
            "kernel=6.12.48+deb13-cloud-amd64",
            "page_size=KernelPageSize:        4 kB",
            "containerd_version=v2.1.4",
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
        systemd_version=257,
        kernel_version=(6, 12),
        page_kib=4,
        containerd_major=2,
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
