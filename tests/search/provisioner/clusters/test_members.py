"""Masters join, are replaced and leave, and machines change their names and addresses. Each test is one cluster's life,
because a deployment takes many seconds. The tests on fake machines kill the steps, and combine them.
"""

import json
from ipaddress import IPv4Address
from typing import Any

from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.members import is_accepted, list_nodes, read_members

NEEDS_CONFIRMATION = 3


def recommends_rotation(result: dict[str, Any]) -> bool:
    return any("kfs cluster rotate" in notice for notice in result["notices"])


def create(cluster: Cluster) -> None:
    cluster.apply()
    cluster.kubectl("create", "secret", "generic", "kept", "--from-literal=a=b")


def read_credentials(cluster: Cluster) -> str:
    credentials = cluster.ssh("worker-1", "cat /etc/kubernetes/kubelet.kubeconfig")
    assert is_accepted(cluster, credentials)
    return credentials


def test_a_lab_grows_and_shrinks(clusters: Clusters) -> None:
    cluster = clusters.lab(workers=1)
    create(cluster)
    invocation = "systemctl show --value --property=InvocationID etcd"
    first_start = cluster.ssh("master-1", invocation)
    for change in (grow, replace_a_master, keep_without_confirmation, shrink):
        change(cluster)
    assert cluster.get("secret", "kept")["data"] == {"a": "Yg=="}
    assert cluster.ssh("master-1", invocation) == first_start, "no change of the masters has restarted this member"


def grow(cluster: Cluster) -> None:
    cluster.write(masters=3)
    planned = cluster.kfs("plan", status=None).stdout
    assert planned.count("as a learner") == 2 and planned.count("it votes from now on") == 2, planned
    cluster.apply()
    members = read_members(cluster, "master-1")
    assert list_nodes(cluster) == {"master-1": True, "master-2": True, "master-3": True, "worker-1": False}
    assert len(members) == 3 and cluster.ssh("worker-1", "systemctl is-active apiserver-balancer") == "active\n"


def replace_a_master(cluster: Cluster) -> None:
    before = read_members(cluster, "master-1")
    cluster.lose_machines("master-2")
    cluster.apply()
    after = read_members(cluster, "master-2")
    assert [name for name in sorted(before) if before[name].id != after[name].id] == ["master-2"]


def keep_without_confirmation(cluster: Cluster) -> None:
    cluster.write(masters=1)
    pending = cluster.apply(status=NEEDS_CONFIRMATION)["pending_removals"]
    assert sorted(pending) == ["machine master-2", "machine master-3"] and len(read_members(cluster, "master-1")) == 3
    assert cluster.ssh("worker-1", "systemctl is-active apiserver-balancer; true") == "inactive\n"


def shrink(cluster: Cluster) -> None:
    credentials = read_credentials(cluster)
    cluster.write(masters=1, workers=0)
    assert recommends_rotation(cluster.apply("--prune"))
    assert list(read_members(cluster, "master-1")) == ["master-1"] and list_nodes(cluster) == {"master-1": True}
    assert list(json.loads((cluster.directory / "record.json").read_text())["machines"]) == ["master-1"]
    assert not is_accepted(cluster, credentials)

    cluster.write(workers=1)
    cluster.apply()
    assert list_nodes(cluster) == {"master-1": True, "worker-1": False} and not is_accepted(cluster, credentials)


def test_own_machines_change_names_addresses_and_roles(clusters: Clusters) -> None:
    cluster = clusters.own(clusters.boot(workers=1))
    create(cluster)
    for change in (rename_and_move, swap_roles, remove_a_worker):
        change(cluster)
    assert cluster.get("secret", "kept")["data"] == {"a": "Yg=="}


def move(cluster: Cluster, machine: str, name: str) -> dict[str, Any]:
    """Adds an address to the machine, and returns its new entry. SSH continues to use the first address."""
    old = cluster.machines.addresses[machine]
    address = str(IPv4Address(old) + 20)
    cluster.ssh(machine, f"ip address replace {address}/24 dev host0")
    return {"name": name, "address": address, "ssh": {"host": old}}


def rename_and_move(cluster: Cluster) -> None:
    credentials = read_credentials(cluster)
    first, second = move(cluster, "master-1", "master-1"), move(cluster, "worker-1", "second")
    cluster.write(masters=[first], workers=[second])
    cluster.apply("--prune")
    assert read_members(cluster, "master-1")["master-1"].address == first["address"]
    assert list_nodes(cluster) == {"master-1": True, "second": False} and not is_accepted(cluster, credentials)
    assert {"type": "InternalIP", "address": first["address"]} in cluster.get("node", "master-1")["status"]["addresses"]


def swap_roles(cluster: Cluster) -> None:
    (first,), (second,) = cluster.values["masters"], cluster.values["workers"]
    cluster.write(masters=[second], workers=[first])
    assert recommends_rotation(cluster.apply("--prune"))
    assert list(read_members(cluster, "worker-1")) == ["second"]
    assert list_nodes(cluster) == {"master-1": False, "second": True}
    assert second["address"] in cluster.kubeconfig.read_text()
    keys = cluster.ssh(
        "master-1", "find /etc/kubernetes /var/lib/etcd -type f | xargs grep -l 'key-data\\|PRIVATE\\|secret:'"
    )
    assert sorted(keys.split()) == [
        f"/etc/kubernetes/{name}" for name in ("kube-proxy.kubeconfig", "kubelet.kubeconfig", "pki/kubelet.key")
    ]


def remove_a_worker(cluster: Cluster) -> None:
    cluster.write(workers=[])
    cluster.apply("--prune", "--limit=second")
    assert "master-1" in list_nodes(cluster)
    cluster.apply("--prune")
    assert list_nodes(cluster) == {"second": True}
    assert (
        cluster.ssh("master-1", "ls -d /etc/kubernetes /opt/k8sfromscratch /etc/systemd/system/kubelet.service; true")
        == ""
    )
