"""Runs pyinfra's operations: masters in step, each other host at its own pace.

In pyinfra's command line, each operation is a barrier for all hosts, so workers would wait while a master starts its
control plane. That is not necessary, because workers wait for the services that they need (`healthy`). Therefore hosts
are divided into lanes that run in parallel:

- All masters are in one lane. Within it, each operation is a barrier, which the roles for several masters rely on.
- Each other host has its own lane.
- The first operation, the preflight, is a barrier for all hosts. If it fails on any host, no host is changed.
- The last role, the checks, begins when all lanes have finished the others, so that its timeouts start at that moment.

A failed host leaves its lane, and the others continue.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

import gevent
from pyinfra.api.host import Host
from pyinfra.api.operations import run_host_op
from pyinfra.api.state import State
from pyinfra.context import ctx_host, ctx_state

from k8sfromscratch.lab.deployment.events import Event, EventWriter, find_remedy

CAUSE_LINES = 25
"""Maximum number of lines that are shown of a failed operation's output."""
CONNECTION_BROKE = "the connection to the machine broke"
CONNECTION_BROKE_REMEDY = (
    "run the command again, which starts the machine if it has stopped; otherwise check its console and its SSH server"
)


def is_connected(host: Host) -> bool:
    client = getattr(host.connector, "client", None)
    transport = client.get_transport() if client is not None else None
    return transport is not None and transport.is_active()


def report_unreadable(hosts: Iterable[Host], event_writer: EventWriter) -> None:
    """Reports the machines whose state could not be read while the operations were prepared. pyinfra only removes them
    from the active hosts.
    """
    for host in hosts:
        cause = "the state of the machine could not be read; the complete log may contain the reason"
        event_writer.send(Event("lost", host.data.node_name, "Look", cause=cause, remedy=CONNECTION_BROKE_REMEDY))


@dataclass
class Lanes:
    state: State
    event_writer: EventWriter

    def run(self) -> None:
        """Runs all prepared operations on all hosts. `state.failed_hosts` then contains the hosts that failed."""
        order: list[str] = self.state.get_op_order()  # type: ignore[no-untyped-call]
        self._totals = {host: sum(op in self.state.ops[host] for op in order) for host in self.state.inventory}
        self._finished = dict.fromkeys(self.state.inventory, 0)
        self.state.is_executing = True
        with ctx_state.use(self.state):
            all_hosts = self._filter_active(self.state.inventory)
            self._run_on_hosts(order[0], all_hosts)
            if len(self._filter_active(all_hosts)) < len(all_hosts):
                return  # hosts that failed to start are already reported and do not stop the others
            masters = [host for host in all_hosts if "masters" in host.groups]
            lanes = [lane for lane in (masters, *([host] for host in all_hosts if host not in masters)) if lane]
            last = self._get_phase(order[-1])
            checks = next(place for place, op in enumerate(order) if self._get_phase(op) == last)
            for part in (order[1:checks], order[checks:]):
                gevent.joinall([gevent.spawn(self._run_lane, lane, part) for lane in lanes], raise_error=True)
            for host in self._filter_active(all_hosts):
                self.event_writer.send(
                    Event("done", host.data.node_name, "", place=self._finished[host], of=self._totals[host])
                )

    def _run_lane(self, hosts: Sequence[Host], order: Sequence[str]) -> None:
        for op in order:
            self._run_on_hosts(op, self._filter_active(hosts))

    def _get_phase(self, op: str) -> str:
        return self._get_title(op).rpartition(" | ")[0]

    def _get_title(self, op: str) -> str:
        return ", ".join(sorted(self.state.get_op_meta(op).names))

    def _filter_active(self, hosts: Iterable[Host]) -> list[Host]:
        return [host for host in hosts if host in self.state.active_hosts]

    def _run_on_hosts(self, op: str, hosts: Sequence[Host]) -> None:
        """Runs one operation on the hosts that have it: in parallel, or one after the other if it is serial."""
        hosts_with_op = [host for host in hosts if op in self.state.ops[host]]
        if self.state.get_op_meta(op).global_arguments["_serial"]:
            for host in hosts_with_op:
                self._run_on_host(op, host)
        else:
            gevent.joinall([gevent.spawn(self._run_on_host, op, host) for host in hosts_with_op], raise_error=True)

    def _run_on_host(self, op: str, host: Host) -> None:
        phase, _, operation = self._get_title(op).rpartition(" | ")
        name = host.data.node_name
        self.event_writer.begin_phase(name, phase, self._finished[host], self._totals[host])
        connection_error = ""
        try:
            with ctx_host.use(host):
                # If a fact cannot be read, pyinfra marks the host as failed, and continues with the fact's default.
                succeeded = run_host_op(self.state, host, op) and host not in self.state.failed_hosts
        except Exception as error:
            # The machine has ended. paramiko raises many types of exceptions in this case, and pyinfra does not catch
            # them all.
            succeeded, connection_error = False, f"{CONNECTION_BROKE}: {type(error).__name__} {error}".strip()
        self._finished[host] += 1
        if succeeded:
            changed = bool(self.state.ops[host][op].operation_meta._commands)
            self.event_writer.send(
                Event("step", name, phase, operation, changed, self._finished[host], self._totals[host])
            )
            return
        self.state.failed_hosts.add(host)
        self.state.active_hosts.discard(host)
        output = [] if connection_error else _read_output(self.state, op, host)
        if connection_error or not (output or is_connected(host)):
            self.event_writer.send(
                Event(
                    "lost",
                    name,
                    phase,
                    operation,
                    cause=connection_error or CONNECTION_BROKE,
                    remedy=CONNECTION_BROKE_REMEDY,
                )
            )
        else:
            cause = output or ["the operation printed nothing; the complete log may contain the reason"]
            self.event_writer.send(
                Event(
                    "failed", name, phase, operation, cause="\n".join(cause[-CAUSE_LINES:]), remedy=find_remedy(cause)
                )
            )


def _read_output(state: State, op: str, host: Host) -> list[str]:
    meta = state.ops[host][op].operation_meta
    return [line for line in (*meta.stdout_lines, *meta.stderr_lines) if line.strip()] if meta.is_complete() else []
