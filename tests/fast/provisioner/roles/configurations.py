"""Clusters that together use every setting that changes a file on a machine."""

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.provisioning import system
from tests.support.deploys.run import build_hosts, cluster_data
from tests.support.deploys.simulated_host import SimulatedHost

RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
Deploy = Callable[[str], tuple[Path, list[SimulatedHost]]]
"""Returns the control host's folder and the hosts of a configuration after its deployment."""
FILES = {
    "scheduler.yaml": "{apiVersion: kubescheduler.config.k8s.io/v1, kind: KubeSchedulerConfiguration}\n",
    "authentication.yaml": "{apiVersion: apiserver.config.k8s.io/v1, kind: AuthenticationConfiguration}\n",
    "registries/docker.io/hosts.toml": '[host."https://mirror.example.org"]\ncapabilities = ["pull", "resolve"]\n',
    "program": "a program\n",
}


def _three_masters(folder: Path) -> list[SimulatedHost]:
    data = cluster_data(
        folder,
        api_virtual_address="192.0.2.10",
        api_names=["api.example.org", "198.51.100.1"],
        monitoring=True,
        monitoring_disk_gb=8,
        log_endpoint="http://user:password@192.0.2.1:3100/loki/api/v1/push",
        registry=True,
        backups={"recipients": [RECIPIENT], "schedule": "hourly", "keep": 3},
        balancer_flags="--check-interval=5s",
        log_collector_flags="--journal=false",
    )
    return build_hosts(data, masters=3)


def _docker(folder: Path) -> list[SimulatedHost]:
    data = cluster_data(
        folder,
        runtime="docker",
        cgroup_driver="systemd",
        http_proxy="http://proxy.example.org:3128",
        https_proxy="http://proxy.example.org:3129",
        no_proxy=[".example.org"],
        registries=str(folder / "registries"),
        cri_dockerd_flags="--cni-cache-dir=/var/cache/cni",
        direct_routing=True,
        api_address="api.example.org",
    )
    programs = {"containerd": "/usr/bin/containerd", "dockerd": "/usr/sbin/dockerd"}
    return [replace(host, facts=programs) for host in build_hosts(data | {"shares_disk": True, "is_lab": True})]


def _dual_stack(folder: Path) -> list[SimulatedHost]:
    data = cluster_data(
        folder,
        ip_families="ipv4,ipv6",
        pod_cidr="10.200.0.0/16",
        service_cidr="10.100.0.0/16",
        backend="wireguard",
        control_plane="single",
        cluster_domain="k8s.lan",
        node_port_range="31000-31999",
        load_balancer_addresses="192.0.2.200-192.0.2.210",
        shutdown_grace_s=30,
        metrics_address="0.0.0.0",
        certificate_lifetime_hours=6,
        history_minutes=30,
        flannel_flags="--iptables-resync=20",
    ) | {"timeout_factor": 10, "node_monitor_grace_period_s": 200}
    return [
        replace(host, data=data | {"node_ips": [host.address, f"2001:db8::{number}"]})
        for number, host in enumerate(build_hosts(data), 1)
    ]


def _external_etcd(folder: Path) -> list[SimulatedHost]:
    key = pki.make_key()
    certificate = pki.issue(pki.Spec("etcd"), key, None, datetime.now(UTC))
    (folder / "etcd.crt").write_bytes(pki.certificate_pem(certificate))
    (folder / "etcd.key").write_bytes(pki.key_pem(key))
    files = {"ca_file": "etcd.crt", "cert_file": "etcd.crt", "key_file": "etcd.key"}
    data = cluster_data(
        folder,
        external_etcd={
            "endpoints": ["https://192.0.2.50:2379"],
            **{flag: str(folder / name) for flag, name in files.items()},
        },
        cni="none",
        kubeadm_join=True,
        swap="refuse",
        authentication_config=str(folder / "authentication.yaml"),
        scheduler_config=str(folder / "scheduler.yaml"),
        addons={"metrics": False, "load_balancer": False},
        node_labels={"zone": "a"},
        node_taints=["slow:PreferNoSchedule"],
        nodes={
            "worker-1": {"labels": {"disk": "ssd"}, "taints": ["gpu=a:NoSchedule"], "kubelet_flags": "--max-pods=9"}
        },
        apiserver_flags="--event-ttl=2h",
        kubelet_flags="--max-pods=50",
        controller_manager_flags="--leader-elect-retry-period=3s",
        scheduler_flags="--leader-elect-retry-period=4s",
        kube_proxy_flags="--masquerade-all",
    )
    return build_hosts(data)


def _upstream_programs(folder: Path) -> list[SimulatedHost]:
    names = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy")
    programs: dict[str, Any] = dict.fromkeys(names, str(folder / "program"))
    return build_hosts(cluster_data(folder, programs=programs, etcd_flags="--quota-backend-bytes=4000000000"))


def _foreign(folder: Path) -> list[SimulatedHost]:
    facts = {
        "containerd": "/usr/bin/containerd",
        "active_units": frozenset({"containerd.service", *system.RELOADS}),
        "has_ca_directory": False,
        "ca_file": "/etc/pki/tls/certs/ca-bundle.crt",
    }
    return [replace(host, facts=facts) for host in build_hosts(cluster_data(folder, containerd_program="machine"))]


CONFIGURATIONS: dict[str, Callable[[Path], list[SimulatedHost]]] = {
    "default": lambda folder: build_hosts(cluster_data(folder)),
    "three_masters": _three_masters,
    "docker": _docker,
    "dual_stack": _dual_stack,
    "external_etcd": _external_etcd,
    "upstream_programs": _upstream_programs,
    "foreign": _foreign,
}


def configure(name: str, folder: Path) -> list[SimulatedHost]:
    """Writes the user's files, and returns empty hosts."""
    for path, text in FILES.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text)
    (folder / "program").chmod(0o755)
    return CONFIGURATIONS[name](folder)
