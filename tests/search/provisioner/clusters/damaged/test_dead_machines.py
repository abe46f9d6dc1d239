"""Day two with the default add-ons and with machines that stay dead. Each test is one cluster's life."""

import json
import os
import signal
import subprocess
import time

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.provisioner.clusters.dead_machines import REPLICATED, VOLUME, list_places
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.members import is_accepted, list_nodes, read_members
from tests.support.provisioner.clusters.waiting import wait_until

RESTORE = ("restore", "saved.age", "--yes")


def start_ingress_controller(cluster: Cluster) -> None:
    cluster.kubectl("create", "ingress", "web", "--rule=web.example/*=web:80")
    wait_until(lambda: len(list_places(cluster, REPLICATED[1])) == 2)


def check_spread(cluster: Cluster) -> None:
    assert [len(set(list_places(cluster, selector))) for selector in REPLICATED] == [2, 2]


def lose(cluster: Cluster, machine: str) -> None:
    """Powers a machine off, and waits until the cluster has noticed it."""
    cluster.machines.power_off(machine)
    cluster.kubectl("wait", f"node/{machine}", "--for=condition=Ready=Unknown", "--timeout=300s")


def test_a_worker_dies(clusters: Clusters) -> None:
    machines = clusters.boot(workers=2)
    cluster = clusters.own(machines)
    cluster.environment |= {"KFS_BACKUP_PASSPHRASE": "test"}
    cluster.apply()
    start_ingress_controller(cluster)
    check_spread(cluster)
    dead = max(list_places(cluster, REPLICATED[0]))
    (living,) = {"worker-1", "worker-2"} - {dead}
    credentials = cluster.ssh(dead, "cat /etc/kubernetes/kubelet.kubeconfig")
    cluster.kfs("backup", "create", "saved.age")

    lose(cluster, dead)
    noticed_s = time.monotonic()
    wait_until(lambda: all(len({*list_places(cluster, each)} - {dead}) == 2 for each in REPLICATED), 240)
    print(f"the replicas were replaced {time.monotonic() - noticed_s:.0f} s after the loss was noticed")
    assert cluster.apply("--limit=masters")["changes"] == []

    refuse_restores_before_any_change(cluster, living)
    assert f"Not reached: {dead}" in cluster.kfs(*RESTORE).stdout
    assert is_accepted(cluster, credentials)

    cluster.kubectl("wait", f"node/{dead}", "--for=condition=Ready=Unknown", "--timeout=300s")
    cluster.write(workers=[machines.listed(living)])
    cluster.apply("--prune")
    assert dead not in list_nodes(cluster) and not is_accepted(cluster, credentials)
    cluster.kfs(*RESTORE)
    assert dead not in list_nodes(cluster) and not is_accepted(cluster, credentials)

    # If the name is in use again and no apiserver responds, only the record beside the keys has the revocation.
    machines.start(dead)
    cluster.write(workers=[machines.listed(living), machines.listed(dead)])
    cluster.apply()
    cluster.ssh("master-1", "systemctl stop kube-apiserver")
    cluster.kfs(*RESTORE)
    assert dead in list_nodes(cluster) and not is_accepted(cluster, credentials)


def refuse_restores_before_any_change(cluster: Cluster, worker: str) -> None:
    """Only the deployment after the restore has these checks."""
    started = "systemctl show --property=MainPID etcd kube-apiserver kubelet; ls /var/lib/etcd"
    before = cluster.ssh("master-1", started)
    recipient = cluster.kfs("backup", "keygen", f"{time.time_ns()}.key").stdout.strip()
    for fields, reason in (
        ({"cni": "none"}, "cannot be changed"),
        ({"backups": {"recipients": [recipient], "schedule": "at noon"}}, "does not understand"),
    ):
        cluster.write(**fields)
        assert reason in cluster.kfs(*RESTORE, status=1).stderr
        cluster.write(**dict.fromkeys(fields))
    cluster.ssh(worker, "mv /usr/bin/gzip /root")
    assert f"{worker}: the programs gzip are missing" in cluster.kfs(*RESTORE, status=1).stderr
    cluster.ssh(worker, "mv /root/gzip /usr/bin")
    assert cluster.ssh("master-1", started) == before


def test_a_master_dies_during_a_rotation(clusters: Clusters) -> None:
    machines = clusters.boot(masters=3, workers=1)
    cluster = clusters.own(machines, workers=[])
    cluster.apply()
    start_ingress_controller(cluster)
    check_spread(cluster)
    command, state = cluster.build_command("rotate", "encryption", "--yes"), cluster.directory / "pki" / "state.json"
    with subprocess.Popen(command, cwd=cluster.file.parent, env=cluster.environment, start_new_session=True) as process:
        wait_until(lambda: json.loads(state.read_text())["rotation"], 600)
        os.killpg(process.pid, signal.SIGKILL)
    departed_keys = cluster.ssh("master-3", "cat /etc/kubernetes/keys.json")

    lose(cluster, "master-3")
    names = ["master-1", "master-2", "worker-1"]
    cluster.write(masters=[machines.listed(name) for name in names])
    cluster.apply("--prune")
    assert sorted(read_members(cluster, "worker-1")) == sorted(list_nodes(cluster)) == names

    assert "A new one follows" in cluster.kfs("rotate", "encryption", "--yes").stderr
    assert (cluster.directory / "pki" / "encryption.secret").read_text().strip() not in departed_keys


def test_a_lab_keeps_a_machine_with_a_volume_until_the_user_agrees(clusters: Clusters) -> None:
    cluster = clusters.lab()
    cluster.apply()
    start_ingress_controller(cluster)
    cluster.write(workers=1)
    cluster.apply()
    check_spread(cluster)
    cluster.kubectl(
        "apply", "-f-", stdin=VOLUME + "  nodeSelector: {kubernetes.io/hostname: worker-1}\n"
    )  # cannot move
    cluster.kubectl("wait", "pod/holder", "--for=condition=Ready", "--timeout=300s")
    cluster.write(workers=0)
    for words in (["plan"], ["plan", "--prune", "--discard-volumes"]):
        assert "default/precious" in cluster.kfs(*words).stdout
    for words in (["plan", "--prune"], ["apply", "--prune", "--yes"]):
        assert "default/precious would be lost" in cluster.kfs(*words, status=1).stderr
    variables = cluster.environment | {"KFS_LAB_DIR": str(cluster.directory), "KFS_LAB_FILE": str(cluster.file)}
    assert "There is no terminal" in run(["make", "lab"], cwd=ROOT, env=variables, status=2).stderr
    refused = run(["make", "lab", "PRUNE=yes"], cwd=ROOT, env=variables, status=2)
    assert "default/precious would be lost" in refused.stderr
    assert cluster.get("pod", "holder")["status"]["phase"] == "Running"
    run(["make", "lab", "PRUNE=yes", "DISCARD_VOLUMES=yes"], cwd=ROOT, env=variables)
    assert list(list_nodes(cluster)) == ["master-1"]
