"""Output of `kfs status` for a real cluster and for one with problems."""

from collections.abc import Callable
from pathlib import Path

from k8sfromscratch import KUBERNETES_VERSION
from tests.fast.provisioner.check.test_status import KFS
from tests.support.programs.kfs_process import kfs_up


def test_a_running_cluster(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("kubectl")
    with kfs_up(tmp_path, "--nodes", "2") as up:
        for command in (
            ["create", "deployment", "web", "--image=nginx", "--replicas=3"],
            ["rollout", "status", "deployment/web", "--timeout=60s"],
            ["rollout", "status", "daemonsets,deployments", "--namespace=kube-system", "--timeout=60s"],
        ):
            up.run("kubectl", *command)
        shown = up.run(*KFS, "status")
    first = shown.splitlines()[0]
    assert up.server in first and KUBERNETES_VERSION in first and first.endswith("healthy")
    assert shown.count("True") == 2 and "3 Running" in shown
    assert "apiserver" in shown.partition("Certificates")[2]
    rows = {
        line.split()[0]: line.split()[-1]
        for line in shown.partition("Components")[2].partition("\n\n")[0].splitlines()
        if line.strip()
    }
    assert rows["kube-apiserver"] == "1/1" and rows["kubelet"] == rows["kube-proxy"] == "2/2"
