"""Masters run ordinary pods in a cluster without workers, or with the setting `masters_run_pods`."""

from pathlib import Path

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.machine_tool.api import Api, read_manifests
from k8sfromscratch.machine_tool.objects import MASTER_ROLE, converge
from k8sfromscratch.roles.addons import render_addons
from k8sfromscratch.roles.node import node
from tests.support.deploys.run import build_hosts, cluster_data, describe_machines, run_role

ON_MASTER = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["master-1"]}]}
VOLUME = {
    "apiVersion": "v1",
    "kind": "PersistentVolume",
    "metadata": {"name": "db"},
    "spec": {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Mi"},
        "local": {"path": "/db"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [ON_MASTER]}},
    },
}


@pytest.mark.parametrize(
    ("workers", "setting", "is_tainted"), [(0, None, False), (1, None, True), (1, True, False), (0, False, True)]
)
def test_a_master_registers_with_its_taint(
    tmp_path: Path, workers: int, setting: bool | None, is_tainted: bool
) -> None:
    master, *others = build_hosts(cluster_data(tmp_path) | {"masters_run_pods": setting}, workers=workers)
    run_role(node, master, others, limit=["master-1"])
    assert (MASTER_ROLE in master.files["/etc/systemd/system/kubelet.service"]) == is_tainted


def test_the_taint_follows_the_workers_and_the_setting_but_strands_no_volume(tmp_path: Path) -> None:
    def is_tainted_with(workers: int, setting: bool | None = None) -> bool:
        hosts = build_hosts(cluster_data(tmp_path) | {"masters_run_pods": setting}, workers=workers)
        manifests = read_manifests(render_addons(next(describe_machines(hosts)))["masters"])
        nodes = [manifest for manifest in manifests if manifest["kind"] == "Node"]
        list(converge(api, nodes, is_dry=False))
        assert list(converge(api, nodes, is_dry=True)) == []
        taints = api.request("GET", "/api/v1/nodes/master-1")["spec"].get("taints", [])
        return any(taint["key"] == MASTER_ROLE for taint in taints)

    with Cluster(nodes=0) as cluster:
        api = Api(Path(cluster.kubeconfig))
        assert [is_tainted_with(workers) for workers in (0, 1, 0)] == [False, True, False]
        api.request("POST", "/api/v1/persistentvolumes", VOLUME)
        assert [is_tainted_with(1, setting) for setting in (None, False, None, True)] == [False, True, True, False]
        api.request("DELETE", "/api/v1/persistentvolumes/db")
        cluster.wait_for("pv/db", "deleted")
        assert is_tainted_with(1)
