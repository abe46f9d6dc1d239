"""A connection to a machine through OpenSSH's program `ssh`, so that the user's configuration and agent apply.

    ssh -N (one connection) ◄─ control socket ◄─ ssh sh -c … (one for each command) ◄─ script and its input

The connection ends with this process, also if that is killed. Scripts travel on the standard input, so the login shell
need not be a POSIX shell, and the machine needs no SFTP. `own_connector` adds sudo and pyinfra's interface.

`RemoteCommand`, `RequestTTY`, `LocalCommand` and forwarded ports do not apply, as with `scp`. A user's `ControlMaster`
is not used. With `StrictHostKeyChecking ask`, an unknown host key fails the deployment, because all machines connect at
once.
"""

import os
import pwd
import shutil
import tempfile
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import Any

import gevent
from gevent import subprocess

from k8sfromscratch.machine_tool.waiting import FOREVER, repeat
from k8sfromscratch.provisioning.connections.child import Child
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.shell import attempt

DEFAULTS = {
    "user": "root",
    "stricthostkeychecking": "accept-new",
    "connecttimeout": "8",
    # A machine that ends during a command is detected after a minute.
    "serveraliveinterval": "20",
}
"""Options that apply if neither the inventory nor the user's configuration sets them."""
FIXED = {
    # Several machines connect at the same time, so ssh cannot ask questions.
    "batchmode": "yes",
    # The rest is meant for interactive sessions. scp overrides these options, too.
    "clearallforwardings": "yes",
    "permitlocalcommand": "no",
    "remotecommand": "none",
    "requesttty": "no",
    "controlpersist": "no",
}
FIXED_IF_KNOWN = {"forkafterauthentication": "no", "stdinnull": "no", "sessiontype": "default"}
"""OpenSSH has these options since release 8.7."""
SYSTEM_CONFIGURATION = "/etc/ssh/ssh_config"
SOCKET_DIRECTORY_CHARS_MAX = 60
"""The path of a socket has at most 104 characters on macOS, and ssh adds a suffix."""
POLL_S = 0.02
CONFIGURATION_S = 120
"""`Match exec` can run any program."""
SSH_FAILED = 255

_READ_SCRIPT = 'read -r size && eval "$(head -c "$size")"'
_RUN_SCRIPT = f"sh -c '{_READ_SCRIPT}'"
"""bash, zsh, fish and tcsh all read this line in the same way."""
_LOGGED_IN = "k8sfromscratch-login-ends"
_KEEP_OPEN = """
trap '' INT
exec 3<&0
"$@" </dev/null 3<&- & ssh=$!
(read -r _ <&3; kill $ssh) >/dev/null 2>&1 & watcher=$!
wait $ssh
kill $watcher 2>/dev/null
rm -rf "$0"
"""
"""Runs its arguments until the standard input ends. Then it removes the directory $0."""


class SshError(ProvisioningError):
    """ssh has failed. Without a `remedy`, the message contains ssh's own words."""

    def __init__(self, message: str, remedy: str = "") -> None:
        super().__init__(message)
        self.remedy = remedy


@dataclass(frozen=True)
class Completed:
    code: int
    stdout: bytes
    stderr: bytes


def quote_path(path: str) -> str:
    """Returns a path as the value of an option, which may otherwise contain several paths and tokens such as %h."""
    return '"' + path.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%") + '"'


def select_options(
    user: str | None, port: int | None, key: str | None, known_hosts: str | None, host_key_checking: str | None = None
) -> dict[str, str]:
    """Returns ssh's options for the values that are set. Raises SshError if the key does not exist."""
    options = {"user": user, "port": port, "stricthostkeychecking": host_key_checking}
    if key:
        if not os.path.isfile(os.path.expanduser(key)):
            raise SshError(f"No such private key file: {key}", "check the path of the key")
        # The agent still signs with this key if it holds it.
        options |= {"identityfile": quote_path(key), "identitiesonly": "yes"}
    if known_hosts:
        options["userknownhostsfile"] = quote_path(known_hosts)
    return {name: str(value) for name, value in options.items() if value}


def _run_in_any_thread(words: Sequence[str]) -> Completed:
    done = attempt(words, stdin="", timeout_s=CONFIGURATION_S)
    return Completed(done.returncode, done.stdout.encode(), done.stderr.encode())


def run_in_greenlet(words: Sequence[str]) -> Completed:
    """The `run` of `build_command` for pyinfra's process."""
    try:
        return exchange(Child(words), (), CONFIGURATION_S)
    except TimeoutError:
        raise SshError(f"ssh has not read its configuration within {CONFIGURATION_S} s") from None


def build_command(
    destination: str,
    options: Mapping[str, str],
    configuration: str = "",
    *,
    is_interactive: bool = False,
    timeout_factor: float = 1,
    run: Callable[[Sequence[str]], Completed] = _run_in_any_thread,
) -> list[str]:
    """Returns the words of `ssh` without the destination. `options` have names in lower case, and override the user's
    configuration. `configuration` is a file that replaces it. Raises SshError if ssh rejects one of them.
    """
    if shutil.which("ssh") is None:
        raise SshError("the program ssh is not installed", "install OpenSSH's client")
    files = (
        [configuration] if configuration else [f"{pwd.getpwuid(os.getuid()).pw_dir}/.ssh/config", SYSTEM_CONFIGURATION]
    )
    if configuration and not os.path.isfile(configuration):
        raise SshError(f"the configuration file {configuration} does not exist", "correct it")
    ours = DEFAULTS | {"connecttimeout": str(round(int(DEFAULTS["connecttimeout"]) * max(timeout_factor, 1)))}
    # ssh uses the first value of each option. So this file shows our default only if the user's files have no value.
    with tempfile.NamedTemporaryFile("w") as combined:
        combined.writelines(f'Include "{file}"\n' for file in files)
        combined.writelines(f"{name} {value}\n" for name, value in ours.items())
        combined.flush()
        words = ["ssh", "-G", "-F", combined.name, *_format(options), "--", destination]
        done = run(words)
    if done.code != 0:
        raise SshError(_summarize(done.stderr.decode(errors="replace")))
    effective = dict(line.partition(" ")[::2] for line in done.stdout.decode(errors="replace").splitlines())
    defaults = {name: value for name, value in ours.items() if effective.get(name) == value}
    fixed = FIXED | {name: value for name, value in FIXED_IF_KNOWN.items() if name in effective}
    chosen = {**defaults, **options, **({} if is_interactive else fixed)}
    return ["ssh", *(("-F", configuration) if configuration else ()), *_format(chosen)]


def _format(options: Mapping[str, str]) -> list[str]:
    return [f"-o{name}={value}" for name, value in options.items()]


def _summarize(stderr: str) -> str:
    """Returns the last lines of ssh's output, which contain the reason. A banner of the server comes before them."""
    lines = [line.strip().rstrip(".") for line in stderr.splitlines() if line.strip()]
    return "; ".join(line for line in lines[-2:] if not line.startswith("Warning: Permanently added")) or "ssh ended"


class Connection:
    def __init__(self, destination: str, command: Sequence[str]) -> None:
        """`command` is the result of `build_command`."""
        self._destination = destination
        self._command = command
        self._master: Child | None = None
        self._socket = ""
        self._waiting: Child | None = None
        """The client of `log_in`, until `run` uses it."""

    def open(self) -> None:
        """Connects and logs in. Raises SshError."""
        is_short = len(tempfile.gettempdir()) <= SOCKET_DIRECTORY_CHARS_MAX
        directory = tempfile.mkdtemp(prefix="kfs-ssh-", dir=None if is_short else "/tmp")
        self._socket = f"{directory}/s"
        words = ["sh", "-c", _KEEP_OPEN, directory, *self._list_words("yes", "-N")]
        # A file, because a ProxyCommand can keep a pipe open after ssh has ended.
        with tempfile.TemporaryFile() as log:
            self._master = master = Child(words, log.fileno())
            for _ in repeat(FOREVER, POLL_S):  # ssh has its own time limit
                if Path(self._socket).exists():
                    return
                if not master.is_running:
                    self.close()
                    log.seek(0)
                    raise SshError(_summarize(log.read().decode(errors="replace")))

    def close(self) -> None:
        self._end_waiting()
        if self._master is not None:
            self._master.stdin.close()
            self._master.wait()
            self._master.close()
            self._master = None

    def _end_waiting(self) -> None:
        client = self._waiting
        self._waiting = None
        if client is not None:
            _end(client)

    def log_in(self, script: str, timeout_s: float) -> Completed:
        """Runs a script without input and error output. Its session then waits for the next `run`, which saves one.

        The code is 0 if the script has ended. Raises as `run` does.
        """
        client = self._start_client()
        text = f"( {script} ) </dev/null 2>/dev/null; echo {_LOGGED_IN}; {_READ_SCRIPT}"
        output = b""
        try:
            with gevent.Timeout(timeout_s, TimeoutError()):
                with suppress(BrokenPipeError):  # the output has the reason
                    client.stdin.write(_frame(text))
                    client.stdin.flush()
                for line in iter(client.stdout.readline, b""):
                    if line == f"{_LOGGED_IN}\n".encode():
                        self._waiting = client
                        return Completed(0, output, b"")
                    output += line
                errors = client.stderr.read()
                return Completed(client.wait() or SSH_FAILED, output, errors)
        finally:
            if self._waiting is not client:
                _end(client)

    def _start_client(self) -> Child:
        if self._master is None or not self._master.is_running:
            raise ConnectionError(f"the SSH connection to {self._destination} has ended")
        client = self._waiting
        if client is not None and client.is_running:
            self._waiting = None
            return client
        self._end_waiting()  # the server has closed the idle session
        return Child([*self._list_words("no"), _RUN_SCRIPT])

    def run(self, script: str, stdin: Iterable[bytes] = (), timeout_s: float | None = None) -> Completed:
        """Runs a script with `sh` as the user that has logged in. The output includes that of the login shell.

        Raises TimeoutError, or ConnectionError if the connection has ended. It is not opened again, because a
        deployment's lock on the machine has ended with it.
        """
        return exchange(self._start_client(), chain([_frame(script)], stdin), timeout_s)

    def relay(self, port: int, client: Any) -> None:
        """Connects a socket to a port on the machine's 127.0.0.1, until one side ends the connection."""
        words = self._list_words("no", "-W", f"127.0.0.1:{port}")
        subprocess.run(words, stdin=client.fileno(), stdout=client.fileno(), stderr=subprocess.DEVNULL)

    def _list_words(self, is_master: str, *flags: str) -> list[str]:
        control = _format({"controlmaster": is_master, "controlpath": quote_path(self._socket)})
        return [self._command[0], *flags, *control, *self._command[1:], "--", self._destination]


def _frame(script: str) -> bytes:
    text = script.encode()
    return b"%d\n%s" % (len(text), text)


def exchange(child: Child, stdin: Iterable[bytes], timeout_s: float | None) -> Completed:
    """Sends the input, and reads until the program ends. Raises TimeoutError."""
    sending = gevent.spawn(_send, child.stdin, stdin)
    reading = [gevent.spawn(stream.read) for stream in (child.stdout, child.stderr)]
    try:
        with gevent.Timeout(timeout_s or None, TimeoutError()):
            gevent.joinall([sending, *reading], raise_error=True)
            return Completed(child.wait(), reading[0].value, reading[1].value)
    finally:
        _end(child, [sending, *reading])


def _end(child: Child, greenlets: Sequence[gevent.Greenlet] = ()) -> None:
    child.kill()
    gevent.killall(greenlets)
    child.close()


def _send(stream: Any, chunks: Iterable[bytes]) -> None:
    try:
        with stream:
            for chunk in chunks:
                stream.write(chunk)
    except BrokenPipeError:
        pass  # The command does not read all its input. Its exit code states whether this is an error.
