"""`kfs up --runtime native`: real pods without a container daemon, in a network namespace of the test."""

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.core.containers.cgroup_tree import list_possible_groups
from k8sfromscratch.embedded import native_node
from k8sfromscratch.embedded.native_node import unmount_left_volumes
from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.cgroups import find_group
from k8sfromscratch.linux.command import CommandError
from k8sfromscratch.native_runtime.images import ImageStore
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, write_archive
from tests.support.runtimes.busybox_image import make_busybox_layer

PODS = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - {name: app, image: "box:1", command: [httpd, -f, -v, -h, /etc, -p, "8080"]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
"""


@pytest.fixture
def network(needs) -> Iterator[list[str]]:
    """Returns the words that run a command in a new network namespace, whose bridges bypass packet rules by default."""
    needs("unshare", "nsenter", "kubectl", "nft", "iptables", "busybox", root=True)
    script = "ip link set lo up; echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables; echo ready; exec sleep 1000"
    with subprocess.Popen(["unshare", "--net", "sh", "-c", script], stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None
        holder.stdout.readline()
        yield ["nsenter", f"--net=/proc/{holder.pid}/ns/net"]
        holder.kill()


def test_the_next_cluster_unmounts_the_volumes_of_a_killed_one(needs, tmp_path: Path) -> None:
    needs(root=True)
    volume = tmp_path / "killed" / "volume"
    volume.mkdir(parents=True)
    unmount_left_volumes(tmp_path, volume.parent)
    with Directory.at(volume) as directory:
        mounts.mount_tmpfs(directory.descriptor)
    unmount_left_volumes(tmp_path, volume.parent)
    assert volume.is_mount(), "the same cluster continues"
    unmount_left_volumes(tmp_path, tmp_path / "next")
    assert not volume.is_mount()


def test_a_kernel_without_br_netfilter_is_reported(needs, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    needs("nft", "iptables", root=True)
    monkeypatch.setenv("PATH", os.environ["PATH"])  # restores it after the test
    monkeypatch.setattr(native_node, "BRIDGE_SETTINGS", tmp_path / "missing")
    monkeypatch.setattr(native_node, "run_command", run := AsyncMock(side_effect=CommandError("not found")))
    with pytest.raises(StartError, match="br_netfilter: not found"):
        asyncio.run(native_node.pod_network(tmp_path).__aenter__())
    run.assert_awaited_once_with("modprobe", "br_netfilter")


def test_pods_reach_each_other_by_name_and_leave_nothing(network: list[str], tmp_path: Path) -> None:
    write_archive(tmp_path / "image.tar", "docker.io/library/box:1", [make_busybox_layer(tmp_path)], ImageConfig())
    ImageStore(tmp_path / "root").load_archive(tmp_path / "image.tar")
    up = (*network, sys.executable, "-m", "k8sfromscratch.cli", "up", "--runtime=native", "--json")
    with subprocess.Popen([*up, f"--root={tmp_path}/root"], stdout=subprocess.PIPE, text=True) as cluster:
        assert cluster.stdout is not None
        state = json.loads(cluster.stdout.readline())

        def kubectl(*words: str, text: str = "") -> str:
            command = [*network, "kubectl", f"--kubeconfig={state['kubeconfig']}", *words]
            return subprocess.run(command, input=text, capture_output=True, text=True, check=True, timeout=100).stdout

        try:
            kubectl("apply", "--filename=-", text=PODS)
            kubectl("rollout", "status", "deployment/web", "--timeout=90s")
            pods = kubectl("get", "pods", "--output=name").split()
            for pod in pods:  # the Service gets each pod a moment after it is ready
                reached = f"wget -q -O - http://web/hostname | grep -qx {pod.removeprefix('pod/')}"
                kubectl("exec", pods[0], "--", "sh", "-c", f"until {reached}; do sleep 0.1; done")
            assert "response:200" in kubectl("logs", pods[1])
            uids = kubectl("get", "pods", "--output=jsonpath={.items[*].metadata.uid}").split()
        finally:
            cluster.terminate()
        assert cluster.wait(60) == 0
    assert [os.listdir(tmp_path / "root" / kind) for kind in ("sandboxes", "containers")] == [[], []]
    assert [find_group(list_possible_groups(uid)) for uid in uids] == [None, None]
    assert str(tmp_path) not in Path("/proc/self/mountinfo").read_text()
    assert "CNI" not in subprocess.run([*network, "iptables-save"], capture_output=True, text=True, check=True).stdout
    assert "kfs0" not in subprocess.run([*network, "ip", "link"], capture_output=True, text=True, check=True).stdout
