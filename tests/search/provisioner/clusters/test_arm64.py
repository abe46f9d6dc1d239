"""The files for arm64 machines run under qemu-user.

This emulates single programs. A container runtime does not work in it, so the test cannot create a cluster with pods.
"""

import io
import json
import shutil
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import build
from k8sfromscratch.provisioning.artifacts.environment import list_machine_trees
from k8sfromscratch.provisioning.artifacts.images import Image
from tests.support.provisioner.clusters.fixtures import run

QEMU = "qemu-aarch64-static"
CONTROL_PLANE = """
import platform
import k8sfromscratch.components.flannel.app, k8sfromscratch.components.kubelet.app, k8sfromscratch.components.proxy.app
import grpc, lmdb, uvloop
from k8sfromscratch import Cluster

with Cluster(nodes=1) as cluster:
    spec = {"containers": [{"name": "web", "image": "nginx"}]}
    cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec})
    print(platform.machine(), cluster.wait_for("pod/web", "Ready", timeout_s=600)["status"]["phase"])
"""


@pytest.fixture(scope="module", autouse=True)
def _needs_qemu(needs: Callable[..., None]) -> None:
    needs("qemu-aarch64-static", root=True)


def unpack(archive: bytes, root: Path) -> None:
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        tar.extraction_filter = lambda member, _: member  # Debian 12's Python lacks the argument `filter`
        tar.extractall(root)


def unpack_image(image: Image, root: Path) -> None:
    with tarfile.open(image.archive) as tar:
        (listed,) = json.load(tar.extractfile("manifest.json"))
        assert json.load(tar.extractfile(listed["Config"]))["architecture"] == "arm64"
        for layer in listed["Layers"]:
            unpack(tar.extractfile(layer).read(), root)


def emulate(root: Path, *words: str) -> str:
    shutil.copy(shutil.which(QEMU), root / QEMU)
    with_devices = 'mkdir -p "$0/dev" "$0/proc" && mount --rbind /dev "$0/dev" && mount --rbind /proc "$0/proc" && exec chroot "$0" "$@"'
    done = run(["unshare", "--mount", "sh", "-c", with_devices, str(root), f"/{QEMU}", *words])
    return done.stdout + done.stderr


def test_images_have_the_same_names_for_both_architectures() -> None:
    amd64, arm64 = (build.ensure(architecture=name, monitoring=True).images for name in ("amd64", "arm64"))
    assert [image.reference for image in amd64] == [image.reference for image in arm64]
    assert not {image.digest for image in amd64} & {image.digest for image in arm64}


@pytest.mark.parametrize(
    ("name", "command", "output"),
    [
        ("busybox", ["/bin/uname", "-m"], "aarch64"),
        ("pause", ["/bin/busybox", "sh", "-nv", "/pause"], "trap"),
        ("prometheus", ["/usr/bin/prometheus", "--version"], "linux/arm64"),
        ("addons", ["/usr/sbin/nginx", "-v"], "nginx version"),
        ("addons", ["/opt/k8sfromscratch/bin/python", "-m", "k8sfromscratch.components.dns", "--help"], "Corefile"),
    ],
)
def test_the_programs_of_the_images_run(tmp_path: Path, name: str, command: list[str], output: str) -> None:
    unpack_image(build.ensure(architecture="arm64", monitoring=True).image(name), tmp_path)
    assert output in emulate(tmp_path, *command)


def test_the_control_plane_runs_with_only_the_node_bundle(tmp_path: Path) -> None:
    (tmp_path / "tmp").mkdir()
    for tree in list_machine_trees(build.ensure("arm64").environment, is_master=True):
        shutil.copytree(tree, tmp_path, symlinks=True, dirs_exist_ok=True)
    assert "aarch64 Running" in emulate(tmp_path, "/opt/k8sfromscratch/bin/python", "-c", CONTROL_PLANE)
    for program in ("containerd", "runc"):  # crun executes itself again, which is then QEMU
        assert program in emulate(tmp_path, f"/opt/k8sfromscratch/runtime/bin/{program}", "--version")
