"""The test with pods, on a complete cluster. Its nodes are simulated, so the probes are left out."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import asdict
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool import pod_test
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.check_pods import pod_test_namespace
from k8sfromscratch.machine_tool.pod_test import PodTest, list_serving_nodes
from k8sfromscratch.provisioning.model.decisions.observations import PodTestPlan, PodTestResult
from tests.support.programs.etcd_cluster import until
from tests.support.provisioner.machine_tool.nodes import Running
from tests.support.provisioner.machine_tool.nodes import running as running

AGENT = "{apiVersion: v1, kind: ConfigMap, metadata: {name: kfs-agent, namespace: kube-public}, data: {image: addons}}"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
SERVICE = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}"


def test_only_nodes_with_a_ready_pod_serve(running: Running) -> None:
    running.cluster.apply(SERVICE)
    assert list_serving_nodes(running.api, "default", "web") == set()
    running.start_web()
    until(lambda: list_serving_nodes(running.api, "default", "web") == {running.first}, "an endpoint")


@pytest.fixture
def cleanup(running: Running, monkeypatch: pytest.MonkeyPatch) -> Iterator[ExitStack]:
    running.cluster.apply(AGENT)
    monkeypatch.setattr(PodTest, "_test_nodes", lambda _: None)
    monkeypatch.setattr(pod_test, "POLL_S", 0.05)
    with ExitStack() as stack:
        yield stack


def create(running: Running, cleanup: ExitStack, collection: str, manifest: dict) -> None:
    running.api.request("POST", collection, manifest)
    cleanup.callback(running.api.request, "DELETE", f"{collection}/{manifest['metadata']['name']}")


def run_test(running: Running) -> PodTestResult:
    plan = asdict(PodTestPlan([running.second]))
    test = PodTest(plan, lambda: Api(Path(running.cluster.kubeconfig)))
    result = PodTestResult(**test.run())
    assert running.api.request("GET", f"/api/v1/namespaces/{test.namespace}") is None
    return result


def test_an_unavailable_api_service_does_not_keep_the_namespace(running: Running, cleanup: ExitStack) -> None:
    spec = {"group": "gone.example.com", "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 100}
    spec |= {"insecureSkipTLSVerify": True, "service": {"namespace": "default", "name": "gone"}}
    manifest = {"metadata": {"name": "v1.gone.example.com"}, "spec": spec}
    create(running, cleanup, "/apis/apiregistration.k8s.io/v1/apiservices", manifest)
    assert run_test(running) == PodTestResult(ordinary_node=running.second)


def test_the_deployment_has_no_tolerations(
    running: Running, cleanup: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pod_test, "REACH_S", 0.2)
    taints = [{"key": "forgotten", "effect": "NoSchedule"}]
    running.api.request("PATCH", f"/api/v1/nodes/{running.second}", {"spec": {"taints": taints}})
    assert "untolerated taint" in run_test(running).ordinary


def test_a_webhook_rejects_the_pods_of_the_deployment(running: Running, cleanup: ExitStack) -> None:
    webhook = {
        "name": "pods.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"url": "https://127.0.0.1:1"},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}],
    }
    manifest = {"metadata": {"name": "closed"}, "webhooks": [webhook]}
    create(running, cleanup, f"{ADMISSION}/validatingwebhookconfigurations", manifest)
    refused = run_test(running).refused
    assert refused.keys() == {"the pod of a Deployment", "a pod in the namespace default"}
    assert all("pods.example.com" in error for error in refused.values())


@pytest.mark.parametrize("is_killed", [True, False])
def test_the_guard_acts_only_after_a_kill(is_killed: bool) -> None:
    """Without DEVNULL, the guard's shell inherits the output. So `run` returns only after that shell has ended."""
    end = f"os.kill(os.getpid(), {signal.SIGKILL.value})" if is_killed else "pass"
    program = (
        "import os, subprocess",
        f"from {pod_test_namespace.__name__} import guard",
        "subprocess.DEVNULL = None",
        f"with guard(['echo', 'removed']): {end}",
    )
    done = subprocess.run([sys.executable, "-c", "\n".join(program)], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == ((-signal.SIGKILL, "removed\n") if is_killed else (0, ""))
