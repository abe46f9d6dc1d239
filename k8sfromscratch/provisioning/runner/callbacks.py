"""Converts pyinfra's callbacks and log records to events. This module runs in pyinfra's process.

It shows pyinfra's messages, but never interprets them: their text may change with each release.
"""

import atexit
import gc
import logging
import os
import re
import sys
from collections import defaultdict
from typing import Any

from pyinfra import context, logger
from pyinfra.api.host import Host
from pyinfra.api.state import BaseStateCallback, State

from k8sfromscratch.component_base import memory
from k8sfromscratch.provisioning.codes import find_codes
from k8sfromscratch.provisioning.long_steps import add_display
from k8sfromscratch.provisioning.notices import FAILED_ELSEWHERE
from k8sfromscratch.provisioning.runner.events import (
    CONNECT_REMEDY,
    EVENTS_VARIABLE,
    THIS_HOST,
    Event,
    EventWriter,
    find_remedy,
)

CAUSE_LINES = 25
"""Number of the last lines that are shown of a failed operation's output."""
SILENT_REMEDY = (
    "correct the problem, then run the command again. If the connection to the machine broke, check its console and its"
    " SSH server"
)
OWN_REMEDY = (
    "correct the problem, then run the command again. With --skip-unreachable, `apply` and `destroy` continue without"
    " the machine. `kfs cluster check` has the advice for a lost one"
)
ctx_host: Any = context.ctx_host
ctx_state: Any = context.ctx_state
"""pyinfra declares no types for their methods."""
_COLORS = re.compile(r"\x1b\[[\d;]*m")


def attach() -> None:
    """Registers the handlers, and waits until `run` has prepared this host."""
    logging.getLogger("paramiko").setLevel(logging.CRITICAL)
    descriptor = int(os.environ[EVENTS_VARIABLE])
    os.set_inheritable(descriptor, False)
    event_writer = EventWriter(os.fdopen(descriptor, "w"))
    logger.addHandler(LogReader(Reporter(event_writer)))
    add_display(event_writer.report)
    memory.tune(collects=False)
    atexit.register(gc.freeze)  # Python would search all objects for cycles at its end
    sys.dont_write_bytecode = bool(sys.flags.dont_write_bytecode)  # for the modules of the inventory
    if not sys.stdin.readline():
        raise SystemExit(1)


def _is_deployed(state: State, host: Host) -> bool:
    """Returns False for the connections that roles open, such as those to machines that have left the inventory."""
    return host.inventory is state.inventory and state.is_host_in_limit(host) and not state.is_executing


def _get_name(host: Host) -> str:
    return str(host.data.get("node_name") or host.name)


def _get_title(state: State, op_hash: str) -> tuple[str, str]:
    """Returns the phase, which is the name of the outermost deploy, and the rest of the operation's name."""
    phase, _, operation = min(state.get_op_meta(op_hash).names).partition(" | ")
    return phase, operation


class Reporter(BaseStateCallback):
    """pyinfra calls it before it stores an operation's result. So the results are read at the operation's end, or at
    the disconnection if pyinfra has given up.
    """

    def __init__(self, event_writer: EventWriter) -> None:
        self.event_writer = event_writer
        self.logged: dict[Host, list[str]] = defaultdict(list)
        """Warnings and errors of each host since its current operation began."""
        self._operation = ""
        self._started: list[Host] = []
        self._finished: dict[Host, int] = defaultdict(int)
        self._reported: set[Host] = set()

    def host_before_connect(self, state: State, host: Host) -> None:  # type: ignore[override]
        if _is_deployed(state, host):
            self.event_writer.begin_phase(_get_name(host), "Machine")

    def host_connect(self, state: State, host: Host) -> None:  # type: ignore[override]
        if _is_deployed(state, host):
            self.event_writer.begin_phase(_get_name(host), "Look")

    def host_connect_error(self, state: State, host: Host, error: Exception) -> None:  # type: ignore[override]
        if _is_deployed(state, host):
            self._reported.add(host)
            cause = str(error)
            remedy = find_remedy([cause], CONNECT_REMEDY) if host.name.startswith("@lab/") else OWN_REMEDY
            self.event_writer.send(Event("failed", _get_name(host), "Machine", "connect", cause=cause, remedy=remedy))

    def operation_start(self, state: State, op_hash: str) -> None:  # type: ignore[override]
        self._report_lost(state)
        self._operation = op_hash

    def operation_host_start(self, state: State, host: Host, op_hash: str) -> None:  # type: ignore[override]
        if op_hash != self._operation:
            return  # a function of another operation runs it
        name = _get_name(host)
        (phase, operation) = _get_title(state, op_hash)
        if op_hash not in state.ops[host]:
            self.event_writer.end_phase(name, phase)
            return
        self._started.append(host)
        self.logged.pop(host, None)
        self.event_writer.begin_phase(name, phase, self._finished[host], len(state.ops[host]))
        self.event_writer.send(Event("start", name, phase, operation))

    def operation_end(self, state: State, op_hash: str) -> None:  # type: ignore[override]
        started = self._started
        self._started = []
        for host in started:
            self._report_result(state, host, op_hash)

    def host_disconnect(self, state: State, host: Host) -> None:  # type: ignore[override]
        if host not in state.activated_hosts:
            return
        self.operation_end(state, self._operation)
        self._report_lost(state)
        has_ended = state.is_executing and self._finished[host] >= _count_operations(state, host)
        if has_ended and host not in state.failed_hosts:
            count = self._finished[host]
            self.event_writer.send(Event("done", _get_name(host), "", place=count, of=count))

    def _report_result(self, state: State, host: Host, op_hash: str) -> None:
        result = state.get_op_data_for_host(host, op_hash).operation_meta
        name = _get_name(host)
        (phase, operation) = _get_title(state, op_hash)
        if host not in state.failed_hosts:
            if result.is_complete():
                self._finished[host] += 1
                place = self._finished[host]
                of = len(state.ops[host])
                self.event_writer.send(Event("step", name, phase, operation, result.did_change(), place, of))
            return
        self._reported.add(host)
        printed = [*result.stdout_lines, *result.stderr_lines] if result.is_complete() else []
        cause = _select_cause(printed or self.logged[host])
        if cause == [FAILED_ELSEWHERE]:
            self.event_writer.send(Event("wait", name, phase))
            return
        remedy = find_remedy(cause) if printed else find_remedy(cause, SILENT_REMEDY)
        self.event_writer.send(Event("failed", name, phase, operation, cause="\n".join(cause), remedy=remedy))

    def _report_lost(self, state: State) -> None:
        """Reports the hosts that failed outside of an operation, because a fact could not be read."""
        for host in state.failed_hosts - self._reported:
            self._reported.add(host)
            cause = "\n".join(("the state of the machine could not be read", *self.logged[host][-CAUSE_LINES:]))
            self.event_writer.send(Event("failed", _get_name(host), "Look", cause=cause, remedy=SILENT_REMEDY))


def _select_cause(output: list[str]) -> list[str]:
    """Returns the last lines, and the earlier ones with an error code. A service's log can follow such a line."""
    lines = [line for line in output if line.strip()]
    headlines = [line for line in lines[:-CAUSE_LINES] if find_codes(line)]
    return [*headlines, *lines[-CAUSE_LINES:]]


def _count_operations(state: State, host: Host) -> int:
    """Returns the number of a host's operations without those that other operations have added while they ran."""
    return sum(data.parent_op_hash is None for data in state.ops[host].values())


class LogReader(logging.Handler):
    """Sends the messages of `provisioning.notices`, and collects the errors of each host.

    pyinfra accepts callback handlers only after it has read the inventory, and executes no file of the user between
    that and the connections. But it logs a line, so this class registers the `Reporter`.
    """

    def __init__(self, reporter: Reporter) -> None:
        super().__init__()
        self._reporter = reporter
        self._is_registered = False

    def emit(self, record: logging.LogRecord) -> None:
        if not self._is_registered and ctx_state.isset() and ctx_state.get().initialised:
            ctx_state.get().add_callback_handler(self._reporter)
            self._is_registered = True
        match getattr(record, "notice", None):
            case ("fatal", text):
                event = Event("failed", THIS_HOST, "Deploy", cause=text, remedy=find_remedy([text]))
                self._reporter.event_writer.send(event)
            case (kind, text, done, total):
                self._reporter.event_writer.send(Event(kind, THIS_HOST, "", place=done, of=total, cause=text))
            case (kind, text):
                self._reporter.event_writer.send(Event(kind, THIS_HOST, "", cause=text))
            case _ if record.levelno >= logging.WARNING and ctx_host.isset():
                host = ctx_host.get()
                _, prefix, text = record.getMessage().partition(host.print_prefix)
                if prefix:
                    self._reporter.logged[host] += _COLORS.sub("", text).splitlines()
