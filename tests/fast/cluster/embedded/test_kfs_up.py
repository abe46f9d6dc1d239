"""Runs `kfs up` as a process: its output, its errors and its end."""

import asyncio
import json
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.disk.wal import Wal
from k8sfromscratch.embedded.cluster import Settings, cluster
from k8sfromscratch.storage.interface import Unavailable
from k8sfromscratch.tools.up import find_storage_error


def test_json_output_is_one_line_when_the_cluster_is_ready() -> None:
    with subprocess.Popen(
        [sys.executable, "-m", "k8sfromscratch.cli", "up", "--json", "--host=0.0.0.0"],
        stdout=subprocess.PIPE,
        text=True,
    ) as process:
        assert process.stdout is not None
        ready = json.loads(process.stdout.readline())
        config = yaml.safe_load(Path(ready["kubeconfig"]).read_text())
        assert config["clusters"][0]["cluster"]["server"] == ready["server"] and ready["ready_s"] > 0
        assert config["users"][0]["user"]["token"] == ready["token"] and Path(ready["ca_file"]).is_file()
        assert ready["server"].startswith("https://127.0.0.1:")
        process.terminate()
        assert process.stdout.read() == "" and process.wait() == 0


def test_a_store_that_fails_ends_the_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def broken(log: Wal, *_: object) -> None:
        raise OSError(28, "No space left on device")

    async def scenario() -> None:
        async with asyncio.timeout(60), cluster(Settings(tmp_path, "token", durable=True, nodes=0), Env()) as running:
            monkeypatch.setattr(Wal, "append", broken)
            with suppress(ApiError):
                await running.client.create(
                    CONFIG_MAPS,
                    {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "default"}},
                )
            await asyncio.Event().wait()

    with pytest.raises(ExceptionGroup) as ended:
        asyncio.run(scenario())
    failed, rest = ended.value.split(Unavailable)
    assert (
        rest is None
        and failed is not None
        and "the write-ahead log failed: [Errno 28] No space left on device" in str(find_storage_error(ended.value))
    )
