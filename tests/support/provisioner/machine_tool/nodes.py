"""Helpers that several tests share. Subject: machine tool, nodes."""

import base64
import hashlib
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import yaml
from cryptography.hazmat.primitives.serialization import Encoding

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.embedded.python_api.threaded import BlockingCluster
from k8sfromscratch.machine_tool import nodes
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.provisioning.connections.installation import ApiState
from tests.support.folder_machine.machine import FolderMachine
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


PODS = "/api/v1/namespaces/default/pods"


class Running:
    """A cluster with two nodes, and a master that reaches it."""

    first = "node-1"
    second = "node-2"

    def __init__(self, cluster: BlockingCluster, directory: Path, master: FolderMachine) -> None:
        self.cluster = cluster
        self.remote = master.remote
        self._directory = directory
        self.api, _ = self.sign_in("admin", "system:masters")

    def start_web(self) -> None:
        """Starts both pods on the first node."""
        self.remote.drain([self.second], 60)
        self.cluster.apply(WEB)
        self.cluster.wait_for("deployment/web", lambda web: web.get("status", {}).get("readyReplicas") == 2)
        self.remote.uncordon(self.second)

    def start_pod(self, name: str, **metadata: object) -> None:
        spec = {"nodeName": self.first, "containers": [{"name": "main", "image": "nginx"}]}
        self.api.request("POST", PODS, {"metadata": {"name": name, **metadata}, "spec": spec})

    def clear(self) -> None:
        """Removes what a test has left."""
        self.api.request("DELETE", "/apis/policy/v1/namespaces/default/poddisruptionbudgets")
        for plural in ("deployments", "replicasets", "daemonsets"):
            self.api.request("DELETE", f"/apis/apps/v1/namespaces/default/{plural}")
        until(lambda: not self.api.request("DELETE", f"{PODS}?gracePeriodSeconds=0").get("items"), "no pods")
        for name in (self.first, self.second):
            patch = {
                "metadata": {"annotations": {nodes.CORDONED: None}},
                "spec": {"unschedulable": None, "taints": None},
            }
            self.api.request("PATCH", f"/api/v1/nodes/{name}", patch)

    def sign_in(self, user: str, group: str, later_s: float = 0) -> tuple[Api, str]:
        """Returns a client with a new certificate, and the certificate's fingerprint."""
        folder = self._directory / "pki"
        key = pki.make_key()
        authority = pki.Authority(pki.read_certificate(folder / "ca.crt"), pki.read_key(folder / "ca.key"))
        now = datetime.now(UTC) + timedelta(seconds=later_s)
        issued = pki.issue(pki.Spec(user, (group,), usages=("client",)), key, authority, now)
        config = yaml.safe_load(Path(self.cluster.kubeconfig).read_text())
        pair = {"client-certificate-data": pki.certificate_pem(issued), "client-key-data": pki.key_pem(key)}
        config["users"][0]["user"] = {name: base64.b64encode(pem).decode() for name, pem in pair.items()}
        (self._directory / "user.conf").write_text(yaml.safe_dump(config))
        return Api(self._directory / "user.conf"), hashlib.sha256(issued.public_bytes(Encoding.DER)).hexdigest()

    def describe(self) -> ApiState:
        return self.remote.read_master_installation(with_release=False).api

    def is_cordoned(self, name: str) -> bool:
        return bool(self.api.request("GET", f"/api/v1/nodes/{name}")["spec"].get("unschedulable"))


@pytest.fixture
def running(shared_cluster: BlockingCluster, cluster_directory: Path, master: FolderMachine) -> Iterator[Running]:
    running = Running(shared_cluster, cluster_directory, master)
    yield running
    running.clear()
