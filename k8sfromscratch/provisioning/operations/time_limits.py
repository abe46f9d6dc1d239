"""Limits the time of each command, fact and transfer of a host, and reports the machine for which the run waits.

pyinfra waits forever unless an operation has `_timeout`, and ignores that argument for most transfers. Each operation is
a barrier for all hosts, so one hung disk would block them all. `TimeLimits` therefore replaces the three methods through
which pyinfra reaches a host, whatever its connector is. The machine's `timeout_factor` multiplies the limits.

A host that has exceeded one of these limits is given up: its later commands fail at once. The caller's own `_timeout`
raises TimeoutError instead, as pyinfra documents it.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

import gevent
from pyinfra.api import Host, StringCommand
from pyinfra.connectors.util import CommandOutput, OutputLine
from pyinfra.context import ctx_host

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.notices import logger, report_waiting

COMMAND_S = 300
"""For a command or a fact of the roles. It is also the limit of most calls of a `Remote`."""
USERS_COMMAND_S = 3600
"""For an operation of a hook, which may install packages."""
STALL_S = COMMAND_S / 2
"""An upload can take any time over a slow link, but it must advance in each such period."""
DISK_TEST_AFTER_S = 30
DISK_TEST_S = 90
"""A slow command keeps its limit only if the machine can create an empty file in this time."""
DISK_TEST = 'rm -f "$(mktemp -p /var/tmp)"'
SLOW_S = 10
"""After this time, the progress names the machine."""


class TimeLimits:
    def __init__(self, host: Host, is_users_operation: Callable[[], bool]) -> None:
        self._host = host
        self._is_users_operation = is_users_operation
        self._problem = ""
        """Why the host is given up."""

    def attach(self) -> None:
        host = self._host
        vars(host).update(
            run_shell_command=partial(self._run, host.run_shell_command),
            put_file=partial(self._upload, host.put_file),
            get_file=partial(self._download, host.get_file),
        )

    @property
    def _name(self) -> str:
        return str(self._host.data.get("node_name") or self._host.name)

    def _scale(self, limit_s: float) -> float:
        factor = self._host.data.get("timeout_factor")
        return limit_s * (factor if isinstance(factor, int | float) and factor > 0 else 1)  # it is checked later

    def _give_up(self, what: str, limit_s: float) -> None:
        remedy = "its disk may hang. For a machine that is only slow, raise `timeout_factor`"
        self._problem = Code.UNREACHABLE.mark(f"{self._name}: {what} within {limit_s:g} s: {remedy}")

    @contextmanager
    def _naming_machine(self) -> Iterator[None]:
        timer = gevent.spawn_later(SLOW_S, report_waiting, self._name, is_over=False)
        try:
            yield
        finally:
            if timer.ready():
                report_waiting(self._name, is_over=True)
            timer.kill(block=False)

    @contextmanager
    def _testing_disk(self, run: Callable[..., Any]) -> Iterator[None]:
        """Ends the block and gives the host up if its disk hangs."""

        def test() -> None:
            with suppress(Exception):  # the slow command reports a broken connection
                run(StringCommand(DISK_TEST))
            unless_disk_works.cancel()

        limit_s = self._scale(DISK_TEST_AFTER_S + DISK_TEST_S)
        tester = gevent.spawn_later(self._scale(DISK_TEST_AFTER_S), test)
        try:
            with gevent.Timeout(limit_s, False) as unless_disk_works:
                yield
                return
            self._give_up("a command and a test of the disk have not ended", limit_s)
        finally:
            tester.kill(block=False)

    def _run(self, run: Callable[..., Any], *words: Any, **arguments: Any) -> Any:
        """The connectors apply `_timeout` only to the output. Before it, sudo may wait for a password or a name server."""
        if callers_s := arguments.get("_timeout"):
            if not self._problem:
                with self._naming_machine(), gevent.Timeout(callers_s + self._scale(COMMAND_S), False):
                    return run(*words, **arguments)
            raise TimeoutError(self._problem or f"after {callers_s:g} s")
        limit_s = self._scale(USERS_COMMAND_S if self._is_users_operation() else COMMAND_S)
        if not self._problem:
            with self._naming_machine(), gevent.Timeout(limit_s, False), self._testing_disk(run):
                return run(*words, **arguments)
        if not self._problem:
            self._give_up("a command has not ended", limit_s)
        return False, CommandOutput([OutputLine("stderr", self._problem)])

    def _upload(self, put_file: Callable[..., bool], source: Any, *words: Any, **arguments: Any) -> bool:
        if not (isinstance(source, str) and os.path.isfile(source)):  # a text, which is short
            return self._transfer(partial(put_file, source, *words, **arguments), COMMAND_S, lambda: 0)
        with open(source, "rb") as file:
            return self._transfer(partial(put_file, file, *words, **arguments), STALL_S, file.tell)

    def _download(self, get_file: Callable[..., bool], *words: Any, **arguments: Any) -> bool:
        """Only hooks download with pyinfra."""
        return self._transfer(partial(get_file, *words, **arguments), USERS_COMMAND_S, lambda: 0)

    def _transfer(self, work: Callable[[], bool], stall_s: float, read_position: Callable[[], int]) -> bool:
        """The work has its own greenlet, because an interrupted SFTP client still waits for the file to close."""

        def attempt() -> bool | Exception:
            try:
                with ctx_host.use(self._host):  # the connector logs the cause of a failure
                    return work()
            except Exception as error:
                return error

        if not self._problem:
            transfer = gevent.spawn(attempt)
            positions = [-1, 0]
            with self._naming_machine():
                while not transfer.ready() and positions[0] != positions[1]:
                    transfer.join(self._scale(stall_s))
                    positions = [positions[1], read_position()]
            if transfer.ready():
                if isinstance(transfer.value, Exception):
                    raise transfer.value
                return bool(transfer.value)
            transfer.kill(block=False)
            self._give_up("the transfer of a file has not advanced", self._scale(stall_s))
        logger.error(f"{self._host.print_prefix}{self._problem}")
        return False
