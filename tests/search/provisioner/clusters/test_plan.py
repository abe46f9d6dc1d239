"""`kfs cluster plan` changes nothing, and predicts exactly what `apply` does. A lock keeps two deployments apart."""

import json
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from tests.search.provisioner.clusters.observing import list_changes, observe
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run

Step = Callable[[Cluster], object]
UNITS = "/etc/systemd/system"
SYSCTLS = "/etc/sysctl.d/90-k8sfromscratch.conf"
KUBECONFIG = "/etc/kubernetes/admin.conf"


def on_master(command: str) -> Step:
    return lambda cluster: cluster.ssh("master-1", command)


def in_file(**fields: Any) -> Step:
    return lambda cluster: cluster.write(**fields)


CHANGES: dict[str, list[Step]] = {
    "edited file": [on_master(f"echo '# mine' >> {SYSCTLS}")],
    "deleted file": [on_master("rm /etc/sysusers.d/k8sfromscratch.conf")],
    "readable key": [on_master("chmod 644 /etc/kubernetes/pki/sa.key")],
    "other owner": [on_master(f"chown nobody {KUBECONFIG}")],
    "kernel setting": [on_master("sysctl net.ipv4.ip_forward=0")],
    "deleted program": [on_master("rm /opt/k8sfromscratch/system/usr/sbin/conntrack")],
    "stopped service": [on_master("systemctl stop kube-controller-manager")],
    "stopped runtime": [on_master("systemctl stop containerd")],
    "disabled service": [on_master("systemctl disable flanneld")],
    "drop-in": [
        on_master(
            f"d={UNITS}/kube-scheduler.service.d; mkdir -p $d; printf '[Service]\\nNice=1\\n' > $d/mine.conf;"
            " systemctl daemon-reload"
        )
    ],
    "process with other flags": [
        on_master(
            f"f={UNITS}/kube-proxy.service; cp -p $f /root/unit; sed -i 's/--hostname-override=master-1/& &/' $f;"
            " systemctl daemon-reload; systemctl restart kube-proxy; cp -p /root/unit $f; systemctl daemon-reload"
        )
    ],
    "edited code": [on_master("echo >> $(ls /opt/k8sfromscratch/lib/*/site-packages/k8sfromscratch/core/view.py)")],
    "deleted image": [on_master("ctr --namespace k8s.io images remove docker.io/library/busybox:latest")],
    "edited manifest": [on_master("sed -i s/local-path/mine/ /etc/kubernetes/manifests.d/local-path.yaml")],
    "deleted object": [lambda cluster: cluster.kubectl("delete", "storageclass", "--all")],
    "lost kubeconfig": [lambda cluster: cluster.kubeconfig.unlink()],
    "lost certificate": [lambda cluster: (cluster.directory / "pki" / "scheduler.key").unlink()],
    "flag of the kubelet": [in_file(kubelet_flags="--max-pods=100")],
    "flag of the apiserver": [in_file(history_minutes=7)],
    "setting of an add-on": [in_file(load_balancer_addresses="192.0.2.200-192.0.2.210")],
    "label of a node": [in_file(node_labels={"rack": "a"})],
    "service on and off": [in_file(log_endpoint="http://192.0.2.1:3100/loki/api/v1/push"), in_file(log_endpoint=None)],
    "worker added and removed": [in_file(workers=1, node_labels={"rack": "a"}), in_file(workers=0)],
}


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Cluster:
    created = clusters.lab()
    created.apply()
    return created


def build_pyinfra(cluster: Cluster, *words: str) -> tuple[list[str], dict[str, Any]]:
    """Returns the command line of pyinfra with the checkout's inventory, and the options of its process."""
    variables = {"KFS_LAB_DIR": str(cluster.directory), "KFS_LAB_FILE": str(cluster.file), "PYINFRA_PROGRESS": "off"}
    command = [sys.executable, "-m", "pyinfra", "inventories/lab.py", *words]
    return command, {"cwd": ROOT, "env": cluster.environment | variables}


def run_pyinfra(cluster: Cluster, *words: str, status: int = 0) -> str:
    command, options = build_pyinfra(cluster, *words)
    return run(command, status=status, **options).stderr


def check_plan(cluster: Cluster) -> None:
    before = observe(cluster)
    plan = json.loads(cluster.kfs("plan", "--json", "--prune", "--exit-code", status=4).stdout)
    unchanged = observe(cluster)
    applied = cluster.apply("--prune")["applied"]
    # Whether the replicas can spread is known only when a new machine runs.
    planned, reported = (
        {(each["machine"], each["action"], each["subject"]) for each in changes if each["action"] != "move"}
        for changes in (plan["changes"], applied)
    )
    assert planned == reported
    assert list(list_changes(before, unchanged)) == []
    # The code's subject also has its version.
    predicted = {(each["machine"], each["action"], each["subject"].split()[0]) for each in plan["changes"]}
    # The steps on a machine that is created or deleted cannot be observed one by one.
    whole = {machine for machine, _, subject in predicted if subject == "machine"}
    predicted = {change for change in predicted if change[0] not in whole or change[2] == "machine"}
    predicted -= {("cluster", "create", f"Node/{machine}") for machine in whole}
    done = set(list_changes(before, observe(cluster)))
    assert predicted == done, f"only predicted: {predicted - done}; only done: {done - predicted}"


@pytest.mark.parametrize("steps", CHANGES.values(), ids=CHANGES)
def test_the_plan_predicts_what_apply_does(cluster: Cluster, steps: list[Step]) -> None:
    for step in steps:
        step(cluster)
        check_plan(cluster)


def test_the_plan_predicts_many_changes_at_once(clusters: Clusters) -> None:
    """Without the edited code, which restarts everything and would hide wrong restarts."""
    cluster = clusters.lab()
    cluster.apply()
    for name, steps in CHANGES.items():
        if name not in ("edited code", "stopped runtime", "worker added and removed"):
            steps[0](cluster)
    check_plan(cluster)


def test_a_diff_has_lines_but_no_secrets_and_limit_selects_a_machine(cluster: Cluster) -> None:
    assert cluster.kfs("plan", "--exit-code").stdout == "No changes.\n"
    cluster.ssh("master-1", f"echo '# mine' >> {SYSCTLS}; echo '# hunter2' >> {KUBECONFIG}")
    for shown in (cluster.kfs("plan", "--diff").stdout, run_pyinfra(cluster, "deploy.py", "--dry", "-y", "--diff")):
        assert "-# mine" in shown and f"update {KUBECONFIG}" in shown and "hunter2" not in shown
    last_line = run_pyinfra(cluster, "deploy.py", "-y", "--limit", "master-1").splitlines()[-1]
    assert f"--kubeconfig {cluster.kubeconfig}" in last_line
    assert "mine" not in cluster.ssh("master-1", f"cat {SYSCTLS}")


def test_a_plan_for_a_new_lab_creates_nothing(clusters: Clusters) -> None:
    new = clusters.lab(workers=1)
    for shown in (new.kfs("plan").stdout, run_pyinfra(new, "deploy.py", "--dry")):
        assert shown.count("+ create machine") == 2
    assert not new.directory.exists()
    assert new.name not in run(["ip", "link"]).stdout


def test_a_second_deployment_is_refused_until_the_first_one_is_killed(cluster: Cluster, tmp_path: Path) -> None:
    holding = tmp_path / "holding.py"
    holding.write_text(
        "from k8sfromscratch.provisioning.operations.session import get_machine\n"
        "from k8sfromscratch.provisioning.cluster.lock import hold_lock\n"
        "hold_lock(get_machine().deployment)\nprint('locked', flush=True)\ninput()\n"
    )
    command, options = build_pyinfra(cluster, str(holding), "-y")
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, **options) as first:
        assert first.stdout.readline() == "locked\n"
        refusal = cluster.kfs("apply", status=1).stderr
        assert "another deployment has locked master-1" in refusal and f"process {first.pid}" in refusal
        assert "Note: another deployment has locked master-1" in cluster.kfs("plan").stdout
        first.send_signal(signal.SIGKILL)
    assert cluster.apply()["changes"] == []
