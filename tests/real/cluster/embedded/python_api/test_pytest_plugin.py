"""The fixtures, as a user's test suite runs them: pytest in a process of its own."""

import subprocess
import sys
from pathlib import Path

SUITE = """
import kubernetes

def test_a_config_map(kfs_namespace):
    kubernetes.config.load_kube_config()
    api = kubernetes.client.CoreV1Api()
    api.create_namespaced_config_map(kfs_namespace, {"metadata": {"name": "c"}, "data": {"a": "1"}})
    assert api.read_namespaced_config_map("c", kfs_namespace).data == {"a": "1"}

def test_that_fails(kfs_cluster, kfs_namespace):
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "big"}, "spec": {"containers": [
        {"name": "c", "image": "i", "resources": {"requests": {"cpu": "9k"}}}]}}
    kfs_cluster.apply(pod, namespace=kfs_namespace)
    kfs_cluster.wait_for("pod/big", lambda found: "Insufficient" in str(found["status"]), namespace=kfs_namespace)
    assert False
"""


def run(folder: Path, *arguments: str) -> str:
    without_slow_plugins = [f"-pno:{name}" for name in ("anyio", "hypothesispytest", "schemathesis", "typeguard")]
    command = [sys.executable, "-m", "pytest", "--rootdir=.", *without_slow_plugins, *arguments, "."]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True).stdout


def test_clients_use_the_cluster_and_a_failure_shows_its_namespace(tmp_path: Path) -> None:
    (tmp_path / "test_suite.py").write_text(SUITE)
    output = run(tmp_path)
    assert "1 failed, 1 passed" in output, output
    assert "Kubernetes namespace test-" in output and "Insufficient cpu" in output, output


def test_the_plugin_starts_nothing_if_no_test_uses_it(tmp_path: Path) -> None:
    (tmp_path / "test_suite.py").write_text(
        "import sys\ndef test_imports():\n    assert 'k8sfromscratch.embedded.cluster' not in sys.modules\n"
    )
    assert "1 passed" in run(tmp_path)
