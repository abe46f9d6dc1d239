"""Measures what pods store, with the real `du`."""

import asyncio
from pathlib import Path

from k8sfromscratch.components.kubelet.pressure.pod_storage import measure_storage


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
