"""The user's SSH configuration and agent apply to `@own` as they do to `ssh`, with a real server."""

import io
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from pyinfra.api import Config, Host, Inventory, State, StringCommand
from pyinfra.api.exceptions import ConnectError

from tests.support.provisioner.clusters.fixtures import Clusters, Machines


@pytest.fixture(scope="module")
def own(clusters: Clusters) -> Machines:
    return clusters.boot(release="trixie")


@contextmanager
def connect(own: Machines, *lines: str, **data: Any) -> Iterator[Host]:
    """Connects to the alias `machine`. The lines come first in the configuration, and override the others."""
    file = own.directory / "ssh_config"
    address = own.addresses["master-1"]
    usual = (f"HostName {address}", "User admin", f"UserKnownHostsFile {own.known_hosts}")
    key = () if "ssh_key" in data else (f"IdentityFile {own.key}",)
    file.write_text("\n".join((*lines, "Host *", *usual, *key, "")))
    inventory = Inventory(([("@own/machine", {"ssh_config_file": str(file), **data})], {}))
    State(inventory, Config())
    (host,) = inventory
    host.connect(show_errors=False, raise_exceptions=True)
    try:
        yield host
    finally:
        host.disconnect()


def run(host: Host, command: str, **arguments: Any) -> str:
    succeeded, output = host.run_shell_command(StringCommand(command), **arguments)
    assert succeeded, output.output
    return str(output.stdout)


def test_user_port_and_jump_host_come_from_the_configuration(own: Machines) -> None:
    own.ssh("master-1", "/usr/sbin/sshd -p 2222 -oListenAddress=127.0.0.1 -oPidFile=none")
    lines = ("Host machine", "HostName 127.0.0.1", "Port 2222", "ProxyJump gateway", "UserKnownHostsFile /dev/null")
    with connect(own, *lines, "RemoteCommand tmux attach", "RequestTTY force", "LocalForward 1 localhost:1") as host:
        assert run(host, "id -un; echo ${SSH_CONNECTION##* }") == "admin\n2222"
        assert run(host, "id -un", _sudo=True) == "root"


@pytest.mark.parametrize(("value", "remedy"), [("yes", "add it to known_hosts"), ("ask", "connect once with ssh")])
def test_strict_host_key_checking_rejects_an_unknown_key(
    own: Machines, tmp_path: Path, value: str, remedy: str
) -> None:
    known = f"UserKnownHostsFile {tmp_path}/known"
    with pytest.raises(ConnectError, match=remedy), connect(own, known, f"StrictHostKeyChecking {value}"):
        pass
    assert not (tmp_path / "known").exists()


def test_by_default_a_new_host_key_is_stored_and_another_one_is_rejected(own: Machines, tmp_path: Path) -> None:
    known = tmp_path / "known 100%"
    with connect(own, ssh_known_hosts_file=str(known)):
        name = known.read_text().split()[0]
    known.write_text(f"{name} {own.key.with_suffix('.pub').read_text()}")
    with pytest.raises(ConnectError, match="remove its old key"), connect(own, ssh_known_hosts_file=str(known)):
        pass


def test_an_encrypted_key_works_if_the_agent_holds_it(own: Machines, tmp_path: Path) -> None:
    key, agent = shutil.copy(own.key, tmp_path / "key"), str(own.directory / "agent")
    subprocess.run(["ssh-keygen", "-q", "-p", "-N", "passphrase", "-f", key], check=True)
    with subprocess.Popen(["ssh-agent", "-D", "-a", agent], stdout=subprocess.PIPE) as process:
        try:
            process.stdout.readline()
            with pytest.raises(ConnectError, match="ssh-add"), connect(own, f"IdentityAgent {agent}", ssh_key=str(key)):
                pass
            subprocess.run(["ssh-add", own.key], env={**os.environ, "SSH_AUTH_SOCK": agent}, check=True)
            with connect(own, f"IdentityAgent {agent}", ssh_key=str(key)) as host:
                assert run(host, "id -un") == "admin"
        finally:
            process.terminate()


@pytest.mark.parametrize(
    ("lines", "data", "message"),
    [
        (["Port 1"], {}, "Connection refused: check that it is running"),
        (["HostName no.invalid"], {}, "check its name"),
        (["Nonsense yes"], {}, "Bad configuration option: nonsense"),
        ([], {"ssh_key": "/absent"}, "check the path of the key"),
        ([], {"ssh_password": "x"}, "cannot follow ssh_password"),
        (["User root"], {}, "check the user name"),
    ],
)
def test_each_failure_has_a_remedy(own: Machines, lines: list[str], data: dict[str, str], message: str) -> None:
    with pytest.raises(ConnectError, match=message), connect(own, *lines, **data):
        pass


def test_a_user_without_a_shell_is_reported(own: Machines) -> None:
    own.ssh("master-1", "useradd --shell /usr/sbin/nologin locked; cp /etc/ssh/keys/admin /etc/ssh/keys/locked")
    with pytest.raises(ConnectError, match=r"runs no commands .*not available"), connect(own, "User locked"):
        pass


def test_files_input_exit_codes_and_time_limits(own: Machines) -> None:
    content, received = os.urandom(3_000_000), io.BytesIO()
    with connect(own) as host:
        assert host.put_file(io.BytesIO(content), "/root/a file", _sudo=True)
        assert host.get_file("/root/a file", received, _sudo=True) and received.getvalue() == content
        assert not host.put_file(io.BytesIO(content), "/root/denied") and not host.get_file("/root/a file", received)
        assert run(host, "cat; echo $A; pwd", _stdin=["1", "", "2"], _env={"A": "b"}, _chdir="/") == "1\n\n2\nb\n/"
        assert run(host, "id -un; exit 3", _success_exit_codes=[3], _sudo=True, _sudo_user="nobody") == "nobody"
        with pytest.raises(TimeoutError):
            run(host, "sleep 600", _timeout=1)
        assert not host.run_shell_command(StringCommand("kill $(pgrep -u admin sshd); sleep 600"))[0]


def test_the_connection_ends_if_the_deployment_is_killed(own: Machines, tmp_path: Path) -> None:
    """The lock on a machine lasts as long as the connection."""
    own.ssh("master-1", "useradd killed; cp /etc/ssh/keys/admin /etc/ssh/keys/killed")
    data = {"ssh_user": "killed", "ssh_key": str(own.key), "ssh_known_hosts_file": str(own.known_hosts)}
    (tmp_path / "inventory.py").write_text(f"all = [('@own/{own.addresses['master-1']}', {data})]")
    words = [sys.executable, "-m", "pyinfra", tmp_path / "inventory.py", "exec", "--", "sleep 601"]
    with subprocess.Popen(words, stderr=subprocess.DEVNULL) as process:
        own.ssh("master-1", "timeout 120 sh -c 'until pgrep -u killed -x sleep; do sleep 0.2; done'")
        process.send_signal(signal.SIGKILL)
    own.ssh("master-1", "timeout 120 sh -c 'while pgrep -u killed sshd; do sleep 0.2; done'")
