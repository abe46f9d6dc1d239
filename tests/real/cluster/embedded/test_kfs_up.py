"""Runs `kfs up` as users do: as a process, with kubectl, ended by an interrupt."""

import json
import shutil
import signal
import ssl
import subprocess
import sys
import urllib.request
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.cli.main import COMMANDS, build_parser
from tests.support.programs.kfs_process import kfs_up


def test_readyz_needs_no_credentials(tmp_path: Path) -> None:
    with kfs_up(tmp_path) as up:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with urllib.request.urlopen(f"{up.server}/readyz", context=context) as reply:
            assert reply.status == 200 and reply.read() == b"ok"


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
    module = f"k8sfromscratch.{COMMANDS[command][0]}"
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


@pytest.fixture
def tools(needs: Callable[..., None]) -> None:
    needs("kubectl")


def test_a_deployment_becomes_ready_and_the_process_ends_cleanly(tools: None, tmp_path: Path) -> None:
    with kfs_up(tmp_path, "--nodes", "2") as up:
        up.run("kubectl", "create", "deployment", "web", "--image=nginx", "--replicas=3")
        up.run("kubectl", "rollout", "status", "deployment/web", "--timeout=30s")
        pods = json.loads(up.run("kubectl", "get", "pods", "-o", "json"))["items"]
        assert [p["status"]["phase"] for p in pods] == ["Running"] * 3
        assert len({p["status"]["podIP"] for p in pods}) == 3
        listed = up.run("kubectl", "get", "nodes")
        assert listed.split()[:5] == ["NAME", "STATUS", "ROLES", "AGE", "VERSION"]
        assert listed.count("Ready") == 2 and KUBERNETES_VERSION in listed
    assert not up.kubeconfig.exists(), "an in-memory cluster leaves nothing behind"


def test_a_followed_log_does_not_delay_the_end(tools: None, tmp_path: Path) -> None:
    with kfs_up(tmp_path) as up:
        up.run("kubectl", "run", "web", "--image=nginx")
        up.run("kubectl", "wait", "--for=condition=Ready", "pod/web", "--timeout=30s")
        command = ["kubectl", "logs", "--follow", "web"]
        with subprocess.Popen(command, env=up.environment, stdout=subprocess.PIPE) as following:
            assert following.stdout is not None and following.stdout.readline()
            up.process.send_signal(signal.SIGINT)
            assert up.process.wait(timeout=30) == 0


def test_a_cluster_can_serve_on_an_ipv6_address(tools: None, tmp_path: Path) -> None:
    with kfs_up(tmp_path, "--host=::1") as up:
        assert up.server.startswith("https://[::1]:") and up.run("kubectl", "get", "--raw=/readyz") == "ok"
    with pytest.raises(SystemExit):
        build_parser(["up"]).parse_args(["up", "--host=localhost"])


def test_a_data_directory_keeps_the_data_and_the_access(tools: None, tmp_path: Path) -> None:
    data, copy = tmp_path / "data", tmp_path / "copy"
    with kfs_up(tmp_path, "--data-dir", str(data), "--nodes=2") as up:
        up.run("kubectl", "create", "configmap", "kept", "--from-literal=a=b")
        assert up.kubeconfig == data / "admin.kubeconfig"
        copy.write_bytes(up.kubeconfig.read_bytes())
    with kfs_up(tmp_path, "--data-dir", str(data)) as up:
        read = ["get", "configmap", "kept", "-o", "jsonpath={.data.a}"]
        assert up.run("kubectl", f"--kubeconfig={copy}", *read) == "b"
        assert up.kubeconfig.stat().st_mode & 0o777 == 0o600
        assert (data / "nodes").read_text() == "2\n"
        # Another cluster uses the port in the meantime.
        shutil.copytree(data / "pki", tmp_path / "other" / "pki")
        shutil.copy(copy, tmp_path / "other" / "admin.kubeconfig")
        with kfs_up(tmp_path / "other", "--data-dir", str(tmp_path / "other")) as other:
            assert other.server != up.server and other.run("kubectl", "get", "--raw=/readyz") == "ok"
