"""Operations for systemd's services and timers.

`services` starts what does not run. It leaves the restart of a running service to `provisioning.rollout`, which keeps
the workloads available. A drop-in, an edited unit and a process with other flags than its unit are drift, and cause a
restart too.
"""

import posixpath
import shlex
from collections.abc import Mapping, Sequence

from pyinfra.api import FileUploadCommand

from k8sfromscratch.machine_tool.layout import DROP_INS, UNITS
from k8sfromscratch.provisioning.check.diagnosis import wait_or_explain
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.files import FRESH, File, render
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET, STOPPED, needs_drain
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation
from k8sfromscratch.provisioning.operations.facts import Files, FileState, Units, UnitState, read_fact
from k8sfromscratch.provisioning.operations.files import Steps, list_reads, select_changed
from k8sfromscratch.provisioning.operations.read_ahead import PassedChecks, Reads
from k8sfromscratch.provisioning.operations.session import get_session
from k8sfromscratch.provisioning.operations.units import Service, build_unit_file, hash_file

ENABLE = "systemctl --quiet --root=/ enable"
"""Only creates links. With --no-reload, systemd 257 would report until the next reload that all units need one."""


def _list_paths(wanted: Sequence[Service]) -> list[str]:
    files = [file.path for service in wanted for file in (*service.files, service.unit_file)]
    return list(dict.fromkeys((*files, *(service.command[0] for service in wanted if service.program))))


def _list_reads(wanted: Sequence[Service], units: Sequence[str], *paths: str) -> Reads:
    files = [file for service in wanted for file in service.files]
    return {**list_reads(files, [*_list_paths(wanted), *paths]), Units: units}


def _list_drift(wanted: Service, found: UnitState) -> list[str]:
    """Returns the drop-ins that must go. Those of other programs, such as containerd, may add settings."""
    return [path for path, sets_command in found.drop_ins if wanted.is_component or sets_command]


def _is_outdated(wanted: Service, states: Mapping[str, UnitState], fresh: Sequence[File]) -> bool:
    found = states[wanted.unit]
    return found.needs_reload or not found.enabled or wanted.unit_file in fresh


def _explain_restart(machine: Machine, wanted: Service, written: FileState | None, found: UnitState) -> str:
    """Returns why a service must be started again, or ""."""
    if not found.active:
        return STOPPED
    if machine.pending.has_code and wanted.is_component:
        return "new code"
    if found.inputs != wanted.inputs:
        return "its flags or files have changed"
    if _list_drift(wanted, found):
        return "it has a drop-in"
    if found.command and found.command != wanted.command:
        return "its process has other flags than its unit"
    return "its unit was edited" if written is None or written.sha256 != wanted.unit_file.sha256 else ""


@machine_operation(lambda *wanted, **_: _list_reads(wanted, [service.unit for service in wanted]))
def services(machine: Machine, *wanted: Service, checks: Sequence[Check] = ()) -> Commands:
    """Writes the services' files and units, and enables and starts them.

    A rollout runs the `checks` after a restart. After a start, the machine's next `healthy` runs them.
    """
    present = read_fact(machine, Files, _list_paths(wanted))
    states = read_fact(machine, Units, [service.unit for service in wanted])
    written = select_changed(
        machine, {file.path: file for service in wanted for file in service.files}.values(), present
    )
    changed_units = select_changed(machine, (service.unit_file for service in wanted), present)
    pending = machine.pending
    started = {}
    drop_ins = []
    now = []
    pending.checks += checks
    for service in wanted:
        found = states[service.unit]
        reason = _explain_restart(machine, service, present.get(service.unit_file.path), found)
        is_waiting = machine.must_delay_starts
        if reason and ((is_waiting and service.is_component) or (found.active and found.inputs)):
            pending.units[service.unit] = service.text
            pending.reasons[service.unit] = reason
            pending.drop_ins += _list_drift(service, found)
            if service.unit == KUBELET and found.command:
                pending.needs_drain = needs_drain(found.command, service.command)
            continue
        now.append(service)
        if reason:
            started[service.unit] = "restart" if found.active else "start"
            drop_ins += _list_drift(service, found)
    if machine.deployment.is_executing:
        machine.unchecked += [check for check in checks if check.unit in started]
    fresh = [service.unit_file for service in now if service.unit_file in changed_units]
    disabled = [service.unit for service in now if not states[service.unit].enabled]
    has_units = any(file.path.startswith(UNITS) for file in written)
    # systemd reads a unit that it does not know when the unit starts, which takes a tenth of the time for a reload.
    known = [service for service in now if states[service.unit].is_known]
    needs_reload = (fresh and has_units) or drop_ins or any(_is_outdated(service, states, fresh) for service in known)
    paths = shlex.join(drop_ins)
    commands = {
        f"mkdir -p {DROP_INS} && cp --parents {paths} {DROP_INS} && rm {paths}": drop_ins,
        f"{ENABLE} {' '.join(disabled)}": disabled,
        "systemctl daemon-reload": needs_reload,
        f"systemctl restart {' '.join(started)}": started,
    }
    for name, action in (dict.fromkeys(disabled, "enable") | started).items():
        machine.announce(action, name)
    for path in drop_ins:
        machine.announce("delete", path, f"a copy stays in {DROP_INS}")
    yield from _install_programs(machine, wanted, present)
    if written or any(commands.values()):
        yield Steps(*filter(commands.get, commands), files=[*written, *fresh])


def _install_programs(machine: Machine, wanted: Sequence[Service], present: Mapping[str, FileState]) -> Commands:
    sources = {service.command[0]: service.program for service in wanted if service.program}
    missing = {
        path: source
        for path, source in sources.items()
        if path not in present or present[path].sha256 != hash_file(source)
    }
    for path, source in missing.items():
        machine.announce("install", path, f"from {source}")
    for path, source in missing.items():
        yield Steps(f"mkdir -p {posixpath.dirname(path)}")
        yield FileUploadCommand(source, path + FRESH)
        yield Steps(f"chown root: {path}{FRESH}", f"chmod 755 {path}{FRESH}", f"mv --force {path}{FRESH} {path}")


@machine_operation(lambda *units, **_: {Units: units})
def removed_services(machine: Machine, *units: str, with_rollout: bool = False) -> Commands:
    """Stops the units and deletes them. `with_rollout` leaves that to the rollout, if a restart replaces them."""
    states = read_fact(machine, Units, units)
    present = [name for name in units if states[name].active or states[name].enabled]
    if with_rollout:
        machine.pending.units |= dict.fromkeys(present, "")
    elif present:
        for name in present:
            machine.announce("delete", name, "the service stops")
        paths = " ".join(f"{UNITS}/{name}" for name in present)
        yield f"systemctl --quiet disable --now {' '.join(present)} && rm -f {paths} && systemctl daemon-reload"


@machine_operation(lambda *checks: {PassedChecks: checks})
def healthy(machine: Machine, *checks: Check) -> Commands:
    """Waits until the checks succeed, or fails with the causes. Waiting is not a change.

    While restarts are pending on any machine, the rollout runs the checks instead.
    """
    if machine.deployment.is_executing:
        machine.pending.checks += checks
        if not machine.deployment.is_rolling and not get_session().read_ahead.is_healthy(machine, checks):
            wait_or_explain(machine, [*checks, *machine.unchecked])
            machine.unchecked.clear()
    yield from ()


def _name_trigger(wanted: Service, kind: str) -> str:
    return wanted.unit.replace(".service", f".{kind}")


@machine_operation(
    lambda wanted, kind, **_: _list_reads(
        [wanted], [wanted.unit, _name_trigger(wanted, kind)], f"{UNITS}/{_name_trigger(wanted, kind)}"
    )
)
def triggered_service(machine: Machine, /, wanted: Service, kind: str, **values: object) -> Commands:
    """Writes a service, and starts its `timer` or `socket` from `templates/systemd/NAME.KIND.j2` with the `values`."""
    name = _name_trigger(wanted, kind)
    units = [wanted.unit_file, build_unit_file(name, render(f"systemd/{name}.j2", **values))]
    present = read_fact(machine, Files, [file.path for file in (*wanted.files, *units)])
    written = select_changed(machine, wanted.files, present)
    changed = select_changed(machine, units, present)
    states = read_fact(machine, Units, [wanted.unit, name])
    found = states[name]
    if changed or found.needs_reload or not (found.active and found.enabled):
        machine.announce("restart" if found.active else "start", name)
        reload = ["systemctl daemon-reload"] if any(state.is_known for state in states.values()) else []
        yield Steps(f"{ENABLE} {name}", *reload, f"systemctl restart {name}", files=[*written, *changed])
    elif written:
        yield Steps(files=written)


def timer(name: str, wanted: Service, **values: object) -> None:
    """Writes a service, and starts its timer from `templates/systemd/NAME.timer.j2`, which gets the `values`."""
    triggered_service(name, wanted, "timer", **values)
