"""Published vulnerabilities of Kubernetes' kubelet that concern volumes, logs and other files of containers.

Each test does what the vulnerability describes, but with harmless files: `node` stands for the node's file system, and
a function of the test stands for the container that changes its volume.
"""

import asyncio
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from k8sfromscratch.components.kubelet.volumes.pod_volumes import Volumes
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from tests.support.cluster.security import cves_kubelet
from tests.support.cluster.security.cves_kubelet import SECRET
from tests.support.fakes.pod_machine import make_pod
from tests.support.fakes.pod_volumes import make_volumes

node = cves_kubelet.node


@pytest.fixture
def volumes(needs: Callable[..., None], tmp_path: Path) -> Iterator[Volumes]:
    needs(root=True)
    yield make_volumes(tmp_path)
    with Directory.at(tmp_path) as directory:
        mounts.unmount_below(directory)


def pod_with(volume: dict, **mount: str) -> dict:
    container = {"name": "app", "volumeMounts": [{"name": "v", "mountPath": "/v", **mount}]}
    return make_pod(container, volumes=[{"name": "v", **volume}])


def host_path(volumes: Volumes, pod: dict, container_path: str = "/v") -> Path:
    """Returns the path that the runtime mounts."""
    found = volumes.container_mounts(pod, pod["spec"]["containers"][0], 0, {})
    return next(Path(mount.host_path) for mount in found if mount.container_path == container_path)


def set_up(volumes: Volumes, pod: dict) -> None:
    asyncio.run(volumes.set_up(pod, {}, ()))


def test_cve_2017_1002101_a_sub_path_through_a_link(volumes: Volumes, node: Path) -> None:
    """A container creates a link to /, and another container mounts it as subPath."""
    set_up(volumes, pod_with({"emptyDir": {}}))
    (host_path(volumes, pod_with({"emptyDir": {}})) / "link").symlink_to(node)
    for sub_path in ("link", "link/etc", "link/new"):
        with pytest.raises(ConfigError, match="leads out of the volume"):
            host_path(volumes, pod_with({"emptyDir": {}}, subPath=sub_path))


def test_cve_2021_25741_a_sub_path_that_is_exchanged_after_the_check(volumes: Volumes, node: Path) -> None:
    """A container replaces the directory by a link after the kubelet checked it and before the runtime mounts it."""
    set_up(volumes, pod_with({"emptyDir": {}}))
    volume = host_path(volumes, pod_with({"emptyDir": {}}))
    mounted = host_path(volumes, pod_with({"emptyDir": {}}, subPath="a/etc"))
    shutil.rmtree(volume / "a")
    (volume / "a").symlink_to(node)
    assert (volume / "a" / "etc" / "passwd").read_text() == SECRET
    assert os.listdir(mounted) == []


def test_cve_2020_8557_a_container_that_fills_its_hosts_file(volumes: Volumes) -> None:
    """The file is on the node's disk, and no limit of the pod counts it. The same holds for termination messages."""
    pod = make_pod("app")
    volumes.write_hosts(pod, "127.0.0.1 localhost\n")
    paths = [host_path(volumes, pod, path) for path in ("/etc/hosts", "/dev/termination-log")]
    for path in paths:
        path.write_bytes(b"x" * (4 << 20))
    volumes.limit_files()
    assert [path.stat().st_size for path in paths] == [1 << 20, 4096]


def test_a_termination_message_that_is_a_link(volumes: Volumes, tmp_path: Path, node: Path) -> None:
    """Only a container that mounts the kubelet's own directory can do this."""
    pod = make_pod("app")
    path = host_path(volumes, pod, "/dev/termination-log")
    path.unlink()
    path.symlink_to(node / "etc" / "passwd")
    assert "symbolic links" in volumes.termination_message("u1", "app", 0)


def test_cve_2024_10220_git_repo_volumes_run_hooks_on_the_node(volumes: Volumes) -> None:
    with pytest.raises(ConfigError, match="volumes of type gitRepo are not supported"):
        set_up(volumes, pod_with({"gitRepo": {"repository": "https://git.example/r", "directory": "x"}}))
