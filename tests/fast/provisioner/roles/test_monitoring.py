"""The configuration of Prometheus, and the addresses at which the components serve their metrics."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.machine_tool.objects import REMOVED, choose_action
from k8sfromscratch.roles.addons import render_addons
from tests.support.checks.metric_series import load_series
from tests.support.deploys.run import build_hosts, cluster_data, describe_machines


def build(folder: Path, **settings: Any) -> dict[str, Any]:
    """Returns the objects by their kinds."""
    (master,) = describe_machines(build_hosts(cluster_data(folder, **{"monitoring": True} | settings), workers=0))
    manifests = yaml.safe_load_all(render_addons(master)["monitoring"])
    return {manifest["kind"]: manifest for manifest in manifests if manifest["metadata"]["name"] != "alerts"}


def test_the_jobs_have_the_names_that_published_alerts_select(tmp_path: Path) -> None:
    configuration = yaml.safe_load(build(tmp_path)["ConfigMap"]["data"]["prometheus.yml"])
    jobs = {job["job_name"] for job in configuration["scrape_configs"]}
    assert set(load_series()["components"]) < jobs
    assert jobs - set(load_series()["components"]) == {"kubernetes-pods", "kubernetes-services"}


def test_only_the_job_for_pods_depends_on_their_phase(tmp_path: Path) -> None:
    """Other jobs can see an outdated phase: tests/findings/prometheus_stale_pod_phase.sh."""
    jobs = yaml.safe_load(build(tmp_path)["ConfigMap"]["data"]["prometheus.yml"])["scrape_configs"]
    assert [job["job_name"] for job in jobs if "pod_phase" in str(job)] == ["kubernetes-pods"]


@pytest.mark.parametrize(("disk_gb", "volume"), [(0, "emptyDir"), (8, "persistentVolumeClaim")])
def test_the_volume_is_persistent_if_it_has_a_size(disk_gb: int, volume: str, tmp_path: Path) -> None:
    objects = build(tmp_path, monitoring_disk_gb=disk_gb)
    pod = objects["Deployment"]["spec"]["template"]["spec"]
    assert next(item for item in pod["volumes"] if item["name"] == "data").keys() == {"name", volume}
    assert ("PersistentVolumeClaim" in objects) == bool(disk_gb)
    sizes = [argument for argument in pod["containers"][0]["args"] if "retention.size" in argument]
    assert sizes == [f"--storage.tsdb.retention.size={6144 if disk_gb else 1536}MB"]


def test_prometheus_has_no_endpoints_that_stop_or_change_it(tmp_path: Path) -> None:
    (container,) = build(tmp_path)["Deployment"]["spec"]["template"]["spec"]["containers"]
    assert [argument for argument in container["args"] if argument.startswith("--web.enable-")] == []


def test_the_objects_are_removed_when_monitoring_is_turned_off(tmp_path: Path) -> None:
    present, removed = build(tmp_path), build(tmp_path, monitoring=False)
    assert set(removed) == {"Namespace", "ClusterRole", "ClusterRoleBinding"}
    for kind, manifest in removed.items():
        assert manifest["metadata"]["name"] == present[kind]["metadata"]["name"]
        assert REMOVED in manifest["metadata"]["annotations"]
        assert choose_action(manifest, "", {"metadata": {}}) is None, "a user's own object remains"
