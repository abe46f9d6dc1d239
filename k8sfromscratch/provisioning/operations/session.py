"""Keeps the `Deployment` of a run of pyinfra, and ends the run with its plan or the path of the kubeconfig.

pyinfra runs a deploy once for each host, in greenlets of one process. They all find the same session among the
callback handlers of pyinfra's state.
"""

import inspect
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from pyinfra import logger
from pyinfra.api import BaseStateCallback, Host, State
from pyinfra.api.exceptions import PyinfraError
from pyinfra.context import ctx_host, ctx_state

from k8sfromscratch.provisioning.cluster.control_host import build_default_name, find_own_name
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master
from k8sfromscratch.provisioning.cluster.known_machines import KnownMachine
from k8sfromscratch.provisioning.cluster.recording import record_cluster
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.connections.shell import Presence, Shell
from k8sfromscratch.provisioning.dry_run import CREATED, is_dry_run
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.decisions.people import WATCH
from k8sfromscratch.provisioning.model.host_data import HostData
from k8sfromscratch.provisioning.notices import report_fatal
from k8sfromscratch.provisioning.operations.connection import HostConnection, build_former_host, describe_login
from k8sfromscratch.provisioning.operations.inventory import load_inventory
from k8sfromscratch.provisioning.operations.read_ahead import ReadAhead
from k8sfromscratch.provisioning.operations.time_limits import TimeLimits
from k8sfromscratch.provisioning.plan import Change, Plan, describe_absent, describe_readiness


class Session(BaseStateCallback):
    def __init__(self, state: State) -> None:
        self._state = state
        self._hosts = list(state.inventory)
        self.deployment = Deployment(
            self._connect_former,
            lambda: record_cluster(self._hosts),
            is_dry=is_dry_run(),
            is_limited=state.limit_hosts is not None,
            inventory_file=_find_inventory_file(),
        )
        self.machines: dict[Host, Machine] = {}
        self.read_ahead = ReadAhead(self.deployment)
        self.described: set[tuple[Host, str | None]] = set()
        """The operations that announce their changes, by pyinfra's hash. The plan lists the others under their names."""
        self.own_operations: set[str] = set()
        """The hashes of the operations of roles and procedures."""
        self.checking_only: set[Host] = set()
        """The hosts whose roles run only their checks at the moment."""
        self.rehearsing: set[Host] = set()
        """The hosts whose roles only declare their facts at the moment (`rehearsed`)."""
        self.has_failed = False
        self._reported: set[str] = set()
        self.names_kubeconfig = False
        self._disconnected: set[Host] = set()
        for host in self._hosts:
            TimeLimits(host, partial(self._runs_users_operation, host)).attach()
        if self.deployment.is_dry:
            state.check_for_changes = True  # `--yes` turns it off
        # pyinfra inspects the stack for each operation. Python would search all modules for a deploy's file each time.
        for frame in inspect.stack(0):
            inspect.modulesbyfile.setdefault(frame.filename, frame.frame.f_globals.get("__name__", ""))

    def get_machine(self) -> Machine:
        """Returns the machine of the current host. The first call checks and completes the data of all hosts."""
        self.deployment.remember("inventory", self._load)
        return self.machines[ctx_host.get()]

    def _runs_users_operation(self, host: Host) -> bool:
        return host.executing_op_hash is not None and host.executing_op_hash not in self.own_operations

    def _load(self) -> None:
        for host, (data, settings) in load_inventory(self._state).items():
            remote = Remote(Shell(data.node_name, HostConnection(host), data.timeout_factor, _name_person(data)))
            login = describe_login(host)
            kind = Master if login.was_master else Machine
            self.machines[host] = kind(self.deployment, data, settings, remote, login)
        self.deployment.machines = list(self.machines.values())

    def _connect_former(self, machine: KnownMachine) -> Remote:
        host = build_former_host(machine, next(candidate for candidate in self._hosts if "masters" in candidate.groups))
        TimeLimits(host, lambda: False).attach()
        timeout_factor = machine.access.get("timeout_factor") or 1
        return Remote(Shell(machine.name, HostConnection(host), timeout_factor, _name_person(self.deployment.data)))

    @contextmanager
    def ending_on_errors(self) -> Iterator[None]:
        """Lets pyinfra print our errors without a traceback, and end the run."""
        try:
            yield
        except Exception as error:
            self.has_failed = True
            if not isinstance(error, ProvisioningError | OSError | PyinfraError):
                raise
            text = f"this host: {error}" if isinstance(error, OSError) else str(error)
            if text not in self._reported:  # each host gets the error of a procedure
                self._reported.add(text)
                report_fatal(text)
            raise PyinfraError(text) from error

    # pyinfra's callbacks. It declares them as static methods.

    def operation_host_start(self, state: State, host: Host, op_hash: str) -> None:  # type: ignore[override]
        if not self.deployment.is_executing:
            self.deployment.is_executing = True
            self.deployment.forget_pending()  # pyinfra may have evaluated the operations before, to predict changes
        if op_hash in state.ops[host] and (host, op_hash) not in self.described:
            self.deployment.note_change()

    def operation_end(self, state: State, op_hash: str) -> None:  # type: ignore[override]
        waiting = [machine.name for machine in self.deployment.active if machine.pending.has_work]
        if waiting and op_hash == state.get_op_order()[-1]:
            with self.ending_on_errors():
                raise ProvisioningError(
                    f"services on {', '.join(waiting)} have not restarted with their changes: end the deploy with"
                    " `procedure(roll_out)` and `procedure(confirm_rollout)`, as deploy.py does",
                    code=Code.DEPLOY_INCOMPLETE,
                )

    def host_disconnect(self, state: State, host: Host) -> None:  # type: ignore[override]
        """Writes the last lines when the last host disconnects. pyinfra has no later event."""
        self._disconnected.add(host)
        is_last = host in state.activated_hosts and state.activated_hosts <= self._disconnected
        if self.has_failed or not (is_last and self.machines):
            return
        deployment = self.deployment
        data = self.deployment.data
        if data.plan_file:
            data.plan_file.write_text(self._build_plan().dump_json())
        elif deployment.is_dry:
            for line in ("--> Plan:", *self._build_plan().format_lines()):
                logger.info(line)
        if self.names_kubeconfig and not deployment.is_dry and data.admin_kubeconfig.exists() and self._has_succeeded():
            readiness = describe_readiness(deployment.report.notes)
            logger.info(
                f"--> The cluster {readiness}. Use it with: kubectl --kubeconfig {data.admin_kubeconfig} get nodes"
            )

    def _has_succeeded(self) -> bool:
        state = self._state
        return not state.failed_hosts and all(
            state.get_results_for_host(host).ops >= state.get_meta_for_host(host).ops for host in state.activated_hosts
        )

    def _build_plan(self) -> Plan:
        report = self.deployment.report
        new = {}
        for host, machine in self.machines.items():
            presence = machine.remote.presence
            if machine.is_absent or host.data.get(CREATED):
                kind = "master" if machine.is_master else "worker"
                new[machine.name] = describe_absent(machine.name, kind, exists=presence is Presence.TO_START)
            elif presence is Presence.FAILED:
                report.problems.setdefault(machine.name, "its state could not be read")
            elif presence is Presence.ACTIVE:
                started = [Change(machine.name, "start", "machine")] if host.data.get(CREATED) is False else []
                report.changes[machine.name] = [*started, *report.changes[machine.name], *self._list_others(host)]
        return report.build_plan(new, is_new_cluster=len(new) == len(self.machines))

    def _list_others(self, host: Host) -> Iterator[Change]:
        """Yields the operations with commands that have announced nothing, such as pyinfra's own."""
        for op_hash in host.op_hash_order:
            if (host, op_hash) not in self.described and op_hash in self._state.ops[host]:
                data = self._state.get_op_data_for_host(host, op_hash)
                result = data.operation_meta
                with ctx_host.use(host):
                    changes = (
                        result.will_change if self.deployment.is_dry else result.is_complete() and result.did_change()
                    )
                if changes:
                    title = ", ".join(sorted(self._state.get_op_meta(op_hash).names))
                    detail = "if its condition is true" if data.global_arguments["_if"] else ""
                    yield Change(self.machines[host].name, "run", title, detail)


def _find_inventory_file() -> Path | None:
    """pyinfra keeps no path of the inventory, which is its first argument that names a Python file."""
    return next((Path(word).absolute() for word in sys.argv[1:] if word.endswith(".py") and os.path.isfile(word)), None)


def _name_person(data: HostData) -> str:
    return WATCH if data.is_watch else find_own_name(data) or build_default_name()


def get_session() -> Session:
    state: State = ctx_state.get()
    for handler in state.callback_handlers:
        if isinstance(handler, Session):
            return handler
    session = Session(state)
    state.add_callback_handler(session)
    return session


def get_machine() -> Machine:
    """Returns the machine for which pyinfra runs the deploy at the moment."""
    session = get_session()
    with session.ending_on_errors():
        return session.get_machine()


def name_kubeconfig_at_end() -> None:
    """Lets the last line of a successful run name the administrator's kubeconfig."""
    session = get_session()
    session.names_kubeconfig = not session.deployment.is_before_restore


def announce(action: str, subject: str, detail: str = "") -> None:
    """Names a change of a user's own operation in the plan. Call it before the operation's first `yield`."""
    host = ctx_host.get()
    get_machine().announce(action, subject, detail)
    get_session().described.add((host, host.current_op_hash))
    get_session().deployment.note_change()
