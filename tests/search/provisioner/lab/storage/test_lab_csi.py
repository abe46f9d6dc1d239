"""The example of a CSI driver on the lab's machines: volumes of pods, and snapshots."""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.provisioner.lab.csi_example import DRIVER, STORAGE, installed_driver, wait_for_registration
from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.volumes import database
from tests.support.provisioner.lab.workloads import IMAGE


@pytest.fixture(scope="module")
def driver(lab: Lab) -> Iterator[None]:
    with installed_driver(lab):
        yield


@pytest.fixture(autouse=True)
def _delete_volumes(lab: Lab, driver: None, namespace: Namespace) -> Iterator[None]:
    """Deletes the volumes of each test while the driver still runs."""
    yield
    namespace.delete_all("statefulsets,pods,volumesnapshots,pvc")
    lab.wait_until(
        lambda: all(volume["spec"].get("storageClassName") != "files" for volume in lab.get("pv")["items"]),
        "the driver's volumes are deleted",
    )


def test_pods_keep_their_volumes(lab: Lab, driver: None, namespace: Namespace) -> None:
    """The volumes outlive the pods, grow, and are deleted with their claims."""
    workload = database("db")
    workload["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = "files"
    for starts in (1, 2):
        namespace.apply(workload)
        namespace.kubectl("rollout", "status", "statefulset/db", "--timeout=120s", timeout_s=130)
        lines = namespace.kubectl("exec", "db-0", "--", "cat", "/data/starts").split()
        assert lines == ["db-0"] * starts
        namespace.kubectl("delete", "statefulset", "db")
        namespace.kubectl("wait", "pods", "-l", "app=db", "--for=delete", "--timeout=60s", timeout_s=70)
    patch = '{"spec":{"resources":{"requests":{"storage":"2Gi"}}}}'
    namespace.kubectl("patch", "pvc", "data-db-0", "--patch", patch)
    grown = "--for=jsonpath={.status.capacity.storage}=2Gi"
    namespace.kubectl("wait", "pvc/data-db-0", grown, "--timeout=60s", timeout_s=70)
    volumes = [claim["spec"]["volumeName"] for claim in namespace.get("pvc")["items"]]
    namespace.kubectl("delete", "pvc", "--all", "--timeout=60s", timeout_s=70)
    for name in volumes:
        lab.kubectl("wait", f"pv/{name}", "--for=delete", "--timeout=60s", timeout_s=70)
    for worker in lab.workers:
        assert lab.ssh(worker, f"ls {STORAGE}/volumes") == ""
    lab.wait_until(
        lambda: all(DRIVER not in lab.ssh(worker, "cat /proc/self/mountinfo") for worker in lab.workers),
        "the driver's volumes are unmounted",
    )


def test_a_snapshot_is_restored(lab: Lab, driver: None, namespace: Namespace) -> None:
    group = "snapshot.storage.k8s.io"
    policy = {"driver": DRIVER, "deletionPolicy": "Delete"}
    snapshot_class = {
        "apiVersion": f"{group}/v1",
        "kind": "VolumeSnapshotClass",
        "metadata": {"name": "files"},
        **policy,
    }

    def claim(name: str, **more: Any) -> dict[str, Any]:
        resources = {"requests": {"storage": "1Gi"}}
        spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": "files", "resources": resources, **more}
        return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}

    def pod(name: str, command: str, node: str) -> dict[str, Any]:
        mounts = [{"name": "data", "mountPath": "/data"}]
        container = {"name": "app", "image": IMAGE, "imagePullPolicy": "IfNotPresent", "volumeMounts": mounts}
        volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
        spec = {
            "restartPolicy": "Never",
            "nodeSelector": {"kubernetes.io/hostname": node},
            "containers": [{**container, "command": ["sh", "-c", command]}],
        }
        return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {**spec, "volumes": volumes}}

    def run(name: str, command: str) -> str:
        """Runs on the first worker, since a copy must be on the node of its source."""
        namespace.apply(pod(name, command, lab.workers[0]))
        namespace.kubectl(
            "wait", f"pod/{name}", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=60s", timeout_s=70
        )
        return namespace.kubectl("logs", name)

    spec = {"volumeSnapshotClassName": "files", "source": {"persistentVolumeClaimName": "old"}}
    snapshot = {"apiVersion": f"{group}/v1", "kind": "VolumeSnapshot", "metadata": {"name": "before"}, "spec": spec}
    namespace.apply(claim("old"), snapshot_class)
    run("old", "echo hello >/data/file")
    namespace.apply(snapshot)
    ready = "--for=jsonpath={.status.readyToUse}=true"
    namespace.kubectl("wait", "volumesnapshots/before", ready, "--timeout=60s", timeout_s=70)
    namespace.apply(claim("new", dataSource={"apiGroup": group, "kind": "VolumeSnapshot", "name": "before"}))
    assert run("new", "cat /data/file") == "hello\n"


def test_a_restarted_driver_registers_again(lab: Lab, driver: None) -> None:
    """The old pods may still be ending when the new ones start."""
    pods = ("-n", "kube-system", "delete", "pods", "-l", "app=csi-files")
    lab.kubectl(*pods, "--wait=false")
    lab.kubectl("-n", "kube-system", "rollout", "status", "ds/csi-files", "--timeout=120s", timeout_s=130)
    wait_for_registration(lab)
