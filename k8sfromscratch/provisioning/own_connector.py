"""pyinfra connector `@own`: a machine of the user's own, reached by SSH. If the connection fails, it explains what to
check.

The error is stored, so that the preflight can show it in a table with the problems of all machines. If the SSH user
needs sudo, files are uploaded to a directory that only this user can read, because some of them are keys. Root then
copies them to their destination.
"""

from collections.abc import Iterator
from typing import Any

from pyinfra.api.command import StringCommand
from pyinfra.api.exceptions import ConnectError, InventoryError, PyinfraError
from pyinfra.connectors.ssh import SSHConnector

from k8sfromscratch.provisioning.keepalive import keep_alive

UNANSWERED_S = 60
"""Longer than for machines on this host, because the network is slower."""

unreachable: dict[str, str] = {}
"""Reasons for failed connections in this run, by host."""

UPLOADS = ".k8sfromscratch-uploads"
"""Directory in the user's home."""

REMEDIES = (
    ("Authentication error", "check the user name, and that its authorized_keys contain this key"),
    (
        "does not match",
        "if the machine was reinstalled, remove its old key: ssh-keygen -R ADDRESS (-f FILE for your own known_hosts)",
    ),
    ("resolve hostname", "check its name, or use its address"),
    ("No such private key", "check the path of the key"),
    ("timed out", "check that it is running, its address, and that no firewall blocks SSH"),
    ("", "check that it is running, and that its SSH server listens on this address and port"),
)
"""Part of an error message → what to check. The first match counts."""


def explain_ssh_error(error: str) -> str:
    """Returns SSH's error message and what to check."""
    return f"{error}: {next(remedy for part, remedy in REMEDIES if part in error)}"


class OwnConnector(SSHConnector):
    """The connector `@own/NAME` for the user's machines (`inventories/example_ssh.py`) and those of Vagrant."""

    handles_execution = True

    @staticmethod
    def make_names_data(name: str | None) -> Iterator[tuple[str, dict[str, Any], list[str]]]:
        """Yields only the host. All its data comes from the inventory."""
        if name is None:
            raise InventoryError(
                "@own needs a machine's name: use inventories/example_ssh.py or inventories/vagrant.py"
            )
        yield f"@own/{name}", {}, []

    def connect(self) -> None:
        try:
            super().connect()
        except PyinfraError as error:
            reason = unreachable[self.host.name] = (
                f"{self.data['ssh_hostname']}: {explain_ssh_error(str(error.args[0]))}"
            )
            raise ConnectError(reason) from error
        keep_alive(self, unanswered_s=UNANSWERED_S)
        mkdir_result = self.run_shell_command(
            StringCommand(f"umask 077; mkdir -p {UPLOADS} && chmod 700 {UPLOADS} && cd {UPLOADS} && pwd")
        )
        self._uploads = mkdir_result[1].stdout.strip()

    def run_shell_command(self, command: StringCommand, *words: Any, **arguments: Any) -> Any:
        """Runs a command. If sudo needs a password, stores pyinfra's helper program in the user's upload directory.

        The default directory /tmp is mounted without the right to run programs (noexec) on hardened machines.
        """
        if arguments.get("_sudo_password") and not arguments.get("_temp_dir"):
            arguments["_temp_dir"] = self._uploads
        return super().run_shell_command(command, *words, **arguments)

    def put_file(
        self,
        filename_or_io: Any,
        remote_filename: str,
        remote_temp_filename: str | None = None,
        *words: Any,
        **more: Any,
    ) -> bool:
        upload_path = (
            remote_temp_filename or f"{UPLOADS}/{self.host.get_temp_filename(remote_filename).rpartition('/')[2]}"
        )
        return bool(super().put_file(filename_or_io, remote_filename, upload_path, *words, **more))
