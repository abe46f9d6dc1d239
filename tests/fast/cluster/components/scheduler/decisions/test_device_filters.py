"""Scheduling pods with ResourceClaims: the node must have the devices, and two pods never get the same one."""

from typing import Any

import pytest

from k8sfromscratch.components.scheduler.decisions.algorithm import Placed, Unschedulable, schedule
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.device_filters import (
    find_idle_claim,
    is_waiting_for_controller,
    reserve_devices,
)
from k8sfromscratch.core.scheduling.pod import PodInfo, read_pod

DRIVER = "gpu.example.com"


@pytest.fixture
def cluster() -> ClusterState:
    """Nodes a, b and c. The nodes b and c have one device each."""
    made = ClusterState()
    for name in ("a", "b", "c"):
        made.set_node({"metadata": {"name": name}, "status": {"allocatable": {"cpu": "4", "pods": "10"}}})
    made.devices.put_class("gpu", {"metadata": {"name": "gpu"}, "spec": {}})
    for name in ("b", "c"):
        add_slice(made, name, {"name": "gpu-0"})
    return made


def add_slice(cluster: ClusterState, node: str, *devices: dict[str, Any]) -> None:
    pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
    spec = {"driver": DRIVER, "nodeName": node, "pool": pool, "devices": list(devices)}
    cluster.devices.put_slice(f"slice-{node}", {"metadata": {"name": f"slice-{node}"}, "spec": spec})


def add_claim(cluster: ClusterState, name: str, request: dict[str, Any] | None = None, **status: Any) -> dict[str, Any]:
    metadata = {"name": name, "namespace": "default", "uid": name, "resourceVersion": "1"}
    requests = [{"name": "r", **(request or {"exactly": {"deviceClassName": "gpu"}})}]
    claim = {"metadata": metadata, "spec": {"devices": {"requests": requests}}, "status": status}
    cluster.devices.put_claim(f"default/{name}", claim)
    return claim


def build_pod(name: str, *claims: str, **spec: Any) -> PodInfo:
    entries = [{"name": claim, "resourceClaimName": claim} for claim in claims]
    metadata = {"name": name, "namespace": "default", "uid": name}
    return read_pod({"metadata": metadata, "spec": {"containers": [], "resourceClaims": entries, **spec}})


def place(cluster: ClusterState, pod: PodInfo) -> str:
    result = schedule(pod, cluster, tie=lambda count: 0)
    assert isinstance(result, Placed), result.message()
    reserve_devices(pod, cluster, result.node, lambda: "share")
    cluster.add_pod(pod, result.node)
    return result.node


def explain(cluster: ClusterState, pod: PodInfo) -> str:
    result = schedule(pod, cluster, tie=lambda count: 0)
    assert isinstance(result, Unschedulable)
    assert result.plugins == {"DynamicResources"}
    assert not result.resolvable(cluster).any()
    return result.message().removeprefix("0/3 nodes are available: ").removesuffix(".")


def test_each_pod_gets_its_own_device(cluster: ClusterState) -> None:
    for name in ("one", "two", "three"):
        add_claim(cluster, name)
    assert {place(cluster, build_pod("p", "one")), place(cluster, build_pod("q", "two"))} == {"b", "c"}
    assert explain(cluster, build_pod("r", "three")) == "3 cannot allocate all claims"


def test_a_new_device_makes_a_node_feasible(cluster: ClusterState) -> None:
    request = {"exactly": {"deviceClassName": "gpu", "count": 2}}
    add_claim(cluster, "two", request)
    assert explain(cluster, build_pod("p", "two")) == "3 cannot allocate all claims"
    add_slice(cluster, "c", {"name": "gpu-0"}, {"name": "gpu-1"})
    assert place(cluster, build_pod("p", "two")) == "c"


def test_a_reservation_ends_if_the_pod_is_not_bound(cluster: ClusterState) -> None:
    pods = []
    for name in ("one", "two", "three"):
        pods.append(build_pod(name, add_claim(cluster, name)["metadata"]["name"]))
    for pod in pods[:2]:
        node = place(cluster, pod)
    cluster.devices.end_allocation(cluster.devices.claims["default/two"])
    assert place(cluster, pods[2]) == node


def test_an_allocated_claim_binds_its_pods_to_the_nodes_of_its_devices(cluster: ClusterState) -> None:
    own = {"key": "metadata.name", "operator": "In", "values": ["b"]}
    allocation = {
        "devices": {"results": [{"request": "r", "driver": DRIVER, "pool": "b", "device": "gpu-0"}]},
        "nodeSelector": {"nodeSelectorTerms": [{"matchFields": [own]}]},
    }
    claim = add_claim(cluster, "shared", allocation=allocation, reservedFor=[{"uid": "other"}])
    assert place(cluster, build_pod("p", "shared")) == "b"
    elsewhere = build_pod("q", "shared", nodeSelector={"zone": "x"})
    cluster.set_node({"metadata": {"name": "c", "labels": {"zone": "x"}}, "status": {"allocatable": {"pods": "10"}}})
    failed = schedule(elsewhere, cluster, tie=lambda count: 0)
    assert isinstance(failed, Unschedulable)
    assert "1 resourceclaim not available on the node" in failed.message()
    refusals = [(refusal.reason, refusal.rows) for refusal in failed.refusals]
    assert find_idle_claim(elsewhere, cluster, refusals) is None
    claim["status"]["reservedFor"] = []
    assert find_idle_claim(elsewhere, cluster, refusals) is claim


def test_the_node_with_the_preferred_devices_is_selected(cluster: ClusterState) -> None:
    add_slice(cluster, "c", {"name": "gpu-0"}, {"name": "gpu-1"})
    options = [{"name": "two", "deviceClassName": "gpu", "count": 2}, {"name": "one", "deviceClassName": "gpu"}]
    for name in ("first", "second"):
        add_claim(cluster, name, {"firstAvailable": options})
    assert place(cluster, build_pod("p", "first")) == "c"
    assert place(cluster, build_pod("q", "second")) == "b"


def test_problems_that_no_node_can_solve(cluster: ClusterState) -> None:
    assert explain(cluster, build_pod("p", "gone")) == 'resourceclaim.resource.k8s.io "gone" not found'
    add_claim(cluster, "tpu", {"exactly": {"deviceClassName": "tpu"}})
    assert explain(cluster, build_pod("p", "tpu")) == "request r: device class tpu does not exist"
    shared = build_pod("p", add_claim(cluster, "shared")["metadata"]["name"])
    place(cluster, shared)
    text = "resource claim default/shared is in the process of being allocated"
    assert explain(cluster, build_pod("q", "shared")) == text
    expression = {"cel": {"expression": "device.attributes['a'].b"}}
    add_claim(cluster, "wrong", {"exactly": {"deviceClassName": "gpu", "selectors": [expression]}})
    for _ in range(2):  # also if the results of the nodes are cached
        assert explain(cluster, build_pod("p", "wrong")).startswith("claim default/wrong: selector #0 on device")


def test_a_pod_waits_for_the_claim_from_its_template(cluster: ClusterState) -> None:
    entries = [{"name": "gpu", "resourceClaimTemplateName": "t"}]
    pod = {"metadata": {"name": "p", "uid": "p", "namespace": "default"}, "spec": {"resourceClaims": entries}}
    assert read_pod(pod).gated
    created = read_pod({**pod, "status": {"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "p-gpu"}]}})
    assert not created.gated
    assert is_waiting_for_controller(created, cluster.devices)
    claim = add_claim(cluster, "p-gpu")
    assert not is_waiting_for_controller(created, cluster.devices)
    assert "(Pod is not owner)" in explain(cluster, created)
    claim["metadata"]["ownerReferences"] = [{"kind": "Pod", "name": "p", "uid": "p", "controller": True}]
    assert place(cluster, created) in ("b", "c")


@pytest.mark.parametrize("node", ["b", "c"])
def test_a_selector_that_fails_on_one_node_keeps_the_pod_pending(cluster: ClusterState, node: str) -> None:
    add_slice(cluster, node, {"name": "gpu-0", "attributes": {"fast": {"bool": True}}})
    selector = {"cel": {"expression": f'device.attributes["{DRIVER}"].fast'}}
    add_claim(cluster, "fast", {"exactly": {"deviceClassName": "gpu", "selectors": [selector]}})
    assert "CEL runtime error" in explain(cluster, build_pod("p", "fast"))
