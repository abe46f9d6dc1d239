"""Damaged machines of the provider `ssh`, with the default add-ons. Each test follows the printed advice."""

import base64
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from k8sfromscratch.machine_tool.layout import PYTHON, VOLUMES
from k8sfromscratch.provisioning.artifacts.debian import Archive
from tests.search.provisioner.clusters.damaged.checking import check, require_causes, wait_until_healthy
from tests.support.provisioner.clusters.dead_machines import VOLUME
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, Machines
from tests.support.provisioner.clusters.members import list_nodes
from tests.support.provisioner.clusters.waiting import wait_until

SECOND_RUNTIME = """
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.second]
runtime_type = "io.containerd.runc.v2"
"""
SECOND_POD = """
{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: second}, handler: second}
---
apiVersion: v1
kind: Pod
metadata: {name: second}
spec:
  runtimeClassName: second
  restartPolicy: Never
  containers: [{name: main, image: "localhost/kfs-busybox:1", imagePullPolicy: Never, command: ["true"]}]
"""
EXPIRE = """
import json, sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.pki import renewal
from k8sfromscratch.core.lifecycle.renewal import is_issued_by

folder = Path("/etc/kubernetes")
for signer in renewal._read_signers(Path("/dev/stdin")).values():
    for name, held in renewal._read_certificates(folder).items():
        if is_issued_by(held, signer.certificate):
            renewal._install(folder, name, held, pki.extend(held, signer, timedelta(seconds=1), datetime.now(UTC)))
"""


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Cluster:
    """Each test leaves it healthy. worker-2 is a spare machine."""
    machines = clusters.boot(workers=2, LAB_DISK_GB="4")
    cluster = clusters.own(machines, workers=[machines.listed("worker-1")], containerd_config=SECOND_RUNTIME)
    cluster.apply()
    return cluster


def test_a_second_runtime_stays(cluster: Cluster) -> None:
    cluster.kubectl("apply", "-f-", stdin=f"---{SECOND_POD}")
    cluster.kubectl("wait", "pod/second", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=180s")
    cluster.kubectl("delete", "-f-", stdin=f"---{SECOND_POD}")
    cluster.kfs("plan", "--exit-code")


def test_a_writer_that_would_fill_etcd_is_named_and_gets_a_larger_quota(cluster: Cluster) -> None:
    cluster.write(etcd_flags="--quota-backend-bytes=16000000")
    cluster.apply()
    cluster.kubectl("create", "namespace", "large")

    def create(name: str, status: int | None) -> str:
        command = ("-n", "large", "create", "configmap", name, "--from-file=a=/dev/stdin")
        return cluster.kubectl(*command, stdin=base64.b64encode(os.urandom(750_000)).decode(), status=status)

    assert not all(create(f"c{number}", None) for number in range(60))
    wait_until(lambda: any("configmaps large/c" in finding["cause"] for finding in check(cluster)["findings"]))
    require_causes(cluster)
    cluster.write(etcd_flags="--quota-backend-bytes=1000000000")
    cluster.apply()
    create("another", 0)
    cluster.kubectl("delete", "namespace", "large")
    cluster.kubectl("-n", "kube-system", "delete", "events", "--field-selector=reason=HeavyWriter")


def test_a_claim_that_fills_the_masters_disk_can_be_deleted(cluster: Cluster) -> None:
    placement = "  nodeSelector: {kubernetes.io/hostname: master-1}\n  tolerations: [{operator: Exists}]\n"
    filling = 'volumeMounts: [{name: data, mountPath: /d}], command: [sh, -c, "while :; do cat /dev/zero >>/d/f; sleep .01; done"]'
    objects = VOLUME.replace('command: [sleep, "9999"]', filling).replace("busybox", cluster.busybox) + placement
    cluster.kubectl("apply", "-f-", stdin=objects)
    wait_until(lambda: cluster.ssh("master-1", f"ls {VOLUMES}/pvc-*/f", status=None), 300)
    # The disk is full before the eviction, and stays full meanwhile. containerd then cannot record the pod's end.
    refill = "for _ in $(seq 400); do cat /dev/zero >>f; sleep .05; done"
    cluster.ssh("master-1", f"cd {VOLUMES}/pvc-* && {{ fallocate -l 5G f; {refill}; }}")
    cluster.ssh("master-1", "systemctl restart etcd")
    wait_until(lambda: cluster.kubectl("get", "--raw=/readyz", status=None) == "ok")
    for _ in range(5):
        cluster.kubectl("create", "configmap", "written", "--from-file=a=/dev/stdin", stdin="x" * 900_000)
        cluster.kubectl("delete", "configmap", "written")
    require_causes(cluster, r"the disk of master-1 is full .* Its largest volume is pvc-\S+ with \d{4} MB")
    assert "free some space" in cluster.kfs("apply", status=1).stderr
    cluster.kubectl("delete", "-f-", "--timeout=240s", stdin=objects)
    wait_until(lambda: not cluster.ssh("master-1", f"ls {VOLUMES}"), 300)
    cluster.kubectl("wait", "node/master-1", "--for=condition=DiskPressure=False", "--timeout=420s")
    wait_until_healthy(cluster)


def test_expired_certificates_are_replaced(cluster: Cluster) -> None:
    keys = cluster.ssh("master-1", "cat /etc/kubernetes/keys.json")
    for machine in ("worker-1", "master-1"):
        cluster.ssh(machine, f"systemctl stop renew-certificates.timer && {PYTHON} -c '{EXPIRE}'", stdin=keys)
        cluster.ssh(
            machine, "rm -f /var/lib/kubelet/pki/*; sleep 2; systemctl restart 'kube*.service' 'etc[d].service'"
        )
    require_causes(
        cluster, *(f"the certificate .* of {name} has expired .* apply`" for name in ("master-1", "worker-1"))
    )
    cluster.apply()
    wait_until_healthy(cluster)


def test_a_wrong_clock_is_named(cluster: Cluster) -> None:
    """The machines share the kernel's clock, so libfaketime shifts the time of the sessions of SSH."""
    tree = Archive("trixie", "amd64").extract(["libfaketime"])
    library = next(entry.content for path, entry in tree.entries.items() if path.endswith("/libfaketimeMT.so.1"))
    setting, file = "SetEnv LD_PRELOAD=/usr/lib/faketime.so FAKETIME=+1h", "/etc/ssh/sshd_config.d/clock.conf"
    plant = f"cat >/usr/lib/faketime.so && echo {setting} >{file} && systemctl restart ssh"
    subprocess.run(cluster.access("worker-1").argv(plant), input=library, check=True)
    try:
        require_causes(cluster, r"the clock of worker-1 differs by \+3[56]\d\d s")
        assert "worker-1: the clock differs" in cluster.kfs("apply", status=1).stderr
    finally:
        cluster.ssh("worker-1", f"rm {file} && systemctl restart ssh")


@contextmanager
def hanging(machines: Machines, name: str) -> Iterator[None]:
    """Its kernel still accepts connections, but SSH and the kubelet respond to nothing. It then gets a restart."""
    machines.ssh(name, "systemctl kill --signal=STOP --kill-whom=main kubelet ssh")
    try:
        yield
    finally:
        machines.power_off(name)
        machines.start(name)


def test_two_administrators_change_the_machines_while_one_hangs(cluster: Cluster, tmp_path: os.PathLike) -> None:
    machines, first = cluster.machines, cluster.environment
    with hanging(machines, "worker-1"):
        require_causes(cluster, "worker-1 is down or hangs")
        cluster.environment = first | {"KFS_STATE_DIR": str(tmp_path)}
        try:
            cluster.kfs("take-over")
            cluster.write(workers=[machines.listed("worker-1"), machines.listed("worker-2")])
            assert "add --skip-unreachable" in cluster.kfs("apply", status=1).stderr
            assert "worker-2" in cluster.kfs("plan", "--skip-unreachable").stdout
            cluster.apply("--skip-unreachable")
        finally:
            cluster.environment = first
            cluster.write(workers=[machines.listed("worker-1")])
        assert "worker-2" in list_nodes(cluster)
        cluster.apply("--skip-unreachable", "--prune")
        assert "worker-2" not in list_nodes(cluster) and not cluster.ssh("worker-2", "ls /opt", status=None)
    assert "worker-1 has missed a deployment" in str(check(cluster)["findings"])
    cluster.apply()
    wait_until_healthy(cluster)


def test_each_machine_is_updated_and_rebooted(cluster: Cluster) -> None:
    names = ("master-1", "worker-1")
    for name in names:
        # dpkg's record makes a small package look outdated.
        cluster.ssh(
            name,
            "touch /run/before; sed -i '/^Package: hostname$/,/^$/s/^Version: .*/Version: 1/' /var/lib/dpkg/status",
        )
    with cluster.machines.starting_again():
        assert "Rebooted: master-1, worker-1" in cluster.kfs("reboot", "--update", "--yes").stderr
    for name in names:
        assert cluster.ssh(name, "test ! -e /run/before && dpkg-query -Wf '${Version}' hostname") != "1"
    wait_until_healthy(cluster)
