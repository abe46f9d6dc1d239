"""The last check of a deployment, with the add-ons' manifests in a complete cluster with simulated nodes."""

import io
from collections.abc import Iterator
from contextlib import redirect_stdout
from pathlib import Path

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.roles.addons import apply
from k8sfromscratch.roles.checks import addon_pods
from k8sfromscratch.roles.lib import node_program
from k8sfromscratch.roles.lib.files import render
from k8sfromscratch.roles.lib.remote import StepFailed
from tests.roles.members.test_node_program import Running

BOTH = ["node-1", "node-2"]
VALUES = {"cluster_domain": "a", "dns_address": "", "corefile": "", "configuration": "", "configuration_hash": ""}


class Addons(Running):
    def install(self, *names: str, image: str = "addons:1", is_broken: bool = False) -> None:
        texts = (render(f"manifests/{name}.yaml.j2", image=image, disk_gb=1, **VALUES) for name in names)
        kinds = ("Namespace", "ServiceAccount", "PersistentVolumeClaim", "Deployment", "DaemonSet")
        manifests = [each for text in texts for each in apply.read_manifests(text) if each["kind"] in kinds]
        if is_broken:
            manifests[-1]["spec"]["template"]["metadata"]["annotations"] = {
                "k8sfromscratch.io/simulated-ready-s": "never"
            }
        list(apply.converge(apply.Api(Path(self.cluster.kubeconfig)), manifests, is_dry=False))

    def ask(self, *words: str) -> str:
        try:
            with redirect_stdout(io.StringIO()) as output:
                node_program.run(self.api, words)
        except node_program.Refused as error:
            raise StepFailed(str(error)) from error
        return output.getvalue()

    def settle(self, *deployed: str, patience: float = 1) -> list[str]:
        return addon_pods.settle(self.ask, deployed, patience)

    def list_places(self) -> list[list[str]]:
        """Returns the nodes of the ready pods of DNS and of the ingress controller."""
        pods = [pod for pod in self.cluster.list("pods", namespace="kube-system") if node_program.is_ready(pod)]
        return [
            sorted(pod["spec"]["nodeName"] for pod in pods if pod["metadata"]["name"].startswith(name))
            for name in ("coredns", "ingress")
        ]


@pytest.fixture
def addons(tmp_path: Path) -> Iterator[Addons]:
    """The replicas run on the node that was ready first."""
    with Cluster(nodes=2, data_dir=tmp_path) as cluster:
        running = Addons(cluster, tmp_path)
        node_program.cordon(running.api, "node-2")
        running.install("dns", "ingress", "local-path")
        assert not running.settle(*BOTH) and running.list_places() == [["node-1", "node-1"]] * 2
        node_program.uncordon(running.api, "node-2")
        cluster.wait_for("node/node-2", lambda node: not node["spec"].get("taints"))
        yield running


def test_replicas_spread_and_a_dead_node_fails_only_its_own_deployment(addons: Addons) -> None:
    assert addons.settle(*BOTH) and addons.list_places() == [BOTH] * 2
    assert not addons.settle(*BOTH)
    addons.cluster.disconnect_node("node-2")
    while node_program.is_ready(addons.cluster.get("node/node-2")):
        addons.cluster.advance(seconds=5)
    addons.settle("node-1")
    addons.cluster.advance(seconds=55)
    assert addons.list_places() == [["node-1", "node-1"]] * 2
    addons.install("local-path", image="addons:2")
    addons.settle("node-1")
    with pytest.raises(StepFailed, match="DaemonSet/local-path-provisioner: 1 of 2"):
        addons.settle(*BOTH, patience=0)


@pytest.mark.parametrize("name", ["dns", "ingress", "local-path"])
def test_a_dead_node_hides_no_broken_addon(addons: Addons, name: str) -> None:
    addons.settle(*BOTH)
    addons.cluster.disconnect_node("node-2")
    addons.cluster.advance(seconds=60)
    addons.install(name, is_broken=True)
    addons.cluster.advance(seconds=5)
    with pytest.raises(StepFailed, match="on node-1: not ready"):
        addons.settle("node-1", patience=0)


def test_what_no_deployment_can_repair_is_a_notice(addons: Addons, monkeypatch: pytest.MonkeyPatch) -> None:
    notices: list[str] = []
    monkeypatch.setattr(addon_pods, "notify", notices.append)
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
    assert "Deployment/coredns run on node-1" in notices[0] and "delete pvc prometheus" in notices[1]
