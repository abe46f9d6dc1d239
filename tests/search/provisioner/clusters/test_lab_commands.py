"""The life of a lab through `kfs cluster`: apply, use, stop, start, and destroy after the state directory was lost."""

import json
import shutil
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.provisioning.providers.nspawn import cgroups
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Cluster:
    return clusters.lab()


def read_status(cluster: Cluster) -> list[str]:
    return [each["status"] for each in json.loads(cluster.kfs("list", "--json").stdout) if each["name"] == cluster.name]


def test_the_life_of_a_lab(cluster: Cluster) -> None:
    assert str(cluster.kubeconfig) in cluster.kfs("apply").stdout
    assert cluster.apply()["changes"] == []
    assert read_status(cluster) == ["running"]
    assert cluster.kfs("ssh", "master-1", "--", "hostname; exit 7", status=7).stdout == "master-1\n"
    cluster.kfs("kubectl", "create", "configmap", "kept")

    cluster.kfs("kubeconfig", "--merge")
    merged = Path(cluster.environment["KUBECONFIG"])
    assert "kept" in cluster.kubectl(f"--kubeconfig={merged}", "get", "configmaps")

    cluster.write(machine_cidr="10.1.2.0/24")
    assert "set it back, or run `kfs cluster destroy --name" in cluster.kfs("apply", status=2).stderr
    cluster.file.write_text((cluster.directory / "cluster.yaml").read_text())

    cluster.kfs("stop")
    assert read_status(cluster) == ["unreachable"]
    cluster.kfs("start")
    assert "kept" in cluster.kubectl("get", "configmaps")

    assert "add --yes" in cluster.kfs("destroy", status=3).stderr
    moved = cluster.directory.parents[1].with_name("other-state")
    elsewhere = run(
        cluster.build_command("destroy", "--yes", f"--file={cluster.file}"),
        env=cluster.environment | {"KFS_STATE_DIR": str(moved)},
        status=1,
    )
    assert f"belongs to {cluster.directory}" in elsewhere.stderr
    assert read_status(cluster) == ["running"]

    shutil.rmtree(cluster.directory)
    cluster.kfs("destroy", "--yes")
    assert cgroups.find_names(f"{cluster.name}-.*") == []
    assert f"{cluster.name}-" not in run(["ip", "-o", "link"]).stdout + run(["nft", "list", "tables"]).stdout
    assert yaml.safe_load(merged.read_text())["contexts"] == []
    assert not cluster.directory.exists()


def test_a_machine_that_has_left_the_file_stops_and_stays_stopped(clusters: Clusters) -> None:
    cluster = clusters.lab(workers=2, addons={"ingress": False, "gateway_api": False})
    cluster.apply()
    advice = cluster.kfs("stop", "worker-1").stdout.split("`")[1]
    recipient = cluster.kfs("backup", "keygen", "key").stdout.strip()
    assert "worker-1 was not reached" in cluster.kfs("backup", "create", f"--recipient={recipient}").stderr
    assert cgroups.find_names(f"{cluster.name}-worker-1") == []
    assert cluster.kfs(*advice.split()[2:]).stdout == "Running: worker-1.\n"

    cluster.write(workers=1)
    cluster.file.replace(cluster.directory / "cluster.yaml")  # as `pyinfra inventories/lab.py deploy.py` records it
    assert "Stopped: worker-2." in cluster.kfs("stop", f"--name={cluster.name}", "worker-2").stdout
    assert cgroups.find_names(f"{cluster.name}-worker-2") == []
