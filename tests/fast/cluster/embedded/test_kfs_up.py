"""Runs `kfs up` as a process: its output, its errors and its end."""

import asyncio
import json
import ssl
import subprocess
import sys
import urllib.request
from contextlib import suppress
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.embedded.cluster import Settings, cluster
from k8sfromscratch.storage.disk.wal import Wal
from k8sfromscratch.storage.interface import Unavailable
from k8sfromscratch.tools.up import find_storage_error
from tests.support.programs.kfs_process import kfs_up


def test_readyz_needs_no_credentials(tmp_path: Path) -> None:
    with kfs_up(tmp_path) as up:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with urllib.request.urlopen(f"{up.server}/readyz", context=context) as reply:
            assert reply.status == 200 and reply.read() == b"ok"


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


def test_a_damaged_store_results_in_one_line_and_no_traceback(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with kfs_up(tmp_path, "--data-dir", str(data)):
        pass
    (segment,) = (data / "etcd" / "wal").glob("*.wal")
    segment.write_bytes(b"?" + segment.read_bytes()[1:])
    done = subprocess.run(
        [sys.executable, "-m", "k8sfromscratch.cli", "up", "--data-dir", str(data)],
        capture_output=True,
        text=True,
        check=False,
    )
    assert (
        done.returncode == 1
        and done.stderr.startswith(f"kfs: the cluster's storage failed: {segment}: ")
        and done.stderr.count("\n") == 1
    )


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


@pytest.mark.parametrize(
    ("argv", "said"),
    [
        (["up", "--port", "99999"], "'99999' is not a port"),
        (["up", "--nodes", "many"], "'many' is not a number of nodes"),
        (["up", "--data-dir", "/proc/none"], "the cluster cannot start"),
        (["down"], "invalid choice"),
    ],
)
def test_wrong_arguments_result_in_one_line_and_no_traceback(argv: list[str], said: str) -> None:
    done = subprocess.run([sys.executable, "-m", "k8sfromscratch.cli", *argv], capture_output=True, text=True)
    assert done.returncode != 0
    assert said in done.stderr and "Traceback" not in done.stderr


INTERRUPTED_AT_THE_START = """
import asyncio, os, signal
from k8sfromscratch.cli import main
from k8sfromscratch.tools import up

async def interrupt_while_loading(arguments, folder, named):
    os.kill(os.getpid(), signal.SIGINT)
    await asyncio.sleep(60)

up._serve = interrupt_while_loading
raise SystemExit(main.main(["up"]))
"""


@pytest.mark.parametrize("command", ["status", "logs"])
def test_an_interrupt_while_a_command_loads_its_modules_shows_no_traceback(command: str) -> None:
    module = {"status": "rich.console", "logs": "k8sfromscratch.tools.inspection.logs"}[command]
    program = f"""
import os, signal, sys
from k8sfromscratch.cli import main

class Interrupt:
    def find_spec(self, name, *arguments):
        if name == {module!r}:
            os.kill(os.getpid(), signal.SIGINT)

sys.meta_path.insert(0, Interrupt())
raise SystemExit(main.main([{command!r}]))
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (130, "")


def test_an_interrupt_at_the_start_shows_no_traceback() -> None:
    done = subprocess.run(
        [sys.executable, "-c", INTERRUPTED_AT_THE_START], capture_output=True, text=True, timeout=60, check=False
    )
    assert (done.returncode, done.stderr) == (130, "")


def test_a_port_in_use_is_named(tmp_path: Path) -> None:
    with kfs_up(tmp_path) as up:
        port = up.server.rsplit(":", 1)[1]
        done = subprocess.run(
            [sys.executable, "-m", "k8sfromscratch.cli", "up", "--port", port], capture_output=True, text=True
        )
    assert done.returncode == 1 and "address already in use" in done.stderr and "Traceback" not in done.stderr
