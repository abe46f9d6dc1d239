"""NFS volumes with a real server: Debian's nfs-kernel-server on the first master.

Machines that share the kernel of a host without NFS cannot mount these volumes. The pod's event then contains the reason.
`make soak` runs this test on virtual machines, which have a kernel of their own.
"""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import IMAGE

EXPORTED = "/srv/nfs"
INSTALL = "export DEBIAN_FRONTEND=noninteractive; apt-get update && apt-get install --yes --no-install-recommends"


@pytest.fixture(scope="module")
def server(lab: Lab) -> Iterator[str]:
    """Returns the address of the server."""
    master = lab.masters[0]
    if lab.has_nfs(master):
        export = f"{EXPORTED} *(rw,no_subtree_check,no_root_squash)"
        lab.ssh(
            master,
            f"{INSTALL} nfs-kernel-server && mkdir -p {EXPORTED} && echo '{export}' >/etc/exports && exportfs -ra",
            timeout_s=300,
        )
    yield str(lab.spec.machine(master).address)
    if lab.has_nfs(master):
        lab.ssh(master, f": >/etc/exports && exportfs -ra && rm -r /etc/exports {EXPORTED}")


def build_pod(name: str, node: str, command: str, volume: dict[str, Any]) -> dict[str, Any]:
    container = {
        "name": "app",
        "image": IMAGE,
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", command],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    spec = {"restartPolicy": "Never", "nodeSelector": {"kubernetes.io/hostname": node}, "containers": [container]}
    metadata = {"name": name}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {**spec, "volumes": [volume]}}


@pytest.mark.machine
def test_pods_of_all_workers_share_an_nfs_volume(lab: Lab, server: str, namespace: Namespace) -> None:
    """The first pod uses a claim, and the second one names the server in its spec."""
    modes, size = ["ReadWriteMany"], {"storage": "1Gi"}
    source = {"server": server, "path": EXPORTED}
    volume = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": namespace.name},
        "spec": {
            "accessModes": modes,
            "capacity": size,
            "mountOptions": ["nfsvers=4.1"],
            "nfs": source,
            "claimRef": {"namespace": namespace.name, "name": "data"},
            "storageClassName": "",
        },
    }
    spec = {"accessModes": modes, "resources": {"requests": size}, "storageClassName": ""}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": spec}
    claimed = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    writer = build_pod("writer", lab.workers[0], "echo hello >/data/file && grep ' /data ' /proc/mounts", claimed)
    namespace.apply(volume, claim, writer)
    try:
        if not lab.has_nfs(lab.workers[0]):
            events = ("events", "--for=pod/writer", "--watch")
            process = lab.kubectl_process("--namespace", namespace.name, *events)
            assert process.stdout is not None
            try:
                assert any(b"the kernel of this node has no NFS client" in line for line in process.stdout)
            finally:
                process.kill()
                process.communicate()
            return
        wait_for(namespace, "writer")
        assert "vers=4.1" in namespace.kubectl("logs", "writer")
        inline = {"name": "data", "nfs": {**source, "readOnly": True}}
        namespace.apply(build_pod("reader", lab.workers[-1], "cat /data/file; ! touch /data/x", inline))
        wait_for(namespace, "reader")
        assert namespace.kubectl("logs", "reader").startswith("hello\n")
    finally:
        namespace.kubectl("delete", "pods", "--all", "--timeout=60s", timeout_s=70)
        namespace.kubectl("delete", "pvc", "--all", "--timeout=60s", timeout_s=70)
        lab.kubectl("delete", "pv", namespace.name, "--timeout=60s", timeout_s=70)
    # A pod that has succeeded can be deleted before its node has unmounted the volumes.
    is_unmounted = f"for i in $(seq 30); do grep -q {EXPORTED} /proc/self/mountinfo || exit 0; sleep 1; done; exit 1"
    for worker in lab.workers:
        lab.ssh(worker, is_unmounted)


def wait_for(namespace: Namespace, pod: str) -> None:
    succeeded = "--for=jsonpath={.status.phase}=Succeeded"
    namespace.kubectl("wait", f"pod/{pod}", succeeded, "--timeout=60s", timeout_s=70)
