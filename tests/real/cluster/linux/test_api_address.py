"""api-address on two masters in one network. A server of files stands for each apiserver: it is ready while the file
`readyz` exists. `tests/search/provisioner/clusters/settings/test_settings_network.py` has real ones.
"""

import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import certifi
import pytest

from tests.support.cluster.linux.speaker import ADDRESS, NODES, PREFIX, WAIT_MAX_S, network, run, wait_for_holder

__all__ = ["network"]


@pytest.fixture
def services(network: None, tmp_path: Path) -> Iterator[dict[str, subprocess.Popen[bytes]]]:
    servers, started = [], {}
    for name, address in NODES.items():
        (tmp_path / name).mkdir()
        python = ["ip", "netns", "exec", f"{PREFIX}-{name}", sys.executable, "-m"]
        files = ["http.server", "--bind=127.0.0.1", f"--directory={tmp_path / name}", "6443"]
        servers.append(subprocess.Popen([*python, *files], stderr=subprocess.DEVNULL))
        flags = [f"--address={ADDRESS}", f"--node-name={name}", f"--node-ip={address}"]
        flags += ["--apiserver=http://127.0.0.1:6443", f"--certificate-authority={certifi.where()}"]
        started[name] = subprocess.Popen([*python, "k8sfromscratch.components.api_address", *flags])
    try:
        yield started
    finally:
        for process in (*servers, *started.values()):
            process.kill()
            process.wait()


def wait_until_released(name: str) -> None:
    limit_s = time.monotonic() + WAIT_MAX_S
    while run("ip", "-n", f"{PREFIX}-{name}", "address", "show", "to", ADDRESS):
        assert time.monotonic() < limit_s, f"{name} keeps the address"
        threading.Event().wait(0.1)


@pytest.mark.parametrize("event", ["not ready", "SIGTERM", "SIGKILL"])
def test_the_address_moves_to_a_ready_master(
    services: dict[str, subprocess.Popen[bytes]], tmp_path: Path, event: str
) -> None:
    (tmp_path / "node-1" / "readyz").touch()
    wait_for_holder({"node-1"}, ADDRESS)
    (tmp_path / "node-2" / "readyz").touch()
    if event == "not ready":
        (tmp_path / "node-1" / "readyz").unlink()
    else:
        services["node-1"].send_signal(signal.Signals[event])
        assert services["node-1"].wait(WAIT_MAX_S) == (0 if event == "SIGTERM" else -signal.SIGKILL)
    wait_for_holder({"node-2"}, ADDRESS, is_cached=True)
    wait_until_released("node-1")
