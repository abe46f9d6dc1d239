"""Runs `kfs up` as users do: as a process, with kubectl, ended by an interrupt."""

import json
import shutil
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.cli.main import build_parser
from tests.support.programs.kfs_process import kfs_up


@pytest.fixture
def tools(needs: Callable[..., None]) -> None:
    needs("kubectl")


def test_a_deployment_becomes_ready_and_the_process_ends_cleanly(tools: None, tmp_path: Path) -> None:
    with kfs_up(tmp_path, "--nodes", "2") as up:
        up.run("kubectl", "create", "deployment", "web", "--image=nginx", "--replicas=3")
        up.run("kubectl", "rollout", "status", "deployment/web", "--timeout=30s")
        pods = json.loads(up.run("kubectl", "get", "pods", "-o", "json"))["items"]
        assert [p["status"]["phase"] for p in pods] == ["Running"] * 3
        assert len({p["status"]["podIP"] for p in pods}) == 3
        listed = up.run("kubectl", "get", "nodes")
        assert listed.split()[:5] == ["NAME", "STATUS", "ROLES", "AGE", "VERSION"]
        assert listed.count("Ready") == 2 and KUBERNETES_VERSION in listed
    assert not up.kubeconfig.exists(), "an in-memory cluster leaves nothing behind"


def test_a_followed_log_does_not_delay_the_end(tools: None, tmp_path: Path) -> None:
    with kfs_up(tmp_path) as up:
        up.run("kubectl", "run", "web", "--image=nginx")
        up.run("kubectl", "wait", "--for=condition=Ready", "pod/web", "--timeout=30s")
        command = ["kubectl", "logs", "--follow", "web"]
        with subprocess.Popen(command, env=up.environment, stdout=subprocess.PIPE) as following:
            assert following.stdout is not None and following.stdout.readline()
            up.process.send_signal(signal.SIGINT)
            assert up.process.wait(timeout=30) == 0


def test_a_cluster_can_serve_on_an_ipv6_address(tools: None, tmp_path: Path) -> None:
    with kfs_up(tmp_path, "--host=::1") as up:
        assert up.server.startswith("https://[::1]:") and up.run("kubectl", "get", "--raw=/readyz") == "ok"
    with pytest.raises(SystemExit):
        build_parser(["up"]).parse_args(["up", "--host=localhost"])


def test_a_data_directory_keeps_the_data_and_the_access(tools: None, tmp_path: Path) -> None:
    data, copy = tmp_path / "data", tmp_path / "copy"
    with kfs_up(tmp_path, "--data-dir", str(data), "--nodes=2") as up:
        up.run("kubectl", "create", "configmap", "kept", "--from-literal=a=b")
        assert up.kubeconfig == data / "admin.kubeconfig"
        copy.write_bytes(up.kubeconfig.read_bytes())
    with kfs_up(tmp_path, "--data-dir", str(data)) as up:
        read = ["get", "configmap", "kept", "-o", "jsonpath={.data.a}"]
        assert up.run("kubectl", f"--kubeconfig={copy}", *read) == "b"
        assert up.kubeconfig.stat().st_mode & 0o777 == 0o600
        assert (data / "nodes").read_text() == "2\n"
        # Another cluster uses the port in the meantime.
        shutil.copytree(data / "pki", tmp_path / "other" / "pki")
        shutil.copy(copy, tmp_path / "other" / "admin.kubeconfig")
        with kfs_up(tmp_path / "other", "--data-dir", str(tmp_path / "other")) as other:
            assert other.server != up.server and other.run("kubectl", "get", "--raw=/readyz") == "ok"
