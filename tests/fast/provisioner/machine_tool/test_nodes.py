"""The machine tool drains, locks out and deletes the nodes of a complete cluster with simulated nodes."""

import base64
import hashlib
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import yaml
from cryptography.hazmat.primitives.serialization import Encoding

from k8sfromscratch import Cluster
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.embedded.python_api.threaded import BlockingCluster
from k8sfromscratch.machine_tool import nodes
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.errors import ApiFailure, ToolError
from k8sfromscratch.machine_tool.nodes import Drain, is_ready
from tests.support.programs.etcd_cluster import until

WEB = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: nginx}]}
"""
BUDGET = """
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {minAvailable: 2, selector: {matchLabels: {app: web}}}
"""
PODS = "/api/v1/namespaces/default/pods"


class Running:
    """A cluster with two nodes. Both pods of `web` run on the first."""

    def __init__(self, cluster: BlockingCluster, directory: Path) -> None:
        self.cluster, self._directory = cluster, directory
        self.api, _ = self.sign_in("admin", "system:masters")
        self.first, self.second = "node-1", "node-2"
        for name in (self.first, self.second):
            cluster.wait_for(f"node/{name}", "Ready")

    def start_web(self) -> None:
        nodes.drain([self.second], 60)
        self.cluster.apply(WEB)
        self.cluster.wait_for("deployment/web", lambda web: web.get("status", {}).get("readyReplicas") == 2)
        nodes.uncordon(self.second)

    def sign_in(self, user: str, group: str, later_s: float = 0) -> tuple[Api, str]:
        """Returns a client with a new certificate, and the certificate's fingerprint."""
        folder, key = self._directory / "pki", pki.make_key()
        authority = pki.Authority(pki.read_certificate(folder / "ca.crt"), pki.read_key(folder / "ca.key"))
        now = datetime.now(UTC) + timedelta(seconds=later_s)
        issued = pki.issue(pki.Spec(user, (group,), usages=("client",)), key, authority, now)
        config = yaml.safe_load(Path(self.cluster.kubeconfig).read_text())
        pair = {"client-certificate-data": pki.certificate_pem(issued), "client-key-data": pki.key_pem(key)}
        config["users"][0]["user"] = {name: base64.b64encode(pem).decode() for name, pem in pair.items()}
        (self._directory / "user.conf").write_text(yaml.safe_dump(config))
        return Api(self._directory / "user.conf"), hashlib.sha256(issued.public_bytes(Encoding.DER)).hexdigest()

    def is_cordoned(self, name: str) -> bool:
        return bool(self.api.request("GET", f"/api/v1/nodes/{name}")["spec"].get("unschedulable"))


@pytest.fixture
def running(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Running]:
    with Cluster(nodes=2, data_dir=tmp_path) as cluster:
        running = Running(cluster, tmp_path)
        monkeypatch.setattr(nodes, "connect", lambda *_: running.api)
        yield running


def test_the_pods_of_a_controller_leave_one_at_a_time(running: Running) -> None:
    running.start_web()
    nodes._cordon(running.api, running.first)
    assert sum("waits for the replacement" in line for line in Drain(running.api, [running.first]).advance()) == 1
    nodes.drain([running.first], 120)
    until(
        lambda: (
            [pod["spec"]["nodeName"] for pod in running.api.list_items(PODS) if is_ready(pod)] == [running.second] * 2
        ),
        "both pods are ready on the second node",
    )
    assert running.is_cordoned(running.first)


def test_a_disruption_budget_stops_the_drain_and_a_users_cordon_remains(running: Running) -> None:
    running.start_web()
    running.cluster.apply(BUDGET)
    running.api.request("PATCH", f"/api/v1/nodes/{running.second}", {"spec": {"unschedulable": True}})
    with pytest.raises(ToolError, match=r"default/web-.*disruption budget"):
        nodes.drain([running.first, running.second], 0)
    assert sum(map(is_ready, running.api.list_items(PODS))) == 2
    assert (running.is_cordoned(running.first), running.is_cordoned(running.second)) == (False, True)


def test_pods_that_nothing_would_replace_are_listed(running: Running) -> None:
    running.start_web()
    spec = {"nodeName": running.first, "containers": [{"name": "main", "image": "nginx"}]}
    running.api.request("POST", PODS, {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "alone"}, "spec": spec})
    assert nodes.list_unmanaged_pods(running.first) == ["default/alone"]
    assert nodes.list_unmanaged_pods(running.second) == []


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
    nodes.revoke("gone", time.time())
    assert (is_accepted(old), is_accepted(successor), is_accepted(other)) == (False, False, True)
    assert is_accepted(sign_in("gone", later_s=1)[0])
    nodes.admit("gone", fingerprint)
    assert (is_accepted(old), is_accepted(successor)) == (False, True)
    assert list(nodes.describe(60)["revoked"]) == ["gone"]

    nodes._write_revocation(running.api, "other", "yesterday")
    assert not is_accepted(other)


def list_masters() -> list[str]:
    return [node["name"] for node in nodes.describe(60)["nodes"] if node["is_master"]]


def test_a_master_becomes_a_worker_and_keeps_other_taints(running: Running) -> None:
    mine, path = {"key": "mine", "effect": "NoSchedule"}, f"/api/v1/nodes/{running.first}"
    taints = [mine, {"key": nodes.MASTER, "effect": "NoSchedule"}]
    running.api.request("PATCH", path, {"metadata": {"labels": {nodes.MASTER: ""}}, "spec": {"taints": taints}})
    assert list_masters() == [running.first]
    nodes.demote(running.first)
    assert list_masters() == []
    found = running.api.request("GET", path)["spec"]["taints"]
    assert mine in found and taints[1] not in found


def test_volumes_are_listed_with_their_nodes_and_claims(running: Running) -> None:
    running.api.request("PATCH", "/api/v1/nodes/node-2", {"metadata": {"labels": {"driver/node": "b"}}})
    size, common = {"storage": "1Mi"}, {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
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
    assert nodes.describe(60)["volumes"] == {"node-2": ["csi of the claim default/data"], "gone": ["local"]}
