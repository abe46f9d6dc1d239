"""Measures what pods store, with the real `du`."""

import asyncio
import subprocess
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from k8sfromscratch.components.kubelet.log_files import delete_logs
from k8sfromscratch.components.kubelet.pressure.pod_storage import measure_storage
from k8sfromscratch.node_interfaces.cri.container_usage import measure


class RuntimeWithoutContainers:
    async def usage(self) -> list:
        return []


def test_a_pod_whose_name_is_too_long_for_a_directory_does_not_prevent_the_measurement(tmp_path: Path) -> None:
    pods = [
        {"metadata": {"namespace": "default", "name": name, "uid": uid}, "spec": {"containers": [{"name": "c"}]}}
        for uid, name in (("1", "web"), ("2", "a" * 253))
    ]
    (tmp_path / "default_web_1" / "c").mkdir(parents=True)
    (tmp_path / "default_web_1" / "c" / "0.log").write_text("a line")
    found = asyncio.run(measure_storage(pods, RuntimeWithoutContainers(), tmp_path, tmp_path, in_inodes=True))
    assert [found[uid].logs for uid in "12"] == [{"c": 2}, {"c": 0}]


def test_such_a_pod_has_no_logs_to_delete(tmp_path: Path) -> None:
    delete_logs(tmp_path / f"default_{'a' * 253}_2")
    assert not [*tmp_path.iterdir()]


def test_files_of_a_container_count_at_any_depth(tmp_path: Path) -> None:
    script = 'for _ in $(seq 18); do mkdir "$0"; cd -P "$0"; done; head -c 1000000 /dev/zero > file'
    subprocess.run(["bash", "-ec", script, "a" * 250], cwd=tmp_path, check=True)
    size_bytes, inodes = measure(str(tmp_path))
    assert size_bytes >= 1_000_000 and inodes == 20


def test_files_on_an_overlay_count_and_mounts_in_a_volume_do_not(tmp_path: Path, needs: Callable[..., None]) -> None:
    needs("mount", root=True)
    pod = {"metadata": {"uid": "1"}, "spec": {"containers": [], "volumes": [{"name": "v", "emptyDir": {}}]}}
    with ExitStack() as mounted:

        def mount(kind: str, point: Path, options: str = "rw") -> None:
            point.mkdir(parents=True)
            subprocess.run(["mount", "-t", kind, "-o", options, kind, point], cwd=tmp_path, check=True)
            mounted.callback(subprocess.run, ["umount", point], check=True)

        mount("tmpfs", tmp_path / "disk")
        for name in ("lower", "disk/upper", "disk/work"):
            (tmp_path / name).mkdir()
        mount("overlay", tmp_path / "root", "lowerdir=lower,upperdir=disk/upper,workdir=disk/work,xino=off")
        (root := tmp_path / "link").symlink_to("root")
        volume = root / "pods/1/volumes/kubernetes.io~empty-dir/v"
        for name in ("*", "a/[b] \\c"):
            mount("tmpfs", volume / name)
            (volume / name / "foreign").write_bytes(bytes(2 << 20))
        (volume / "own").write_bytes(bytes(1 << 20))
        found = asyncio.run(measure_storage([pod], RuntimeWithoutContainers(), root, root))
    assert found["1"].volumes["v"] >> 20 == 1
