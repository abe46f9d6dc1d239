"""Real pressure on the memory and the disk of one worker. Its limits protect the host and the other machines."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, make_layer, write_archive
from k8sfromscratch.tools.testing.machines import Machines
from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import IMAGE, idle

MI = 1 << 20
DROP_IN = "/run/systemd/system/kubelet.service.d/pressure.conf"
KEEP_NO_NEW_IMAGES = f"""
mkdir -p $(dirname {DROP_IN})
(echo [Service]; echo ExecStart=; sed -n '/^ExecStart=/,/[^\\\\]$/p' /etc/systemd/system/kubelet.service) >{DROP_IN}
sed -i '$s/$/ --minimum-image-ttl-duration=0s/' {DROP_IN}
systemctl daemon-reload && systemctl restart kubelet
"""


@pytest.fixture
def worker(lab: Lab, namespace: Namespace) -> Iterator[str]:
    """A worker without pressure. The restart of its kubelet ends the conditions, which would stay for five minutes."""
    worker = lab.workers[-1]
    yield worker
    namespace.delete_all("pods")
    lab.ssh(worker, f"rm -f {DROP_IN}; systemctl daemon-reload; systemctl restart kubelet")
    for condition in ("MemoryPressure", "DiskPressure"):
        wait_for(lab, worker, condition, "False")
    lab.start_worker(worker)


def wait_for(lab: Lab, node: str, condition: str, status: str = "True") -> None:
    words = ("wait", f"node/{node}", f"--for=condition={condition}={status}", "--timeout=120s")
    lab.kubectl(*words, timeout_s=130)


def consumer(name: str, node: str, *, request_mi: int, priority_class: str = "") -> dict[str, Any]:
    """Returns a pod with a volume in memory, which counts as memory of its container."""
    pod = idle(name, node=node)
    (container,) = pod["spec"]["containers"]
    container["resources"] = {"requests": {"memory": f"{request_mi}Mi"}}
    container["volumeMounts"] = [{"name": "memory", "mountPath": "/memory"}]
    pod["spec"]["volumes"] = [{"name": "memory", "emptyDir": {"medium": "Memory"}}]
    return pod | ({"spec": {**pod["spec"], "priorityClassName": priority_class}} if priority_class else {})


def test_memory_pressure_evicts_the_pod_that_exceeds_its_request_most(
    lab: Lab, namespace: Namespace, worker: str
) -> None:
    urgent = f"{namespace.name}-urgent"
    lab.kubectl("create", "priorityclass", urgent, "--value=1000")
    try:
        namespace.apply(
            consumer("within-request", worker, request_mi=300),
            consumer("urgent", worker, request_mi=10, priority_class=urgent),
            consumer("small", worker, request_mi=10),
            consumer("large", worker, request_mi=10),
        )
        namespace.kubectl("wait", "pod", "--all", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
        for name, size_mi in (("within-request", 250), ("urgent", 300), ("small", 100)):
            use_memory(namespace, name, size_mi)
        summary = json.loads(lab.kubectl("get", "--raw", f"/api/v1/nodes/{worker}/proxy/stats/summary"))
        # The reserve of the services gives all pods together a lower limit than that of the machine.
        (pods,) = (each for each in summary["node"]["systemContainers"] if each["name"] == "pods")
        available = min(each["memory"]["availableBytes"] for each in (summary["node"], pods))
        use_memory(namespace, "large", available // MI - 60)
        failed = "--for=jsonpath={.status.phase}=Failed"
        namespace.kubectl("wait", "pod/large", failed, "--timeout=120s", timeout_s=130)
        status = namespace.get("pod", "large")["status"]
        assert status["reason"] == "Evicted"
        assert "The node was low on resource: memory. Threshold quantity: 100Mi, available: " in status["message"]
        assert "Container shell was using" in status["message"]
        wait_for(lab, worker, "MemoryPressure")
        tainted = "--for=jsonpath={.spec.taints[0].key}=node.kubernetes.io/memory-pressure"
        lab.kubectl("wait", f"node/{worker}", tainted, "--timeout=30s")
        phases = {pod["metadata"]["name"]: pod["status"]["phase"] for pod in namespace.get("pods")["items"]}
        assert phases == {"within-request": "Running", "urgent": "Running", "small": "Running", "large": "Failed"}
    finally:
        lab.kubectl("delete", "priorityclass", urgent)


def use_memory(namespace: Namespace, pod: str, size_mi: int) -> None:
    namespace.kubectl("exec", pod, "--", "dd", "if=/dev/zero", "of=/memory/file", "bs=1M", f"count={size_mi}")


def test_a_disk_full_of_images_is_cleaned_before_a_pod_is_evicted(
    lab: Lab, namespace: Namespace, worker: str, kfs_machines: Machines, tmp_path: Path
) -> None:
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree" / "data").write_bytes(os.urandom(200 * MI))
    layer = make_layer(tmp_path / "tree", tmp_path / "layer.tar.gz")
    name = "docker.io/library/unused:1"
    write_archive(tmp_path / "unused.tar", name, [layer], ImageConfig())
    argv = lab.ssh_argv(worker, "ctr --namespace k8s.io images import -")
    with (tmp_path / "unused.tar").open("rb") as archive:
        import_image(argv, archive)
    namespace.apply(idle("app", node=worker))
    namespace.kubectl("wait", "pod/app", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    capacity = int(lab.ssh(worker, "df --block-size=1 --output=size / | tail -n 1"))
    # The kubelet reclaims space if less than 15 % are available. Without the image, more are.
    kfs_machines.fill_disk(worker, free_bytes=capacity * 15 // 100 - 50 * MI)
    lab.ssh(worker, KEEP_NO_NEW_IMAGES)
    wait_for(lab, worker, "DiskPressure")
    wait = ("--namespace", namespace.name, "wait", "pod/app", "--for=jsonpath={.status.phase}=Failed", "--timeout=25s")
    assert lab.kubectl_result(*wait).returncode != 0, "the pod was evicted"
    images = lab.ssh(worker, "ctr --namespace k8s.io images list --quiet").split()
    assert name not in images
    assert IMAGE in images


def import_image(argv: list[str], archive: Any) -> None:
    subprocess.run(argv, stdin=archive, check=True, capture_output=True, timeout=120)
