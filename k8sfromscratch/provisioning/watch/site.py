"""The machines that `watch` reaches by SSH, and the fence agents of own machines. `context.Site` describes the methods."""

import os
import selectors
import shlex
import shutil
import socket
import subprocess
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

from k8sfromscratch.provisioning import shell
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.remote import LOCK_FILE
from k8sfromscratch.provisioning.connections.shell import SSH_FAILED, build_script
from k8sfromscratch.provisioning.errors import CommandFailed, MissingTool, ProvisioningError, StepFailed
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.sections.fence import Fence
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.rollout.reboot import BOOT_S
from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster
from k8sfromscratch.provisioning.watch.decisions.repairs import Machine

SSH_S = 5
"""The cluster's `timeout_factor` multiplies this time, and the next one."""
COMMAND_S = 120
LOCK_S = 900
"""A master releases the lock after this time, also if the network has hidden the end of the connection."""
STATUS_OFF = 2
"""The exit code of a fence agent's action `status`."""


class Destroyed(Exception):
    """The cluster no longer has an applied file."""


class SshSite:
    can_create = False
    boot_factor_s: float = BOOT_S

    def __init__(self, state_directory: StateDirectory, open_cluster: Callable[[ClusterFile], ManagedCluster]) -> None:
        """`open_cluster` receives the applied file."""
        self._state_directory = state_directory
        self._open_cluster = open_cluster
        self._stamp: object = None
        self._sessions = ExitStack()
        self._refresh()

    def _refresh(self) -> None:
        file = self._state_directory.applied_file
        try:
            status = file.stat()
        except FileNotFoundError:
            raise Destroyed from None
        if (stamp := (status.st_ino, status.st_mtime_ns)) != self._stamp:
            self.cluster = self._open_cluster(ClusterFile.read(file, is_copy=True))
            self.timeout_factor = float(self.cluster.build_host_data()["timeout_factor"])
            self.boot_s = self.boot_factor_s * self.timeout_factor
            self.has_own_etcd = self.cluster.spec.external_etcd is None
            self._stamp = stamp

    def list_machines(self) -> list[Machine]:
        self._refresh()
        masters = self._count_masters()
        read_mark = self._state_directory.read_power_mark
        return [
            Machine(name, index < masters, stopped_s=read_mark(name, "stopped"), started_s=read_mark(name, "started"))
            for index, name in enumerate(self.cluster.machine_names)
        ]

    def _count_masters(self) -> int:
        return len(self.cluster.spec.masters)

    @contextmanager
    def lock(self, masters: Sequence[str]) -> Iterator[None]:
        """Takes the lock of deployments (`cluster.lock`). No other `watch` of this host runs, so its lock is a stale one."""
        holder = f"kfs cluster watch on {socket.gethostname()}"
        script = build_script("lock")
        command = f"set -- {LOCK_FILE} {shlex.quote(holder)} $$ 1\n(\n{script}\n) && exec timeout {LOCK_S} cat"
        with self._sessions:
            sessions = [self._open_session(master, command) for master in masters]
            answers = [self._read_answer(session).split(" ", 2) for session in sessions]
            if others := [answer[2] for answer in answers if answer[0] == "held" and answer[2] != holder]:
                raise StepFailed(f"another deployment has locked the masters: {others[0]}", code=Code.LOCKED)
            if not any(answer[0] in ("free", "held") for answer in answers):
                raise StepFailed(
                    "no master accepts root's commands by SSH without a question: try `kfs cluster ssh`",
                    code=Code.UNREACHABLE,
                )
            yield

    def _open_session(self, master: str, command: str) -> subprocess.Popen[str]:
        """The session ends with its standard input, so also if this process is killed."""
        argv = self.cluster.build_root_command(master, command)
        pipe = subprocess.PIPE
        session = subprocess.Popen(argv, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL, text=True)
        self._sessions.enter_context(session)
        self._sessions.callback(session.terminate)
        return session

    def _read_answer(self, session: subprocess.Popen[str]) -> str:
        assert session.stdout is not None
        with selectors.DefaultSelector() as selector:
            selector.register(session.stdout, selectors.EVENT_READ)
            return session.stdout.readline().strip() if selector.select(SSH_S * self.timeout_factor) else ""

    def _build_command(self, name: str, command: str) -> list[str]:
        return self.cluster.build_root_command(name, command)

    def _ask(self, name: str, *words: str) -> str:
        """Calls a function of `watch.sh`, and returns its output."""
        argv = self._build_command(name, build_script("watch") + shlex.join(words))
        try:
            done = shell.attempt(argv, timeout_s=SSH_S * self.timeout_factor)
        except CommandFailed:
            raise StepFailed(f"{name} does not respond to SSH", code=Code.UNREACHABLE) from None
        if done.returncode != 0:
            raise StepFailed(f"{name}: {words[0]} has failed: {done.stderr.strip()}")
        return done.stdout.strip()

    def responds(self, name: str) -> bool:
        try:
            done = shell.attempt(self._build_command(name, "true"), timeout_s=SSH_S * self.timeout_factor)
        except CommandFailed:
            return False
        return done.returncode != SSH_FAILED or "Permission denied" in done.stderr

    def count_healthy_members(self, masters: Sequence[str]) -> int:
        def is_healthy(master: str) -> bool:
            try:
                return self._ask(master, "read_etcd_health") == "200"
            except ProvisioningError:
                return False

        with ThreadPoolExecutor() as pool:
            return sum(pool.map(is_healthy, masters))


class OwnSite(SshSite):
    def _find_fence(self, name: str) -> Fence | None:
        spec = self.cluster.spec
        return next((machine.fence for machine in (*spec.masters, *spec.workers) if machine.name == name), None)

    def _get_fence(self, name: str) -> Fence:
        if (fence := self._find_fence(name)) is None:
            raise StepFailed(f"{name} has no `fence` in the applied file")
        return fence

    def has_fence(self, name: str) -> bool:
        return self._find_fence(name) is not None

    def check_programs(self) -> None:
        """Raises MissingTool, so that the user does not learn it only at the first failure."""
        for fence in filter(None, map(self._find_fence, self.cluster.machine_names)):
            for program in (fence.agent, *(words[0] for words in (*fence.after_off, *fence.before_on))):
                self._locate(program)

    def is_suspended(self, name: str) -> bool:
        return False  # no fence agent reports this

    def fence(self, name: str) -> None:
        fence = self._get_fence(name)
        self._call_agent(fence, "off", 0)
        self._call_agent(fence, "status", STATUS_OFF)
        for words in fence.after_off:
            self._run(words, "", 0)

    def start(self, name: str) -> None:
        fence = self._get_fence(name)
        for words in fence.before_on:
            self._run(words, "", 0)
        self._call_agent(fence, "on", 0)

    def _call_agent(self, fence: Fence, action: str, status: int) -> None:
        lines = "".join(f"{key}={value}\n" for key, value in (fence.options | {"action": action}).items())
        try:
            self._run([fence.agent], lines, status)
        except CommandFailed as error:
            raise CommandFailed(f"action {action}: {error}") from error

    def _run(self, words: Sequence[str], stdin: str, status: int) -> None:
        """The message becomes a record in the cluster, so it has no arguments."""
        argv = [self._locate(words[0]), *words[1:]]
        timeout_s = COMMAND_S * self.timeout_factor
        try:
            done = shell.attempt(argv, stdin=stdin, timeout_s=timeout_s, cwd=self._get_directory())
        except CommandFailed:
            raise CommandFailed(f"{words[0]} did not end within {timeout_s:g} s") from None
        if done.returncode != status:
            output = " ".join((done.stderr.strip() or done.stdout).split())
            raise CommandFailed(f"{words[0]} ended with {done.returncode} instead of {status}: {output[-300:]}")

    def _get_directory(self) -> Path:
        return next(directory for directory in self.cluster.source.original.parents if directory.is_dir())

    def _locate(self, program: str) -> str:
        """Debian installs the agents in /usr/sbin. A path is relative to the cluster file."""
        name = str(self._get_directory() / Path(program).expanduser()) if "/" in program else program
        if found := shutil.which(name, path=os.pathsep.join((os.environ.get("PATH", ""), "/usr/sbin"))):
            return found
        raise MissingTool(f"fence: {name} is no program of this host. Debian's agents are in the package fence-agents")
