"""One cluster with default add-ons on two libvirt hosts: pools, a network of the user, new sizes, and a snapshot.

    this machine .254 ─ switch ─┬─ host a, by its socket     master-1 .30
                                └─ host b, by qemu+ssh       store-1 .40, with a disk for volumes and a raw one

`kfs` comes from the wheel. A cluster takes long without KVM, so the steps are one test.
"""

import json
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.provisioning.providers.machine_settings import HOST_LABEL
from k8sfromscratch.provisioning.shell import run
from tests.support.programs import libvirtd
from tests.support.programs.libvirt_hosts import BRIDGE, run_host
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.fixtures import clusters as clusters
from tests.support.provisioner.clusters.versions import use_wheel
from tests.support.vm.pools import APPLICATION, TIMEOUT_S

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]

SWITCH, NETWORK = "kfsp-lan", "10.86.0"
READ_BOOT = "cat /proc/sys/kernel/random/boot_id"


@pytest.fixture
def cluster(clusters: Clusters, needs: Callable[..., None]) -> Cluster:
    needs("libvirtd", "virsh", root=True)
    run(["ip", "link", "add", SWITCH, "up", "type", "bridge"])
    clusters.cleanup.callback(run, ["ip", "link", "delete", SWITCH])
    run(["ip", "address", "add", f"{NETWORK}.254/24", "dev", SWITCH])
    first, second = (clusters.cleanup.enter_context(run_host(name)) for name in "ab")
    for host in (first, second):
        host.plug_into(SWITCH)
    store = {
        "libvirt_uri": second.serve_ssh(f"{NETWORK}.3"),
        "addresses": [f"{NETWORK}.40"],
        "memory_mb": 1024,
        "labels": {"disk": "large"},
        "extra_disks": {"data": {"size_gb": 2, "use": "local-volumes"}, "spare": {"size_gb": 1}},
    }
    return clusters.lab(
        provider="libvirt",
        cpus=1,
        driver=libvirtd.driver(),  # `auto` trusts a remote host, but that is this one, whose KVM may not work
        libvirt_uri=first.uri,
        libvirt_bridge=BRIDGE,
        ip_families="ipv4,ipv6",
        machine_cidr=f"{NETWORK}.0/24",
        machine_network={"gateway": f"{NETWORK}.254", "name_servers": [f"{NETWORK}.254"]},
        pools={"master": {"addresses": [f"{NETWORK}.30"]}, "store": store},
    )


def wait_for_pods(cluster: Cluster) -> None:
    cluster.kubectl("wait", "--for=create", "pod/web-0", "--timeout=900s")
    cluster.kubectl("wait", "--for=condition=Ready", "pod/web-0", "pod/client", "--timeout=900s")


def fetch(cluster: Cluster) -> list[str]:
    """Returns the volume's file as a pod on the other host gets it, with each IP family."""
    wait_for_pods(cluster)
    ipv4, ipv6 = (each["ip"] for each in cluster.get("pod", "web-0")["status"]["podIPs"])
    return cluster.kubectl(
        "exec", "client", "--", "wget", "-qO-", f"http://{ipv4}/file", f"http://[{ipv6}]/file"
    ).split()


def read_sizes_gb(cluster: Cluster) -> list[int]:
    """Returns the memory and the two file systems of the worker."""
    command = "awk '/MemTotal/ {print $2}' /proc/meminfo; df --output=size / /var/lib/k8sfromscratch/volumes | tail -2"
    return [round(int(size_kb) / 2**20) for size_kb in cluster.ssh("store-1", command).split()]


def resize(cluster: Cluster) -> None:
    pools: dict[str, Any] = cluster.values["pools"]
    pools["store"] |= {"memory_mb": 2048, "disk_gb": 14}
    pools["store"]["extra_disks"]["data"]["size_gb"] = 4
    cluster.write(pools=pools)
    changes = json.loads(cluster.kfs("plan", "--json").stdout)["changes"]
    assert [(each["machine"], each["action"]) for each in changes] == [("store-1", "resize")]
    pod = cluster.get("pod", "web-0")["metadata"]["uid"]
    cluster.apply(timeout_s=TIMEOUT_S)
    assert read_sizes_gb(cluster) == [2, 14, 4]
    assert fetch(cluster) == ["first"] * 2
    assert cluster.get("pod", "web-0")["metadata"]["uid"] != pod, "the machine was drained"


def test_pools_on_two_hosts(
    cluster: Cluster, record_testsuite_property: Callable[[str, object], None], tmp_path: Path
) -> None:
    use_wheel(cluster, tmp_path / "venv", "provisioner,libvirt")
    began_s = time.monotonic()
    cluster.apply(timeout_s=TIMEOUT_S)
    record_testsuite_property("new_cluster_s", round(time.monotonic() - began_s))
    assert [node["metadata"]["labels"][HOST_LABEL] for node in cluster.get("nodes")["items"]] == ["a", f"{NETWORK}.3"]
    assert read_sizes_gb(cluster) == [1, 10, 2]
    assert cluster.ssh("store-1", "wipefs --no-act /dev/disk/by-id/virtio-spare") == ""
    cluster.kubectl("apply", "--filename=-", stdin=APPLICATION)
    wait_for_pods(cluster)
    cluster.kubectl("exec", "web-0", "--", "sh", "-c", "echo first >/data/file")
    assert fetch(cluster) == ["first"] * 2

    resize(cluster)

    boot = cluster.ssh("store-1", READ_BOOT)
    cluster.kfs("snapshot", "save", "first", "--yes", timeout_s=TIMEOUT_S)
    cluster.ssh("store-1", "rm /var/lib/k8sfromscratch/volumes/*/file && sync")
    cluster.kubectl("create", "configmap", "later")
    restored = cluster.kfs("snapshot", "restore", "first", "--yes", "--json", timeout_s=TIMEOUT_S)
    record_testsuite_property("restore_s", json.loads(restored.stdout)["took_s"])
    assert fetch(cluster) == ["first"] * 2
    assert cluster.ssh("store-1", READ_BOOT) == boot, "the machine has continued with its memory"
    assert "later" not in cluster.kubectl("get", "configmaps")
    cluster.kfs("check", timeout_s=TIMEOUT_S)
