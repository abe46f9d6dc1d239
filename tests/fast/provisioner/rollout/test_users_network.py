"""With `cni: none`, a deployment succeeds only if the user's network plugin works, unless none is on its way."""

import re
from pathlib import Path

import pytest
import yaml

from k8sfromscratch import deploy, tasks
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Procedure
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.plan import NO_NETWORK
from k8sfromscratch.roles.addons import render_addons
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.fixtures import ONE, _caches, empty, refuse

__all__ = ["_caches", "empty"]

CILIUM = {"chart": "oci://example.org/charts/cilium", "version": "1.20.1", "release": "network"}


def write_daemon_set(site: Site, name: str) -> str:
    file = site.directory.with_name("plugin.yaml")
    file.write_text(yaml.safe_dump({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": name}}))
    return str(file)


class Manifests:
    """Replaces the step that applies the user's manifests. `networks` has their effect on each machine."""

    def __init__(self, site: Site) -> None:
        self.site, self.networks = site, {}

    def run(self, deployment: Deployment) -> None:
        for name, network in self.networks.items():
            self.site[name].network = network


@pytest.fixture
def manifests(empty: Site, monkeypatch: pytest.MonkeyPatch) -> Manifests:
    empty.list_machines(*ONE)
    empty.settings["cni"] = "none"
    for name in ONE:
        empty[name].network = "missing"
    fake = Manifests(empty)
    monkeypatch.setattr(deploy, "apply_manifests", Procedure("Manifests", fake.run))
    return fake


@pytest.mark.parametrize("entry", [None, "node-exporter", CILIUM | {"wait": False}])
def test_a_plugin_can_follow_later(empty: Site, manifests: Manifests, entry: str | dict | None) -> None:
    if entry:
        empty.settings["manifests"] = [write_daemon_set(empty, entry) if isinstance(entry, str) else entry]
    empty.apply()
    assert NO_NETWORK in empty.notes


@pytest.mark.parametrize(
    ("name", "network"), [("calico-node", "missing"), ("calico-node", "broken"), ("unknown-plugin", "broken")]
)
def test_a_broken_plugin_fails_the_deployment_and_the_next_one_repairs_it(
    empty: Site, manifests: Manifests, name: str, network: str
) -> None:
    empty.settings["manifests"] = [write_daemon_set(empty, name)]
    manifests.networks = dict.fromkeys(ONE, network)
    with pytest.raises(StepFailed, match=naming(Code.NETWORK_UNAVAILABLE, "the network plugin does not work on")):
        empty.apply()
    manifests.networks = dict.fromkeys(ONE, "works")
    empty.apply()
    assert NO_NETWORK not in empty.notes


def test_a_new_machine_must_get_a_plugin_that_the_user_has_installed_by_hand(empty: Site, manifests: Manifests) -> None:
    for name in ONE:
        empty[name].network = "works"
    empty.apply()
    empty.list_machines(*ONE, "worker-9")
    empty["worker-9"].network = "missing"
    with pytest.raises(ProvisioningError, match="does not work on worker-9"):
        empty.apply()


def test_replicas_are_spread_after_the_plugin_works_on_a_new_machine(empty: Site, manifests: Manifests) -> None:
    for name in ONE:
        empty[name].network = "works"
    empty.apply()
    empty.list_machines(*ONE, "worker-9")
    empty["worker-9"].network = "works"
    empty.apply()
    calls = empty.list_calls("wait_until_healthy", "list_workloads")
    last_wait = max(number for number, call in enumerate(calls) if call == "worker-9 wait_until_healthy")
    assert "master-1 list_workloads" in calls[last_wait:]


@pytest.mark.parametrize(
    ("facts", "problem"),
    [
        ({"ports": {4240: "nc"}}, r"port 4240 for Cilium \(the health of its network\) is in use by nc"),
        ({"unshared_mounts": {"/sys/fs/bpf": "missing"}}, "Cilium mounts below /sys/fs/bpf, which the machine lacks"),
        ({"unshared_mounts": {"/sys/fs/bpf": "private"}}, "mount --make-rshared"),
    ],
)
@pytest.mark.parametrize("chart", ["oci://example.org/charts/cilium", "cilium-1.20.1.tgz"])
def test_the_preflight_knows_the_needs_of_a_plugin(
    empty: Site, manifests: Manifests, tmp_path: Path, chart: str, facts: dict, problem: str
) -> None:
    (tmp_path / "cilium-1.20.1.tgz").touch()
    empty.settings["manifests"] = [CILIUM | {"chart": chart if "//" in chart else str(tmp_path / chart)}]
    empty["worker-1"].facts = facts
    refuse(empty, f"worker-1: .*{problem}")


@pytest.mark.parametrize("control_plane", ["separate", "compact"])
def test_a_cluster_without_kube_proxy_keeps_its_ranges_and_can_get_one(
    empty: Site, manifests: Manifests, control_plane: str
) -> None:
    empty.settings |= {"kube_proxy": False, "control_plane": control_plane, "monitoring": True}
    empty["worker-1"].facts = {"ports": {10256: "cilium-agent", 10247: "another"}}
    manifests.networks = dict.fromkeys(ONE, "works")
    empty.apply()
    assert not any(" kube-proxy " in text or "components.proxy" in text for text in empty["worker-1"].units.values())
    assert "job_name: kube-proxy" not in render_addons(empty.deployment.leading_master)["monitoring"]
    assert empty.connect("worker-1").read_installation().node_name == "worker-1"

    empty.settings["pod_cidr"] = "10.200.0.0/16"
    refuse(empty, "pod_cidr is 10.244.0.0/16 in the running cluster")
    del empty.settings["pod_cidr"]

    empty["worker-1"].facts = {}
    empty.settings["kube_proxy"] = True
    empty.apply()
    empty.settings["kube_proxy"] = False
    refuse(empty, "kube_proxy is true in the running cluster")


@pytest.mark.parametrize(
    ("settings", "problem"),
    [
        ({"cni": "flannel"}, "needs `cni: none`"),
        ({"cni": "Cilium"}, "set `cni: none`, and list"),
        ({"load_balancer_addresses": "192.0.2.200/30"}, "our kube-proxy announces these addresses"),
        ({"nodes": {"worker-1": {"kube_proxy_flags": "--masquerade-all"}}}, "remove kube_proxy_flags"),
    ],
)
def test_settings_that_need_kube_proxy_are_refused(settings: dict, problem: str) -> None:
    with pytest.raises(ValueError, match=problem):
        ClusterSettings(**{"cni": "none", "kube_proxy": False} | settings)


def test_calico_can_read_the_range_of_the_pods(empty: Site, manifests: Manifests) -> None:
    """It uses this regular expression, and would otherwise take 192.168.0.0/16."""
    empty.apply()
    texts = render_addons(empty.deployment.leading_master)
    assert re.findall("podSubnet: (.*)", texts["cluster-info"]) == ["10.244.0.0/16"]
    assert "system:anonymous" not in texts["cluster-info"] + texts["kubeadm"]


def test_a_reboot_waits_for_the_plugin_as_long_as_for_manifests(empty: Site, manifests: Manifests) -> None:
    manifests.networks = dict.fromkeys(ONE, "works")
    empty.apply()
    empty["worker-1"].network = "broken"
    with pytest.raises(ProvisioningError, match="not healthy after 300 s"):
        empty.run(lambda: tasks.reboot(nodes="worker-1"))
