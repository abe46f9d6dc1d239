"""kube-apiserver with `--workers=2`, as processes with our etcd."""

import http.client
import json
import os
import resource
import signal
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from tests.support.programs.etcd_cluster import until
from tests.support.programs.etcd_process import WITHIN_S, EtcdProcess
from tests.support.programs.ports import free_port

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
WATCHDOG_US = "5000000"
STUCK_IN_START = """
import os, signal
if "KFS_APISERVER_WORKER" in os.environ:
    signal.pause()
"""


@dataclass
class Workers:
    first: subprocess.Popen[bytes]
    port: int
    folder: Path

    @property
    def log(self) -> str:
        return (self.folder / "log").read_text()

    def find_second(self) -> int:
        """Waits until the second worker has opened its Unix socket or the first has ended. Returns its process ID.

        Raises OSError or ValueError if it has ended.
        """
        until(lambda: next(self.folder.glob("kfs-*/2"), self.first.poll()), "the second worker")
        return int(Path(f"/proc/{self.first.pid}/task/{self.first.pid}/children").read_text())

    def connect(self, paused: int) -> http.client.HTTPSConnection:
        """Returns a connection to the worker that is not `paused` meanwhile."""
        context = ssl.create_default_context(cafile=self.folder / "apiserver.crt")
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=WITHIN_S, context=context)
        os.kill(paused, signal.SIGSTOP)
        try:
            until(lambda: read_state(paused) == "T", "the pause")
            connection.connect()
        finally:
            os.kill(paused, signal.SIGCONT)
        return connection


def read_state(pid: int) -> str:
    """Returns the state of a process. That of an ended one is Z."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except (FileNotFoundError, ProcessLookupError):
        return "Z"


def send(connection: http.client.HTTPSConnection, path: str, body: Any = None) -> tuple[int, str]:
    headers = {"authorization": "Bearer secret", "content-type": "application/json"}
    connection.request("GET" if body is None else "POST", path, body and json.dumps(body), headers)
    response = connection.getresponse()
    return response.status, response.read().decode()


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    with EtcdProcess(tmp_path_factory.mktemp("etcd")) as process:
        yield process


@pytest.fixture
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Has a shorter path than `tmp_path`, because that of a Unix socket is limited."""
    return tmp_path_factory.mktemp("w")


@contextmanager
def start(etcd: EtcdProcess, folder: Path, **variables: str) -> Iterator[Workers]:
    (folder / "tokens.csv").write_text('secret,ann,1,"system:masters"\n')
    port = free_port()
    command = [sys.executable, "-m", "k8sfromscratch.components.apiserver", "--workers=2", "--bind-address=127.0.0.1"]
    command += [f"--etcd-servers=http://{etcd.endpoint}", f"--secure-port={port}", f"--cert-dir={folder}"]
    command += [f"--token-auth-file={folder / 'tokens.csv'}"]
    environment = {**os.environ, "TMPDIR": str(folder), **variables}
    with (
        (folder / "log").open("wb") as log,
        subprocess.Popen(command, stderr=log, env=environment, start_new_session=True) as process,
    ):
        try:
            resource.prlimit(process.pid, resource.RLIMIT_CORE, (0, 0))
            yield Workers(process, port, folder)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def test_the_workers_serve_one_port_and_stop_together(etcd: EtcdProcess, folder: Path) -> None:
    with start(etcd, folder) as workers:
        pid = workers.find_second()
        with closing(workers.connect(paused=pid)) as first, closing(workers.connect(workers.first.pid)) as second:
            for name, writer, reader in (("a", first, second), ("b", second, first)):
                assert send(writer, CONFIG_MAPS, {"metadata": {"name": name}})[0] == 201
                assert send(reader, f"{CONFIG_MAPS}/{name}")[0] == 200
            until(lambda: "[+]workers ok" in send(second, "/readyz?verbose")[1], "the check of the workers")

            metrics = until(lambda: ((found := send(first, "/metrics"))[0] == 200 and found[1]) or None, "the metrics")
            families = [each for each in text_string_to_metric_families(metrics) if each.name == "apiserver_request"]
            assert len(families) == 1
            created = {
                sample.labels["worker"]
                for sample in families[0].samples
                if (sample.labels["verb"], sample.labels["resource"]) == ("POST", "configmaps")
            }
            assert created == {"1", "2"}

            os.kill(pid, signal.SIGSTOP)
            status, text = send(first, "/livez")
            assert status == 500 and "[-]workers failed: worker 2 did not answer" in text
            os.kill(pid, signal.SIGCONT)
        workers.first.terminate()
        assert workers.first.wait(WITHIN_S) == 0 and read_state(pid) == "Z"
        assert "Traceback" not in workers.log and not list(folder.glob("kfs-*"))


def test_the_other_workers_stop_if_the_first_is_killed(etcd: EtcdProcess, folder: Path) -> None:
    with start(etcd, folder) as workers:
        pid = workers.find_second()
        workers.first.kill()
        until(lambda: read_state(pid) == "Z", "the end of the second worker")
        assert "Traceback" not in workers.log


def test_a_stuck_worker_ends_all_under_systemd(etcd: EtcdProcess, folder: Path) -> None:
    with start(etcd, folder, NOTIFY_SOCKET=str(folder / "systemd"), WATCHDOG_USEC=WATCHDOG_US) as workers:
        with suppress(OSError, ValueError):  # on a busy machine, the limit can pass without the pause
            os.kill(workers.find_second(), signal.SIGSTOP)
        assert workers.first.wait(WITHIN_S) == 1
        assert "Fatal Python error: Aborted" in workers.log and "worker 2 has ended with code -6" in workers.log


def test_a_worker_that_is_stuck_in_its_start_ends_all_under_systemd(etcd: EtcdProcess, folder: Path) -> None:
    (folder / "sitecustomize.py").write_text(STUCK_IN_START)
    variables = {"NOTIFY_SOCKET": str(folder / "systemd"), "WATCHDOG_USEC": WATCHDOG_US, "PYTHONPATH": str(folder)}
    with start(etcd, folder, **variables) as workers:
        assert workers.first.wait(WITHIN_S) == 1
        assert "sitecustomize.py" in workers.log and "worker 2 has ended with code -6" in workers.log
