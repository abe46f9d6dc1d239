"""Installs a chart with the real Helm. The web server starts after the migration, and the migration after the database."""

import subprocess


def test_the_pods_start_in_order(kfs_cluster, kfs_namespace):
    slow = '--set-json=databaseAnnotations={"k8sfromscratch.io/simulated-ready-s":"3600"}'
    subprocess.run(["helm", "install", "shop", ".", slow, f"--namespace={kfs_namespace}"], check=True)
    kfs_cluster.advance(seconds=10)
    pods = kfs_cluster.list("pods", namespace=kfs_namespace)
    assert len(pods) == 4
    assert [pod["metadata"]["name"] for pod in pods if "nodeName" in pod["spec"]] == ["database-0"]

    ready = "k8sfromscratch.io/simulated-ready-s=0"
    subprocess.run(["kubectl", "annotate", "pod/database-0", ready, "--overwrite", "-n", kfs_namespace], check=True)
    kfs_cluster.wait_for("deployment/web", "Available", namespace=kfs_namespace, timeout_s=120)
    completed = kfs_cluster.get("job/migration-1", namespace=kfs_namespace)["status"]["completionTime"]
    for pod in kfs_cluster.list("pods", namespace=kfs_namespace, selector="app=web"):
        assert pod["status"]["startTime"] >= completed
