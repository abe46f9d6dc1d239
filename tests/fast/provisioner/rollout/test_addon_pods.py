"""The last check of a deployment, with the add-ons' manifests in a complete cluster with simulated nodes."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.embedded.python_api import BlockingCluster
from k8sfromscratch.machine_tool import nodes, objects
from k8sfromscratch.machine_tool.api import Api, read_manifests
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.waiting import Clock
from k8sfromscratch.provisioning.cluster.report import Report
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import render
from k8sfromscratch.provisioning.model.decisions.findings import Diagnosis
from k8sfromscratch.provisioning.rollout import addon_pods
from tests.support.checks.error_codes import naming

BOTH = ["node-1", "node-2"]
VALUES = {"cluster_domain": "a", "dns_address": "", "corefile": "", "configuration": "", "configuration_hash": ""}


@contextmanager
def failing_as_a_step() -> Iterator[None]:
    try:
        yield
    except ToolError as error:
        raise StepFailed(str(error)) from error


class ClusterClock(Clock):
    """Lets the cluster's time pass instead of the real one."""

    def __init__(self, cluster: BlockingCluster) -> None:
        self._cluster = cluster
        self._elapsed_s = 0.0

    def monotonic(self) -> float:
        return time.monotonic() + self._elapsed_s

    def sleep(self, duration_s: float) -> None:
        self._cluster.advance(seconds=duration_s)
        self._elapsed_s += duration_s


class Addons:
    def __init__(self, cluster: BlockingCluster) -> None:
        self.cluster = cluster
        self.api = Api(Path(cluster.kubeconfig))
        for name in BOTH:
            cluster.wait_for(f"node/{name}", "Ready")

    def install(self, *names: str, image: str = "addons:1", is_broken: bool = False) -> None:
        texts = (render(f"manifests/{name}.yaml.j2", image=image, disk_gb=1, **VALUES) for name in names)
        kinds = ("Namespace", "ServiceAccount", "PersistentVolumeClaim", "Deployment", "DaemonSet")
        manifests = [each for text in texts for each in read_manifests(text) if each["kind"] in kinds]
        if is_broken:
            manifests[-1]["spec"]["template"]["metadata"]["annotations"] = {
                "k8sfromscratch.io/simulated-ready-s": "never"
            }
        list(objects.converge(Api(Path(self.cluster.kubeconfig)), manifests, is_dry=False))

    def build_master(self, *deployed: str, timeout_factor: float = 1) -> SimpleNamespace:
        """Returns a master whose `Remote` calls the machine tool in this process."""
        remote = SimpleNamespace(list_workloads=nodes.list_workloads, evict=failing_as_a_step()(nodes.evict))
        master = SimpleNamespace(name="master", remote=remote, data=SimpleNamespace(timeout_factor=timeout_factor))
        master.deployment = SimpleNamespace(
            active=[SimpleNamespace(name=name) for name in deployed],
            active_masters=[master],
            settings=SimpleNamespace(cni="flannel"),
            clock=ClusterClock(self.cluster),
            report=Report(),
            is_dry=True,
            broken_addons=(),
            note_change=lambda: None,
            remember=lambda key, work: Diagnosis(),  # there are no machines to examine
        )
        return master

    def settle(self, *deployed: str, timeout_factor: float = 1) -> list[str]:
        """Returns the moves."""
        deployment = self.build_master(*deployed, timeout_factor=timeout_factor).deployment
        addon_pods.settle(deployment)
        self.notes = deployment.report.notes
        return [change.subject for change in deployment.report.changes["master"]]

    def list_places(self) -> list[list[str]]:
        """Returns the nodes of the ready pods of DNS and of the ingress controller."""
        pods = [pod for pod in self.cluster.list("pods", namespace="kube-system") if nodes.is_ready(pod)]
        return [
            sorted(pod["spec"]["nodeName"] for pod in pods if pod["metadata"]["name"].startswith(name))
            for name in ("coredns", "ingress")
        ]


@pytest.fixture
def addons(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Addons]:
    """The replicas run on the node that was ready first."""
    with Cluster(nodes=2, data_dir=tmp_path) as cluster:
        running = Addons(cluster)
        monkeypatch.setattr(nodes, "connect", lambda *_: running.api)
        nodes._cordon(running.api, "node-2")
        running.install("dns", "ingress", "local-path")
        assert not running.settle(*BOTH) and running.list_places() == [["node-1", "node-1"]] * 2
        nodes.uncordon(["node-2"])
        cluster.wait_for("node/node-2", lambda node: not node["spec"].get("taints"))
        yield running


def test_replicas_spread_and_a_dead_node_fails_only_its_own_deployment(addons: Addons) -> None:
    planned = sorted(change.subject for change in addon_pods.settle_addons.plan(addons.build_master(*BOTH)))
    assert sorted(addons.settle(*BOTH)) == planned and len(planned) == 2 and addons.list_places() == [BOTH] * 2
    assert not addons.settle(*BOTH)
    addons.cluster.disconnect_node("node-2")
    while nodes.is_ready(addons.cluster.get("node/node-2")):
        addons.cluster.advance(seconds=5)
    addons.settle("node-1")
    addons.cluster.advance(seconds=55)
    assert addons.list_places() == [["node-1", "node-1"]] * 2
    addons.install("local-path", image="addons:2")
    addons.settle("node-1")
    with pytest.raises(StepFailed, match=naming(Code.ADDONS_UNAVAILABLE, "DaemonSet/local-path-provisioner: 1 of 2")):
        addons.settle(*BOTH, timeout_factor=0)


def test_a_dead_node_hides_no_broken_addon(addons: Addons) -> None:
    addons.settle(*BOTH)
    addons.cluster.disconnect_node("node-2")
    addons.cluster.advance(seconds=60)
    for name in ("dns", "ingress", "local-path"):
        addons.install(name, is_broken=True)
    addons.cluster.advance(seconds=5)
    with pytest.raises(StepFailed, match=naming(Code.ADDONS_UNAVAILABLE, "on node-1")) as raised:
        addons.settle("node-1", timeout_factor=0)
    for workload in ("Deployment/coredns", "Deployment/ingress", "DaemonSet/local-path"):
        assert workload in str(raised.value)


def test_what_no_deployment_can_repair_is_a_notice(addons: Addons) -> None:
    budget = {"minAvailable": 2, "selector": {"matchLabels": {"k8s-app": "kube-dns"}}}
    budgets = "/apis/policy/v1/namespaces/kube-system/poddisruptionbudgets"
    addons.api.request("POST", budgets, {"metadata": {"name": "dns"}, "spec": budget})
    addons.api.request("POST", "/api/v1/namespaces", {"metadata": {"name": "monitoring"}})
    metadata = {"name": "prometheus", "annotations": {"volume.kubernetes.io/selected-node": "gone"}}
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, "volumeName": "lost"}
    addons.api.request(
        "POST", "/api/v1/namespaces/monitoring/persistentvolumeclaims", {"metadata": metadata, "spec": spec}
    )
    addons.install("monitoring")
    addons.settle(*BOTH)
    assert "Deployment/coredns run on node-1" in addons.notes[0] and "delete pvc prometheus" in addons.notes[1]
