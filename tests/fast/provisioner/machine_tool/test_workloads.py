"""The machine tool groups the pods of a complete cluster by their workloads, and explains those that are not ready."""

import pytest

from k8sfromscratch.embedded.python_api.threaded import BlockingCluster
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.nodes import CONFIG_MAPS, DISRUPTED
from k8sfromscratch.provisioning.errors import StepFailed
from tests.support.folder_machine.machine import FolderMachine
from tests.support.programs.etcd_cluster import until
from tests.support.provisioner.machine_tool.nodes import PODS, WEB


def test_the_pods_of_all_replica_sets_belong_to_their_deployment(
    master: FolderMachine, shared_cluster: BlockingCluster
) -> None:
    key = "apps/v1 Deployment default/web"
    shared_cluster.apply(WEB)
    shared_cluster.wait_for("deployment/web", lambda web: web.get("status", {}).get("readyReplicas") == 2)
    shared_cluster.apply(WEB.replace("spec: {containers", "spec: {nodeSelector: {a: b}, containers"))
    until(lambda: any(pod.is_stuck for pod in master.remote.read_workloads([]).pods), "a pod is unschedulable")
    found = master.remote.read_workloads([]).by_key
    assert [name for name in found if name.endswith("web") or "ReplicaSet" in name] == [key]
    assert (found[key].wanted, len(found[key].ready_pods)) == (2, 2)
    assert any("didn't match Pod's node affinity" in pod.problem for pod in found[key].pods)


def test_a_budget_comes_with_the_labels_that_it_selects(
    master: FolderMachine, shared_cluster: BlockingCluster, api: Api
) -> None:
    path = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
    selector = {"matchLabels": {"app": "web"}}
    shared_cluster.apply(WEB)
    api.request("POST", path, {"metadata": {"name": "web"}, "spec": {"selector": selector, "minAvailable": 1}})
    try:
        until(lambda: ("default", selector, 1) in master.remote.read_workloads([]).budgets, "it allows an eviction")
    finally:
        api.request("DELETE", f"{path}/web")
    pods = master.remote.read_workloads([]).by_key["apps/v1 Deployment default/web"].pods
    assert {pod.labels["app"] for pod in pods} == {"web"}


def test_the_object_of_an_operator_is_a_workload_as_long_as_it_exists(master: FolderMachine, api: Api) -> None:
    key = "v1 ConfigMap default/database"
    path = "/api/v1/namespaces/default/configmaps"
    uid = api.request("POST", path, {"metadata": {"name": "database"}})["metadata"]["uid"]
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "database", "uid": uid, "controller": True}
    for name, policy in (("instance", "Always"), ("backup", "Never")):
        spec = {"restartPolicy": policy, "containers": [{"name": "main", "image": "postgres"}]}
        api.request("POST", PODS, {"metadata": {"name": name, "ownerReferences": [owner]}, "spec": spec})
    assert [pod.name for pod in master.remote.read_workloads([]).by_key[key].pods] == ["default/instance"]
    api.request("DELETE", f"{PODS}/instance?gracePeriodSeconds=0")
    assert master.remote.read_workloads([key]).by_key[key].pods == ()
    api.request("DELETE", f"{path}/database")
    assert key not in master.remote.read_workloads([key]).by_key


def test_a_damaged_record_has_a_remedy(master: FolderMachine, api: Api) -> None:
    api.request("POST", CONFIG_MAPS, {"metadata": {"name": DISRUPTED}, "data": {"workloads": "[]"}})
    try:
        with pytest.raises(StepFailed, match="delete it"):
            master.remote.read_workload_record()
    finally:
        master.remote.write_workload_record({})
