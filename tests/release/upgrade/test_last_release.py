"""A cluster that the wheel of the last release has created upgrades to this commit under load, and rolls back.

It has add-ons that were changed by hand, a chart and volumes.
"""

from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.machine_tool.layout import VENV
from k8sfromscratch.provisioning.artifacts.project import read_project
from tests.release.upgrade import customized, database
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.load import under_load
from tests.support.provisioner.clusters.pods import run_pod, start_pod
from tests.support.provisioner.clusters.releases import run_on_all
from tests.support.provisioner.clusters.upgrade import list_pods, read_dns_image
from tests.support.provisioner.clusters.versions import create_with_last_release

KUBELET = "cat /proc/$(systemctl show --value --property=MainPID kubelet)/cmdline"


@dataclass(frozen=True)
class Installed:
    package_hashes: set[str]
    kubelet_commands: set[str]
    dns_image: str


def read_installed(cluster: Cluster) -> Installed:
    hashes = run_on_all(cluster, f"cat {VENV}/project.stamp")
    return Installed(hashes, run_on_all(cluster, KUBELET), read_dns_image(cluster))


def use(cluster: Cluster, name: str) -> None:
    """Stores a Secret and some rows, and runs a new pod that needs DNS and a Service."""
    database.write_and_replace(cluster, name)
    cluster.kubectl("create", "secret", "generic", name, "--from-literal=a=b")
    for kind in ("deployment", "daemonset"):
        cluster.kubectl("rollout", "status", kind, "--namespace=kube-system", "--timeout=600s")
    run_pod(cluster, name, "worker-1", "until wget -T 5 -qO- http://web; do sleep 1; done")


def start_restarting_pod(cluster: Cluster, name: str) -> None:
    start_pod(cluster, name, "worker-1", "touch /tmp/on; while [ -e /tmp/on ]; do sleep 1; done", "--restart=Always")
    cluster.kubectl("wait", f"pod/{name}", "--for=condition=Ready", "--timeout=180s")


def restart_and_debug(cluster: Cluster, name: str) -> None:
    """Starts two containers in a sandbox that another release has created."""
    cluster.kubectl("exec", name, "--", "rm", "/tmp/on")
    image = (f"--image={cluster.busybox}", "--image-pull-policy=Never")
    cluster.kubectl("debug", name, "--profile=general", *image, "--", "true")
    for condition in (
        "{.status.containerStatuses[0].restartCount}=1",
        "{.status.containerStatuses[0].ready}=true",
        "{.status.ephemeralContainerStatuses[0].state.terminated.reason}=Completed",
    ):
        cluster.kubectl("wait", f"pod/{name}", f"--for=jsonpath={condition}", "--timeout=180s")


def test_a_cluster_of_the_last_release_upgrades_and_goes_back(clusters: Clusters, tmp_path: Path) -> None:
    cluster = clusters.lab(workers=1)
    customized.add_chart(cluster)
    create_with_last_release(cluster, tmp_path)
    database.deploy(cluster, "worker-1", tmp_path)
    customized.change_addons(cluster)
    with under_load(cluster, "worker-1") as load:
        earlier = read_installed(cluster)
        pods = list_pods(cluster)
        use(cluster, "earlier")
        start_restarting_pod(cluster, "old")
        changes, specs = customized.read_changes(cluster), customized.read_specs(cluster)
        chart, rollouts = customized.read_chart(cluster), customized.count_dns_rollouts(cluster)

        cluster.apply()
        upgraded = read_installed(cluster)
        assert upgraded.package_hashes != earlier.package_hashes, "the package is that of the last release"
        assert upgraded.package_hashes == {read_project().hash}
        assert upgraded.dns_image != earlier.dns_image
        use(cluster, "upgraded")
        assert customized.read_changes(cluster) == changes
        assert customized.read_specs(cluster).keys() >= specs.keys(), "an add-on was created again"
        customized.check_repair(cluster)
        assert customized.count_dns_rollouts(cluster) == rollouts + 1, "only the new image needs new pods"
        restart_and_debug(cluster, "old")
        start_restarting_pod(cluster, "new")

        cluster.kfs("rollback", "--yes")
        assert read_installed(cluster) == earlier
        use(cluster, "back")
        assert customized.read_changes(cluster) == changes
        assert customized.read_specs(cluster).items() >= specs.items()
        assert customized.read_chart(cluster) == chart
        restart_and_debug(cluster, "new")
        assert load.take().failed_requests == []
        assert load.list_lost_writes() == []
    assert list_pods(cluster) == pods
    assert database.count_rows(cluster) == dict.fromkeys(("earlier", "upgraded", "back"), database.ROWS)
    assert [cluster.get("secret", name)["data"] for name in ("earlier", "upgraded", "back")] == [{"a": "Yg=="}] * 3
