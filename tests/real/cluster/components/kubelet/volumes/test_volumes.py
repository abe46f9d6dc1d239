"""Volumes on disk with real mounts."""

import asyncio
import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.components.kubelet.volumes.pod_volumes import Volumes
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from tests.support.fakes.pod_machine import make_pod
from tests.support.fakes.pod_volumes import make_volumes


@pytest.fixture
def volumes(needs, tmp_path) -> Iterator[Volumes]:
    needs(root=True)
    yield make_volumes(tmp_path)
    with Directory.at(tmp_path) as directory:
        mounts.unmount_below(directory)


def set_up(volumes: Volumes, pod: dict) -> None:
    asyncio.run(volumes.set_up(pod, {}, ()))


def pod_with(volume: dict, **mount) -> dict:
    return make_pod(
        {"name": "app", "volumeMounts": [{"name": "v", "mountPath": "/v", **mount}]}, volumes=[{"name": "v", **volume}]
    )


def mounted(volumes: Volumes, pod: dict) -> dict[str, str]:
    return {
        m.container_path: m.host_path
        for m in volumes.container_mounts(pod, pod["spec"]["containers"][0], 0, {"WHO": "me"})
    }


def test_an_empty_dir_is_kept_until_the_pod_ends(volumes, tmp_path):
    pod = pod_with({"emptyDir": {}})
    set_up(volumes, pod)
    path = Path(mounted(volumes, pod)["/v"])
    assert path == tmp_path / "pods/u1/volumes/kubernetes.io~empty-dir/v"
    assert oct(path.stat().st_mode & 0o777) == "0o777"
    (path / "file").write_text("x")
    set_up(volumes, pod)
    assert (path / "file").read_text() == "x"
    asyncio.run(volumes.tear_down_volumes("u1"))
    assert not path.exists()
    assert volumes.termination_message("u1", "app", 0) == ""


def test_a_volume_in_memory_is_mounted_once_and_unmounted_before_its_deletion(volumes, tmp_path):
    pod = pod_with({"emptyDir": {"medium": "Memory", "sizeLimit": "2Mi"}})
    set_up(volumes, pod)
    path = Path(mounted(volumes, pod)["/v"])
    (path / "file").write_text("x")
    set_up(volumes, pod)
    assert (path / "file").read_text() == "x"
    assert mounts.mount_points(tmp_path) == [path]
    assert os.statvfs(path).f_blocks * os.statvfs(path).f_frsize == 2 << 20
    asyncio.run(volumes.remove_pod("u1"))
    assert mounts.mount_points(tmp_path) == []
    assert volumes.known_pods() == []


def test_nothing_is_deleted_at_a_mount_point(volumes, tmp_path, monkeypatch):
    kept = tmp_path / "kept"
    (kept / "below").mkdir(parents=True)
    pod = pod_with({"hostPath": {"path": str(kept)}}, subPath="below")
    (kept / "below" / "file").write_text("x")
    mounted(volumes, pod)
    monkeypatch.setattr(mounts, "unmount_below", lambda directory: None)
    with pytest.raises(OSError, match=r"cross-device|busy"):
        asyncio.run(volumes.remove_pod("u1"))
    monkeypatch.undo()
    assert (kept / "below" / "file").read_text() == "x"
    asyncio.run(volumes.remove_pod("u1"))
    assert (kept / "below" / "file").read_text() == "x"
    assert volumes.known_pods() == []


def test_a_sub_path_is_created_in_its_volume(volumes):
    pod = pod_with({"emptyDir": {}}, subPathExpr="$(WHO)/logs")
    set_up(volumes, pod)
    volume = Path(mounted(volumes, pod_with({"emptyDir": {}}))["/v"])
    path = Path(mounted(volumes, pod)["/v"])
    (path / "file").write_text("x")
    assert (volume / "me" / "logs" / "file").read_text() == "x"
    assert oct((volume / "me" / "logs").stat().st_mode & 0o777) == "0o777"


@pytest.mark.parametrize("escape", ["../x", "/etc", "out/passwd", "up/x", "new/../../x"])
def test_a_sub_path_outside_of_its_volume_is_rejected(volumes, escape):
    set_up(volumes, pod_with({"emptyDir": {}}))
    volume = Path(mounted(volumes, pod_with({"emptyDir": {}}))["/v"])
    (volume / "out").symlink_to("/etc")
    (volume / "up").symlink_to("..")
    with pytest.raises(ConfigError, match="leads out of the volume"):
        mounted(volumes, pod_with({"emptyDir": {}}, subPath=escape))


def test_a_sub_path_can_be_a_link_within_its_volume(volumes):
    set_up(volumes, pod_with({"emptyDir": {}}))
    volume = Path(mounted(volumes, pod_with({"emptyDir": {}}))["/v"])
    (volume / "releases" / "2").mkdir(parents=True)
    (volume / "releases" / "2" / "file").write_text("x")
    (volume / "releases" / "current").symlink_to("../releases/2")
    path = Path(mounted(volumes, pod_with({"emptyDir": {}}, subPath="releases/current/file"))["/v"])
    assert path.read_text() == "x"


@pytest.mark.parametrize("name", ["a\rb", "a\u2028b", os.fsdecode(b"\xff")], ids=ascii)
def test_a_sub_path_with_any_name_is_unmounted(volumes, tmp_path, name):
    pod = pod_with({"emptyDir": {}}, subPath=name)
    set_up(volumes, pod)
    mounted(volumes, pod)
    assert len(mounts.mount_points(tmp_path)) == 1
    asyncio.run(volumes.tear_down_volumes("u1"))
    assert mounts.mount_points(tmp_path) == []


def test_sub_paths_are_mounted_for_each_start_and_removed_by_a_restarted_kubelet(volumes, tmp_path):
    pod = pod_with({"emptyDir": {}}, subPath="a")
    set_up(volumes, pod)
    assert mounted(volumes, pod) == mounted(volumes, pod)
    assert len(mounts.mount_points(tmp_path)) == 1
    restarted = make_volumes(tmp_path)
    asyncio.run(restarted.tear_down_volumes("u1"))
    assert mounts.mount_points(tmp_path) == []
    assert sorted(os.listdir(tmp_path / "pods" / "u1")) == ["containers"]


@pytest.mark.parametrize("propagation", ["HostToContainer", "Bidirectional"])
def test_a_mount_below_a_removed_sub_path_stays_mounted_in_its_source(volumes, tmp_path, propagation):
    """A bind mount can share its mount events with its source. Then, unmounting one would also unmount the other."""
    source = tmp_path / "source"
    (source / "below").mkdir(parents=True)
    with Directory.at(tmp_path) as directory:
        with directory.locate("source") as found:
            mounts.bind(found, found)
        with directory.locate("source") as found:
            mounts.set_propagation(found, "Bidirectional")
        pod = pod_with({"hostPath": {"path": str(tmp_path)}}, subPath="source", mountPropagation=propagation)
        path = Path(mounted(volumes, pod)["/v"])
        with directory.locate("source/below") as found:
            mounts.mount_tmpfs(found)
        assert path / "below" in mounts.mount_points(tmp_path)
        asyncio.run(volumes.remove_pod("u1"))
        assert mounts.mount_points(tmp_path) == [source, source / "below"]


@pytest.mark.parametrize(
    ("kind", "made", "fits"),
    [
        ("", None, True),
        ("DirectoryOrCreate", None, True),
        ("FileOrCreate", None, True),
        ("Directory", None, False),
        ("Directory", "dir", True),
        ("File", "dir", False),
        ("File", "file", True),
        ("Socket", "file", False),
        ("Socket", "socket", True),
        ("CharDevice", "file", False),
    ],
)
def test_types_of_host_paths(volumes, tmp_path, kind, made, fits):
    path = tmp_path / "host"
    listener = socket.socket(socket.AF_UNIX)
    match made:
        case "dir":
            path.mkdir()
        case "file":
            path.touch()
        case "socket":
            listener.bind(str(path))
    pod = pod_with({"hostPath": {"path": str(path), "type": kind}})
    if fits:
        set_up(volumes, pod)
        assert mounted(volumes, pod)["/v"] == str(path)
    else:
        with pytest.raises(ConfigError, match="hostPath type check failed"):
            set_up(volumes, pod)
    listener.close()


def test_unsupported_volumes_are_rejected(volumes):
    with pytest.raises(ConfigError, match="medium 'HugePages', but the pod does not request huge pages"):
        set_up(volumes, pod_with({"emptyDir": {"medium": "HugePages"}}))
    with pytest.raises(ConfigError, match="is not one of the pod's"):
        mounted(volumes, make_pod({"name": "app", "volumeMounts": [{"name": "x", "mountPath": "/x"}]}))


def test_termination_messages_are_limited(volumes):
    pod = make_pod("app")
    set_up(volumes, pod)
    path = Path(mounted(volumes, pod)["/dev/termination-log"])
    path.write_bytes(b"x" * 5000)
    assert len(volumes.termination_message("u1", "app", 0)) == 4096


def test_large_files_of_containers_are_truncated(volumes, tmp_path):
    pod = make_pod("app")
    volumes.write_hosts(pod, "127.0.0.1 localhost\n")
    hosts, message = (Path(mounted(volumes, pod)[path]) for path in ("/etc/hosts", "/dev/termination-log"))
    volumes.limit_files()
    assert hosts.read_text() == "127.0.0.1 localhost\n"
    for path in (hosts, message):
        os.truncate(path, 8 << 20)
    volumes.limit_files()
    assert (hosts.stat().st_size, message.stat().st_size) == (1 << 20, 4096)


def test_mount_points_with_spaces(volumes, tmp_path):
    (tmp_path / "with space").mkdir()
    with Directory.at(tmp_path) as directory:
        with directory.locate("with space") as target:
            mounts.mount_tmpfs(target, size_bytes=1 << 20)
        assert mounts.mount_points(tmp_path) == [tmp_path / "with space"]
        mounts.unmount_below(directory)
        assert mounts.mount_points(tmp_path) == []
        with directory.locate("with space") as target, pytest.raises(OSError, match="with space"):
            mounts.unmount(target)


@pytest.mark.parametrize("written", ["./a/b", "a//b", "a/b/"])
def test_files_get_a_clean_path_and_directories_the_pods_group(volumes, written):
    pod = pod_with({"downwardAPI": {"items": [{"path": written, "fieldRef": {"fieldPath": "metadata.uid"}}]}})
    pod["spec"]["securityContext"] = {"fsGroup": 7}
    set_up(volumes, pod)
    path = Path(mounted(volumes, pod)["/v"])
    assert (path / "a/b").read_text() == "u1"
    found = [(status.st_mode & 0o7777, status.st_gid) for status in (path.stat(), (path / "a").stat())]
    assert found == [(0o3777, 7), (0o2755, 7)]


@pytest.mark.parametrize(("limits", "size_mib"), [({}, 64), ({"memory": "8Mi"}, 8)])
def test_a_volume_in_memory_is_as_large_as_the_pods_memory(volumes, limits, size_mib):
    pod = pod_with({"emptyDir": {"medium": "Memory", "sizeLimit": "1Ti"}})
    pod["spec"]["containers"][0]["resources"] = {"limits": limits}
    asyncio.run(volumes.set_up(pod, {"memory": "64Mi"}, ()))
    disk = os.statvfs(mounted(volumes, pod)["/v"])
    assert disk.f_blocks * disk.f_frsize == size_mib << 20


def test_a_sub_path_needs_its_variables(volumes):
    set_up(volumes, pod := pod_with({"emptyDir": {}}, subPathExpr="$(WHO)/$(OTHER)"))
    with pytest.raises(ConfigError, match=r"missing value for OTHER$"):
        mounted(volumes, pod)


def test_a_long_termination_message_keeps_its_end(volumes):
    set_up(volumes, pod := pod_with({"emptyDir": {}}))
    Path(mounted(volumes, pod)["/dev/termination-log"]).write_text("a" * 5000 + "end")
    for _ in range(2):
        assert volumes.termination_message("u1", "app", 0) == "a" * 4093 + "end"
        volumes.limit_files()


def test_a_file_of_the_node_keeps_its_time(volumes, tmp_path):
    (path := tmp_path / "file").touch()
    os.utime(path, (1, 1))
    set_up(volumes, pod_with({"hostPath": {"path": str(path), "type": "FileOrCreate"}}))
    assert path.stat().st_mtime == 1
