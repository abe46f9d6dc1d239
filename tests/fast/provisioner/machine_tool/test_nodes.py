"""The machine tool drains, locks out and deletes the nodes of a complete cluster with simulated nodes."""

import time
from types import SimpleNamespace

import pytest

from k8sfromscratch.core.volumes.provisioning import build_node_affinity
from k8sfromscratch.machine_tool import nodes
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.nodes import Drain, is_ready
from k8sfromscratch.provisioning.errors import StepFailed
from tests.support.programs.etcd_cluster import until
from tests.support.provisioner.machine_tool.nodes import PODS, WEB, Running, running

__all__ = ["running"]


BUDGET = """
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {minAvailable: 2, selector: {matchLabels: {app: web}}}
"""


def test_the_pods_of_a_controller_leave_one_at_a_time(running: Running) -> None:
    running.start_web()
    nodes._cordon(running.api, running.first)
    remaining = [line for line in Drain(running.api, [running.first]).advance() if line.startswith("default/")]
    assert sum("waits for the replacement" in line for line in remaining) == 1
    running.remote.drain([running.first], 120)
    until(
        lambda: (
            [pod["spec"]["nodeName"] for pod in running.api.list_items(PODS) if is_ready(pod)] == [running.second] * 2
        ),
        "both pods are ready on the second node",
    )
    assert running.is_cordoned(running.first)
    assert [node.name for node in running.describe().nodes if node.is_drained] == [running.first]


def test_a_drain_evicts_only_the_named_pods_and_none_of_a_daemon_set(running: Running) -> None:
    def list_names() -> set[str]:
        return {pod["metadata"]["name"].partition("-")[0] for pod in running.api.list_items(PODS)}

    running.cluster.apply(WEB.replace("Deployment", "DaemonSet").replace("replicas: 2", ""))
    for name in ("named", "other"):
        running.start_pod(name)
    running.cluster.wait_for("daemonset/web", lambda web: web.get("status", {}).get("numberReady") == 2)
    agents = {pod["metadata"]["uid"] for pod in running.api.list_items(f"{PODS}?labelSelector=app")}
    running.remote.drain([running.first], 120, ["default/named"])
    assert list_names() == {"other", "web"}
    running.remote.drain([running.first], 120)
    assert {pod["metadata"]["uid"] for pod in running.api.list_items(PODS)} == agents


def test_a_disruption_budget_stops_the_drain_and_a_users_cordon_remains(running: Running) -> None:
    running.start_web()
    running.cluster.apply(BUDGET)
    running.api.request("PATCH", f"/api/v1/nodes/{running.second}", {"spec": {"unschedulable": True}})
    with pytest.raises(StepFailed, match=r"default/web-.*disruption budget"):
        running.remote.drain([running.first, running.second], 0)
    assert sum(map(is_ready, running.api.list_items(PODS))) == 2
    assert (running.is_cordoned(running.first), running.is_cordoned(running.second)) == (False, True)


def test_pods_that_nothing_would_replace_are_listed(running: Running) -> None:
    running.start_web()
    running.start_pod("alone")
    assert running.remote.list_unmanaged_pods(running.first) == ["default/alone"]
    assert running.remote.list_unmanaged_pods(running.second) == []


def test_the_pods_of_a_deleted_node_do_not_wait_for_the_collector(running: Running) -> None:
    metadata = {"name": "lost", "labels": {"k8sfromscratch.io/simulated": "false"}}
    running.api.request("POST", "/api/v1/nodes", {"metadata": metadata})
    spec = {"nodeName": "lost", "containers": [{"name": "main", "image": "nginx"}]}
    running.api.request("POST", PODS, {"metadata": {"name": "orphan"}, "spec": spec})
    running.start_pod("other")
    running.remote.delete_node("lost")
    assert [pod["metadata"]["name"] for pod in running.api.list_items(PODS)] == ["other"]


def is_accepted(api: Api) -> bool:
    try:
        api.request("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", {"kind": "SelfSubjectReview"})
    except ApiFailure as error:
        assert error.code == 401
        return False
    return True


def test_a_revoked_node_is_locked_out_and_its_name_can_be_used_again(running: Running) -> None:
    def sign_in(name: str, later_s: float = 0) -> tuple[Api, str]:
        return running.sign_in(f"system:node:{name}", "system:nodes", later_s)

    (old, _), (successor, fingerprint), (other, _) = sign_in("gone"), sign_in("gone"), sign_in("other")
    assert is_accepted(old)
    running.remote.revoke_node("gone", time.time())
    assert (is_accepted(old), is_accepted(successor), is_accepted(other)) == (False, False, True)
    assert is_accepted(sign_in("gone", later_s=1)[0])
    running.remote.admit_node("gone", fingerprint)
    assert (is_accepted(old), is_accepted(successor)) == (False, True)
    assert list(running.describe().revoked) == ["gone"]

    assert running.remote.revoke_node("gone", 2**32).startswith("2106-"), "the control host's clock may be ahead"
    assert running.remote.revoke_node("gone", 0) > "2026", "it may also be behind"

    nodes._write_revocation(running.api, "other", "yesterday")
    assert not is_accepted(other)


def list_masters(running: Running) -> list[str]:
    return [node.name for node in running.describe().nodes if node.is_master]


def test_a_master_becomes_a_worker_and_keeps_other_taints(running: Running) -> None:
    mine = {"key": "mine", "effect": "NoSchedule"}
    path = f"/api/v1/nodes/{running.first}"
    taints = [mine, {"key": nodes.MASTER, "effect": "NoSchedule"}]
    running.api.request("PATCH", path, {"metadata": {"labels": {nodes.MASTER: ""}}, "spec": {"taints": taints}})
    assert list_masters(running) == [running.first]
    running.remote.demote_node(running.first)
    assert list_masters(running) == []
    found = running.api.request("GET", path)["spec"]["taints"]
    assert mine in found and taints[1] not in found


def test_volumes_are_listed_with_their_nodes_and_claims(running: Running) -> None:
    running.api.request("PATCH", "/api/v1/nodes/node-2", {"metadata": {"labels": {"driver/node": "b"}}})
    size = {"storage": "1Mi"}
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    for name, key, value in (("local", "kubernetes.io/hostname", "gone"), ("csi", "driver/node", "b")):
        terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]
        spec = {
            "capacity": size,
            "local": {"path": "/data"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
        }
        running.api.request("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": spec | common})
    claim = {"metadata": {"name": "data"}, "spec": {"volumeName": "csi", "resources": {"requests": size}} | common}
    running.api.request("POST", "/api/v1/namespaces/default/persistentvolumeclaims", claim)
    running.cluster.wait_for("persistentvolume/csi", lambda volume: volume["status"].get("phase") == "Bound")
    assert running.describe().volumes == {"node-2": ("csi of the claim default/data",), "gone": ("local",)}


@pytest.mark.parametrize(("policy", "listed"), [("Retain", {"node-1": ["db"]}), ("Delete", {})])
def test_a_released_volume_counts_unless_its_files_are_deleted(policy: str, listed: dict[str, list[str]]) -> None:
    affinity = build_node_affinity({"metadata": {"name": "node-1"}})
    spec = {"persistentVolumeReclaimPolicy": policy, "nodeAffinity": affinity}
    volume = {"metadata": {"name": "db"}, "spec": spec, "status": {"phase": "Released"}}
    assert nodes.list_bound_volumes([volume], []) == listed


@pytest.mark.parametrize(("is_node_ready", "annotation"), [(False, "any"), (True, "kubernetes.io/config.mirror")])
def test_a_drain_evicts_no_pod_that_no_kubelet_would_end(is_node_ready: bool, annotation: str) -> None:
    node = {"metadata": {}, "status": {"conditions": [{"type": "Ready", "status": str(is_node_ready)}]}}
    pod = {"metadata": {"namespace": "default", "name": "db", "uid": "1", "annotations": {annotation: ""}}}
    api = SimpleNamespace(request=lambda *_: node, list_items=lambda _: [pod])
    assert Drain(api, ["node-1"]).advance() == []
