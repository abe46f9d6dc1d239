"""`destroy` leaves own machines as they were before the first `apply`, apart from the documented list."""

import shutil

from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.machine_state import compare, read_state

POD = """
apiVersion: v1
kind: Pod
metadata: {name: mounts}
spec:
  containers:
    - name: main
      image: "localhost/kfs-busybox:1"
      imagePullPolicy: IfNotPresent
      command: [sleep, "3600"]
      ports: [{containerPort: 80, hostPort: 8088}]
      volumeMounts: [{name: host, mountPath: /data, subPath: data}]
  volumes: [{name: host, hostPath: {path: /srv}}]
  tolerations: [{operator: Exists}]
"""
FOREIGN = """
rm -rf /opt/k8sfromscratch && mkdir -p /srv/data && echo mine >/srv/data/file
echo '# mine' >>/etc/containerd/config.toml && systemctl enable --now containerd && ctr namespaces create mine
nft add table ip mine && iptables -A FORWARD -s 192.0.2.1 -j DROP && sync
"""
"""The machine has its own containerd and firewall rules, and files that a pod mounts. The lab's image contains our
environment, which is deleted.
"""
OWN_LIMITS = """
for each in instances=128 watches=4000000; do
    file=$(mktemp -p /run) && echo ${each#*=} >$file && mount --bind $file /proc/sys/fs/inotify/max_user_${each%=*}
done
"""
"""Files stand in for two limits that a container cannot change."""
READ_LIMITS = "cat /proc/sys/fs/inotify/max_user_*"


def test_destroy_restores_a_machine_with_other_software_also_without_the_state_directory(clusters: Clusters) -> None:
    machines = clusters.boot()
    cluster = clusters.own(machines)
    machines.ssh("master-1", FOREIGN + OWN_LIMITS)
    before = read_state(machines, "master-1")

    cluster.write(workers=[{"name": "absent", "address": "192.0.2.1", "ssh": {"host": "127.0.0.1", "port": 1}}])
    unreachable, refusal = cluster.apply(status=1)["failures"]
    assert (unreachable["machine"], unreachable["role"]) == ("absent", "Machine")
    assert "the deployment stops before any change" in refusal["cause"]
    assert compare(before, read_state(machines, "master-1")) == []

    cluster.write(workers=None)
    cluster.apply()
    assert machines.ssh("master-1", READ_LIMITS).split() == ["8192", "4000000"]
    assert machines.ssh("master-1", "systemctl show --value --property=LimitNOFILE containerd") == "1048576\n"
    assert cluster.kfs("ssh", "master-1", "hostname").stdout == "master-1\n"
    cluster.kubectl("apply", "-f", "-", stdin=POD)
    cluster.kubectl("wait", "pod/mounts", "--for=condition=Ready", "--timeout=300s")
    assert len(compare(before, read_state(machines, "master-1"))) > 100, "the comparison sees the cluster"

    cluster.write(name="another")
    assert f"belongs to the cluster {cluster.name}" in cluster.kfs("destroy", "--yes", status=1).stderr
    cluster.write(name=cluster.name)
    shutil.rmtree(cluster.directory)
    cluster.kfs("destroy", "--yes")
    assert compare(before, read_state(machines, "master-1")) == []
    assert machines.ssh("master-1", READ_LIMITS).split() == ["128", "4000000"]
    assert not cluster.directory.exists()
    cluster.kfs("destroy", "--yes")
