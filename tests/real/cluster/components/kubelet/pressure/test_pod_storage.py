"""Measures what pods store, on real mounts."""

import asyncio
import subprocess
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from k8sfromscratch.components.kubelet.pressure.pod_storage import measure_storage
from tests.support.cluster.kubelet.pod_storage import RuntimeWithoutContainers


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
