"""Snapshots reach the machines without the program `ssh`, because a lab in Docker needs only Python and Docker."""

import json
import socket
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import paramiko
import pytest

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import keys
from k8sfromscratch.provisioning.providers.base import Access, Provider
from k8sfromscratch.provisioning.providers.snapshots import quiet
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for

TIMEOUT_S = 60


class Server(paramiko.ServerInterface):
    """Accepts one connection. Answers each of its commands with an exit code, and keeps the standard input.

    Without an exit code, it ends the connection instead.
    """

    def __init__(self, listener: socket.socket, host_key: Path) -> None:
        self.listener, self.key = listener, paramiko.Ed25519Key.from_private_key_file(str(host_key))
        self.status: int | None = 0
        self.stdin = b""
        self.commands = 1

    def check_auth_publickey(self, username: str, key: paramiko.PKey) -> int:
        return paramiko.common.AUTH_SUCCESSFUL

    def check_channel_request(self, kind: str, chanid: int) -> int:
        return paramiko.common.OPEN_SUCCEEDED

    def check_channel_exec_request(self, channel: paramiko.Channel, command: bytes) -> bool:
        return True

    def answer(self) -> None:
        with paramiko.Transport(self.listener.accept()[0]) as transport:
            transport.add_server_key(self.key)
            transport.start_server(server=self)
            for _ in range(self.commands):
                channel = transport.accept(TIMEOUT_S)
                self.stdin = channel.makefile("rb").read()
                if self.status is None:
                    return
                channel.sendall(b"null\n")
                channel.sendall_stderr(b"the reason\n")
                channel.send_exit_status(self.status)
                channel.shutdown_write()
            transport.join(TIMEOUT_S)


@pytest.fixture
def lab(state_directory: StateDirectory, monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[Provider, Server]]:
    monkeypatch.setenv("PATH", str(state_directory.path))
    provider = provider_for(ClusterSpec(workers=1), state_directory)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(TIMEOUT_S)
        access = Access(
            "127.0.0.1", state_directory.ssh_key, state_directory.known_hosts, port=listener.getsockname()[1]
        )
        monkeypatch.setattr(provider, "access", lambda _machine: access)
        keys.ensure(state_directory, {"worker-1": access.known_name})
        server = Server(listener, state_directory.locate_host_key("worker-1"))
        thread = threading.Thread(target=server.answer)
        thread.start()
        yield provider, server
        thread.join()


@pytest.mark.parametrize(("status", "has_dns"), [(0, True), (1, False)])
def test_a_probe_gets_its_checks(lab: tuple[Provider, Server], status: int, has_dns: bool) -> None:
    provider, server = lab
    server.status = status
    assert quiet.has_dns(provider, provider.spec.machine("worker-1")) == has_dns
    assert json.loads(server.stdin)["checks"][0][1].startswith("dns 10.96.0.10 ")


def test_services_that_cannot_be_stopped_are_reported(lab: tuple[Provider, Server]) -> None:
    provider, server = lab
    server.status = 1
    with pytest.raises(ProvisioningError, match="the services cannot be stopped on worker-1: null\nthe reason"):
        quiet.stop_cluster(provider, [provider.spec.machine("worker-1")])


def test_the_commands_of_a_shell_share_one_connection(lab: tuple[Provider, Server]) -> None:
    provider, server = lab
    server.commands = 3
    with quiet._open_shell(provider, provider.spec.machine("worker-1")) as shell:
        assert [shell.run("true", timeout_s=TIMEOUT_S) for _ in range(3)] == ["null"] * 3


def test_a_machine_that_ends_during_a_command_is_unreachable(lab: tuple[Provider, Server]) -> None:
    provider, server = lab
    server.status = None
    with pytest.raises(ProvisioningError) as raised:
        quiet.stop_cluster(provider, [provider.spec.machine("worker-1")])
    assert raised.value.codes == [Code.UNREACHABLE]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has this limit")
def test_the_connection_ends_if_the_machine_acknowledges_nothing(lab: tuple[Provider, Server]) -> None:
    provider, _ = lab
    with quiet._open_shell(provider, provider.spec.machine("worker-1")) as shell:
        shell.run("true", timeout_s=TIMEOUT_S)
        assert isinstance(shell.connection, quiet._Paramiko)
        transport = shell.connection.client.get_transport()
        assert transport and transport.sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) > 0
