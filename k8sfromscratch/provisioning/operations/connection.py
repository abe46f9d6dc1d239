"""Runs the commands of a `Remote` through pyinfra's connector of a host."""

import os
from contextlib import AbstractContextManager
from typing import Any

from gevent.lock import Semaphore
from paramiko import SSHException
from pyinfra.api import Host, StringCommand
from pyinfra.api.exceptions import ConnectError
from pyinfra.api.inventory import Inventory
from pyinfra.connectors.ssh import SSHConnector
from pyinfra.context import ctx_host

from k8sfromscratch.provisioning.cluster.known_machines import KnownMachine
from k8sfromscratch.provisioning.connections.port_forward import forward_port
from k8sfromscratch.provisioning.connections.shell import Presence, Result
from k8sfromscratch.provisioning.dry_run import ABSENCE
from k8sfromscratch.provisioning.errors import Unreachable

ELEVATION = ("_sudo", "_sudo_password", "_use_sudo_login", "_doas", "_su_user", "_temp_dir")
"""pyinfra's arguments that make a command run as root."""
ACCESS = (
    *(f"ssh_{name}" for name in ("hostname", "port", "user", "key", "config_file", "allow_agent", "look_for_keys")),
    *("ssh_known_hosts_file", "ssh_strict_host_key_checking", "_sudo", "_doas", "_su_user", "timeout_factor"),
)
"""The host data with which a later run reaches a machine that has left the inventory."""
PASSWORDS = ("_sudo_password", "ssh_password", "ssh_key_password")
"""Such a machine gets those of the first master."""


def find_presence(host: Host) -> Presence:
    state = host.state
    if host.inventory is not state.inventory or not state.is_host_in_limit(host):
        return Presence.EXCLUDED
    if host not in state.activated_hosts:
        return Presence.UNREACHABLE
    if absence := host.data.get(ABSENCE):
        return Presence.TO_CREATE if absence == "create" else Presence.TO_START
    return Presence.ACTIVE if host in state.active_hosts else Presence.FAILED


def connect_excluded(host: Host) -> None:
    """Connects to a host that this run does not deploy. Raises ConnectError.

    The connection ends with this process. A firewall can limit the number of new ones, as `ufw limit ssh` does.
    """
    if host.connected:
        return
    # Connecting to a machine of the lab would create or start it.
    if not getattr(host.connector, "is_running", lambda: True)():
        raise ConnectError("it does not run, and --limit excludes it")
    host.connect(reason="to check the cluster", show_errors=False, raise_exceptions=True)


class HostConnection:
    """The `Connection` to a host of pyinfra."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._connecting = Semaphore()
        self.local_process = os.getpid() if host.name == "@local" else None

    @property
    def presence(self) -> Presence:
        return find_presence(self._host)

    def run(self, command: str, stdin: str, timeout_s: float) -> Result:
        host = self._host
        if self.presence is Presence.UNREACHABLE:
            raise Unreachable(host.data.node_name, getattr(host.connector, "problem", "") or "it could not be reached")
        arguments: dict[str, Any] = {"_timeout": round(timeout_s), **({"_stdin": stdin} if stdin else {})}
        for name in ELEVATION:
            if value := host.data.get(name, getattr(host.state.config, name[1:].upper(), None)):
                arguments[name] = value
        try:
            with self._connecting:
                connect_excluded(host)
            with ctx_host.use(host):
                succeeded, output = host.run_shell_command(StringCommand(command), **arguments)
        except ConnectError as error:
            raise Unreachable(host.data.node_name, str(error)) from error
        except (OSError, EOFError, SSHException) as error:
            reason = f"the machine does not respond: {type(error).__name__} {error}".strip()
            raise Unreachable(host.data.node_name, reason) from error
        return Result(succeeded, output.stdout, output.stderr)

    def reopen(self) -> None:
        """Bypasses the host, whose callbacks would report its end. The connector of a lab also starts the machine."""
        try:
            self._host.connector.disconnect()
            self._host.connector.connect()
        except (ConnectError, OSError, EOFError, SSHException) as error:
            raise Unreachable(self._host.data.node_name, str(error)) from error

    def forward_port(self, port: int) -> AbstractContextManager[int | None]:
        return forward_port(self._host.connector, port)


def describe_login(host: Host) -> KnownMachine:
    data = host.data
    access = {name: data.get(name) for name in ACCESS if data.get(name) is not None}
    access.setdefault("ssh_hostname", data.node_address if host.name.startswith("@") else host.name)
    connector = "ssh" if type(host.connector) is SSHConnector else "own"
    return KnownMachine(data.node_name, data.node_address, "masters" in host.groups, connector, access)


def build_former_host(machine: KnownMachine, first_master: Host) -> Host:
    """Returns a host for a machine that is not in the inventory. It is not connected."""
    usable = PASSWORDS if machine.connector == "ssh" else PASSWORDS[:1]
    data = {name: first_master.data.get(name) for name in usable if first_master.data.get(name)}
    data |= machine.access | {"node_name": machine.name, "node_address": machine.address}
    names = [(f"@{machine.connector}/{machine.name}", data)]
    built: Host = next(iter(Inventory((names, {}), override_data=first_master.inventory.override_data)))
    built.init(first_master.state)
    return built
