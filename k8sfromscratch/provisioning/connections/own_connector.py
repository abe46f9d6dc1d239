"""pyinfra connector `@own`: a machine of the user's own, reached with OpenSSH (`openssh`).

Others have configured such a machine, so each command gets the same conditions: the umask 022, the system's programs on
PATH and English messages. Banners and the output of the shell's start files are removed. sudo gets its password on the
standard input, and a terminal if it demands one. Files travel on the standard input, too, so no copy is left behind.

If the connection fails, the reason is stored, so that the preflight can list the problems of all machines together.
"""

import itertools
import shlex
import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from getpass import getpass
from typing import Any

from gevent.lock import Semaphore
from pyinfra import logger
from pyinfra.api.command import QuoteString, StringCommand
from pyinfra.api.exceptions import ConnectError, InventoryError
from pyinfra.api.util import get_file_io
from pyinfra.connectors.base import BaseConnector
from pyinfra.connectors.util import CommandOutput, OutputLine, make_unix_command_for_host

from k8sfromscratch.provisioning.connections.openssh import (
    Completed,
    Connection,
    SshError,
    build_command,
    run_in_greenlet,
    select_options,
)

REMEDIES = (
    ("configuration", "correct it"),
    ("host key is known", "check its fingerprint, and add it to known_hosts"),
    (
        "has changed",
        "if the machine was reinstalled, remove its old key: ssh-keygen -R ADDRESS (-f FILE for your own known_hosts)",
    ),
    ("Host key verification failed", "connect once with ssh, and confirm its key"),
    (
        "Permission denied",
        "check the user name, and that its authorized_keys contain this key; add an encrypted key with ssh-add",
    ),
    ("Too many authentication failures", "the agent has too many keys: set `key`, or IdentitiesOnly in ~/.ssh/config"),
    ("resolve hostname", "check its name, or use its address"),
    ("timed out", "check that it is running, its address, and that no firewall blocks SSH"),
    ("", "check that it is running, and that its SSH server listens on this address and port"),
)
"""Part of ssh's own message → what to check. The first match counts."""
LOGIN_REMEDY = "check the user's shell and its start files, ForceCommand, and whether the password expired"
UNSUPPORTED = ("ssh_password", "ssh_key_password", "ssh_paramiko_connect_kwargs")
"""Data of pyinfra's connector `@ssh`."""
LOGIN_S = 300
"""Limit for the first command and for the first use of sudo, which can wait for name servers that do not respond."""
CHUNK_BYTES = 1 << 18
MARK = "k8sfromscratch-command-begins"
PRELUDE = (
    "umask 022; export LC_ALL=C.UTF-8 LANGUAGE= PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH;"
    f" echo {MARK}; echo {MARK} >&2"
)
_PROMPT = Semaphore()


def explain_ssh_error(error: SshError) -> str:
    """Returns SSH's error message and what to check."""
    return f"{error}: {error.remedy or next(remedy for part, remedy in REMEDIES if part in str(error))}"


@dataclass(frozen=True)
class Sudo:
    """What sudo demands on a machine."""

    password: str = ""
    needs_terminal: bool = False

    def wrap(self, script: str) -> str:
        """Returns a script that runs this one as root. Its input must begin with `preamble`."""
        # The loop removes the password from the input if sudo has not read it.
        skip = f'while read -r line && [ "$line" != {MARK} ]; do :; done; ' if self.password else ""
        sudo = f"sudo -H -k {'-S -p password:' if self.password else '-n'} sh -c {shlex.quote(skip + script)}"
        if self.needs_terminal:
            # `requiretty` demands only a controlling terminal. The command's streams bypass it.
            inner = shlex.quote(f"{sudo} <&3 >&4 2>&5 3<&- 4>&- 5>&-")
            sudo = f"SHELL=/bin/sh script -qec {inner} /dev/null 3<&0 4>&1 5>&2 </dev/null >/dev/null"
        return f"export LC_ALL=C.UTF-8 LANGUAGE=; {sudo}"

    @property
    def preamble(self) -> bytes:
        return f"{self.password}\n{MARK}\n".encode() if self.password else b""


class OwnConnector(BaseConnector):
    """The connector `@own/NAME` for the user's machines and those of Vagrant.

    It reads the host data `ssh_hostname`, `ssh_port`, `ssh_user`, `ssh_key`, `ssh_known_hosts_file`,
    `ssh_strict_host_key_checking` and `ssh_config_file`. OpenSSH's configuration applies to everything else.
    """

    handles_execution = True
    problem = ""
    """The reason why the connection has failed."""
    _connection: Connection
    _is_root = False
    _sudo: Sudo | Completed | None = None
    """None before the first use. A refusal is kept, because several wrong passwords can lock the account."""

    @staticmethod
    def make_names_data(name: str | None) -> Iterator[tuple[str, dict[str, Any], list[str]]]:
        """Yields only the host. All its data comes from the inventory. Its group lets `--limit NAME` find it."""
        if name is None:
            raise InventoryError("@own needs a machine's name: @own/NAME")
        yield f"@own/{name}", {}, [name]

    def connect(self) -> None:
        destination = self.host.data.get("ssh_hostname") or self.host.name.removeprefix("@own/")
        try:
            configuration = self.host.data.get("ssh_config_file") or ""
            timeout_factor = self.host.data.get("timeout_factor")
            factor = timeout_factor if isinstance(timeout_factor, int | float) else 1  # the data are checked later
            command = build_command(
                destination, self._list_options(), configuration, timeout_factor=factor, run=run_in_greenlet
            )
            self._connection = Connection(destination, command)
            self._sudo_lock = Semaphore()
            self._connection.open()
            self._log_in()
        except SshError as error:
            self.disconnect()
            self.problem = f"{destination}: {explain_ssh_error(error)}"
            raise ConnectError(self.problem) from error

    def relay(self, port: int, client: Any) -> None:
        """Connects a socket to a port of the machine (`port_forward`)."""
        self._connection.relay(port, client)

    def disconnect(self) -> None:
        if hasattr(self, "_connection"):
            self._connection.close()

    def _list_options(self) -> dict[str, str]:
        data = self.host.data
        if unsupported := [name for name in UNSUPPORTED if data.get(name)]:
            raise SshError(
                f"@own cannot follow {', '.join(unsupported)} in the inventory's configuration", "correct it"
            )
        names = ("ssh_user", "ssh_port", "ssh_key", "ssh_known_hosts_file", "ssh_strict_host_key_checking")
        return select_options(*map(data.get, names))

    def _log_in(self) -> None:
        """Finds out whether the user is root, and whether a sudo that the host needs works without further demands."""
        sudo = f'; [ "$(id -u)" = 0 ] || {{ {Sudo().wrap("true")} >/dev/null && echo sudo; }}'
        script = f"{PRELUDE}; id -u{sudo if self.host.data.get('_sudo') else ''}"
        try:
            done = _remove_noise(self._connection.log_in(script, LOGIN_S))
        except OSError as error:
            raise SshError(f"the login runs no commands ({error!r})", LOGIN_REMEDY) from error
        output = (done.stdout + done.stderr).decode(errors="replace").strip()
        user, _, rest = output.partition("\n")
        if done.code != 0 or not user.isdigit():
            raise SshError(f"the login runs no commands ({output[-200:] or 'no output'})", LOGIN_REMEDY)
        self._is_root = user == "0"
        if rest == "sudo":
            self._sudo = self._sudo or Sudo()

    def _find_sudo(self, password: str | None) -> Sudo | Completed:
        """Returns what sudo demands, or its refusal."""
        sudo = Sudo()
        while True:
            # The input ends after the password, so that a wrong one counts as a single attempt.
            stdin = [f"{sudo.password}\n".encode()] if sudo.password else []
            done = self._connection.run(sudo.wrap("true"), stdin, LOGIN_S)
            if done.code == 0:
                return sudo
            if b"must have a tty" in done.stderr and not sudo.needs_terminal:
                sudo = replace(sudo, needs_terminal=True)
            elif b"is required" in done.stderr and not sudo.password and (password := password or self._ask()):
                sudo = replace(sudo, password=password)
            else:
                return done

    def _ask(self) -> str:
        with _PROMPT:
            return getpass(f"sudo password for {self.host.name}: ") if sys.stdin and sys.stdin.isatty() else ""

    def _run(self, command: StringCommand, stdin: Iterable[bytes], arguments: dict[str, Any]) -> Completed:
        """Runs a command with pyinfra's arguments. pyinfra builds the rarer forms of sudo itself."""
        arguments = {name: value for name, value in arguments.items() if name not in ("_stdin", "_success_exit_codes")}
        timeout_s = arguments.pop("_timeout", None)
        needs_terminal = arguments.pop("_get_pty", False)
        if needs_terminal:
            return Completed(1, b"", b"@own does not support _get_pty; sudo gets a terminal without it")
        sudo: Sudo | Completed | None = None
        if not any(map(arguments.get, ("_sudo_user", "_use_sudo_login", "_preserve_sudo_env"))):
            password = arguments.pop("_sudo_password", None)
            if arguments.pop("_sudo", False) and not self._is_root:
                with self._sudo_lock:
                    sudo = self._sudo = self._sudo or self._find_sudo(password)
        if isinstance(sudo, Completed):
            return sudo
        script = f"{PRELUDE}; {make_unix_command_for_host(self.state, self.host, command, **arguments).get_raw_value()}"
        if sudo is not None:
            script = sudo.wrap(script)
            stdin = itertools.chain([sudo.preamble], stdin)
        return _remove_noise(self._connection.run(script, stdin, timeout_s))

    def run_shell_command(
        self, command: StringCommand, print_output: bool = False, print_input: bool = False, **arguments: Any
    ) -> tuple[bool, CommandOutput]:
        if print_input:
            print(f"{self.host.print_prefix}>>> {command}", file=sys.stderr)
        done = self._run(command, _encode_lines(arguments.get("_stdin")), arguments)
        lines = [
            OutputLine(name, line)
            for name, output in (("stdout", done.stdout), ("stderr", done.stderr))
            if output
            for line in output.decode(errors="replace").removesuffix("\n").split("\n")
        ]
        if print_output:
            for line in lines:
                print(f"{self.host.print_prefix}{line.line}", file=sys.stderr)
        return done.code in (arguments.get("_success_exit_codes") or [0]), CommandOutput(lines)

    def put_file(
        self,
        filename_or_io: Any,
        remote_filename: str,
        remote_temp_filename: str | None = None,
        print_output: bool = False,
        print_input: bool = False,
        **arguments: Any,
    ) -> bool:
        with get_file_io(filename_or_io) as file:
            chunks = iter(partial(file.read, CHUNK_BYTES), b"")
            return self._check(self._run(StringCommand("cat", ">", QuoteString(remote_filename)), chunks, arguments))

    def get_file(
        self,
        remote_filename: str,
        filename_or_io: Any,
        remote_temp_filename: str | None = None,
        print_output: bool = False,
        print_input: bool = False,
        **arguments: Any,
    ) -> bool:
        done = self._run(StringCommand("cat", "<", QuoteString(remote_filename)), (), arguments)
        if done.code == 0:
            with get_file_io(filename_or_io, "wb") as file:
                file.write(done.stdout)
        return self._check(done)

    def _check(self, done: Completed) -> bool:
        if done.code != 0:
            logger.error(f"{self.host.print_prefix}{done.stderr.decode(errors='replace').strip()}")
        return done.code == 0


def _encode_lines(stdin: Any) -> list[bytes]:
    """Converts pyinfra's argument `_stdin`: a text, a list of lines or a file. Each part ends with a newline."""
    if not stdin:
        return []
    if hasattr(stdin, "readlines"):
        stdin = stdin.readlines()
    lines = [stdin] if isinstance(stdin, str) else stdin
    return [line.removesuffix("\n").encode() + b"\n" for line in lines]


def _remove_noise(done: Completed) -> Completed:
    """Removes what was printed before the command began. If it has not begun, the output explains why."""
    mark = f"{MARK}\n".encode()
    stdout = done.stdout.split(mark, 1)[-1]
    stderr = done.stderr.split(mark, 1)[-1]
    return Completed(done.code, stdout, stderr)
