"""Measures what pods store, with the real `du`."""

import asyncio
import subprocess
from pathlib import Path

from k8sfromscratch.components.kubelet.log_files import delete_logs
from k8sfromscratch.components.kubelet.pressure.pod_storage import measure_storage
from k8sfromscratch.node_interfaces.cri.container_usage import measure
from tests.support.cluster.kubelet.pod_storage import RuntimeWithoutContainers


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
