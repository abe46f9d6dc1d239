"""Operations for systemd services. A service restarts if and only if something that it was started with has changed.

The control host calculates a hash of everything that a service depends on: its unit, the files that it reads, and the
installed wheel. These *inputs* are in the unit's environment (KFS_INPUTS). The operation compares them with the inputs
of the running process in /proc/PID/environ. If a deployment was interrupted between writing a file and restarting the
service, the next one restarts it. Unchanged services continue to run. A drop-in, an edited unit and a process with
other flags than its unit are drift, and cause a restart too.
"""

import hashlib
import re
import shlex
from collections.abc import Generator, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from pyinfra.api.operation import operation
from pyinfra.context import ctx_host, host, state

from k8sfromscratch.core.lifecycle.rollout import KUBELET, needs_drain
from k8sfromscratch.provisioning.artifacts.environment import VENV
from k8sfromscratch.roles.lib.commands import File, Steps
from k8sfromscratch.roles.lib.facts import CommandSucceeds, Files, FileState, Units, UnitState
from k8sfromscratch.roles.lib.files import announce_files, is_as_wanted, render
from k8sfromscratch.roles.lib.pending import Check, get_pending, is_rolling
from k8sfromscratch.roles.lib.plan import announce, announce_waiting
from k8sfromscratch.roles.lib.read_ahead import read_ahead, read_fact, reads

UNIT_DIRECTORY = "/etc/systemd/system"
UNIT_MODE = "600"
"""Only root needs to read the components' flags."""
PROBE = File("/usr/local/lib/k8sfromscratch/probe.py", Path(__file__).with_name("probe.py").read_text(), mode="755")
POLL_S = 0.1
CHECK_S = 60
STOPPED = "it does not run"
DROP_INS = "/var/lib/k8sfromscratch/drop-ins"


def get_patience() -> float:
    """Returns the factor for the time limits of the current host, or 1 outside a deployment."""
    return (ctx_host.isset() and getattr(host.data, "patience", None)) or 1


def unit(template: str, reads: Sequence[File | str] = (), **values: Any) -> str:
    """Renders a unit from a template in `templates/systemd/`. Its inputs are the files and other values in `reads`, and
    the unit's own text.
    """
    body = render(f"systemd/{template}", inputs="@inputs@", **values)
    digest = hashlib.sha256(body.encode())
    for dependency in reads:
        digest.update(b"\0" + (dependency.version if isinstance(dependency, File) else dependency).encode())
    return body.replace("@inputs@", digest.hexdigest()[:20])


def inputs_of(text: str) -> str:
    """Returns the value of KFS_INPUTS in a unit's text."""
    for line in text.splitlines():
        if line.startswith("Environment=KFS_INPUTS="):
            return line.rpartition("=")[2]
    raise ValueError("the unit has no Environment=KFS_INPUTS")


def read_command(text: str) -> list[str]:
    """Returns the command line that systemd starts for a unit's text."""
    (line,) = re.findall(r"^ExecStart=(.*)", text.replace("\\\n", " "), re.MULTILINE)
    return [word.replace("%%", "%").replace("$$", "$") for word in shlex.split(line)]


def _is_component(text: str) -> bool:
    return read_command(text)[0].startswith(VENV)


def _list_drift(text: str, found: UnitState) -> list[str]:
    """Returns the drop-ins that must go. Those of other programs, such as containerd, may add settings."""
    return [path for path, sets_command in found.drop_ins if _is_component(text) or sets_command]


def _explain_restart(file: File, written: FileState | None, found: UnitState) -> str:
    """Returns why a service must be started again, or ""."""
    if not found.active:
        return STOPPED
    if get_pending().has_code and _is_component(file.content):
        return "new code"
    if found.inputs != inputs_of(file.content):
        return "its flags or files have changed"
    if _list_drift(file.content, found):
        return "it has a drop-in"
    if found.command and list(found.command) != read_command(file.content):
        return "its process has other flags than its unit"
    return "its unit was edited" if written is None or written.sha256 != file.sha256 else ""


@reads(lambda units, *_, **__: {Files: [f"{UNIT_DIRECTORY}/{name}" for name in units], Units: units})
@operation()
def services(units: dict[str, str], checks: Mapping[str, str] | None = None) -> Generator[Steps, None, None]:
    """Writes, enables and starts the units ("etcd.service" → text), in this order.

    It leaves the restart of running services to the role `rollout`, and also starts that must follow one of them. That role
    runs the `checks` (unit → check of `probe.py`), besides those of `healthy`.
    """
    wanted = {
        name: File(f"{UNIT_DIRECTORY}/{name}", text, mode=UNIT_MODE, has_secrets=False) for name, text in units.items()
    }
    written = read_fact(Files, paths=[file.path for file in wanted.values()])
    states = read_fact(Units, units=list(units))
    pending, started, drop_ins = get_pending(), {}, []
    is_waiting = pending.has_code or bool(pending.units)
    pending.checks += [Check(name, words, CHECK_S) for name, words in (checks or {}).items()]
    announce_files([file for file in wanted.values() if not is_as_wanted(file, written.get(file.path))], written)
    for name, file in list(wanted.items()):
        found, reason = states[name], _explain_restart(file, written.get(file.path), states[name])
        if reason and ((is_waiting and _is_component(file.content)) or (found.active and found.inputs)):
            pending.units[name], pending.reasons[name] = wanted.pop(name).content, reason
            pending.drop_ins += _list_drift(file.content, found)
            if name == KUBELET and found.command:
                pending.needs_drain = needs_drain(found.command, read_command(file.content))
        elif reason:
            started[name] = "restart" if found.active else "start"
            drop_ins += _list_drift(file.content, found)
    fresh = [file for file in wanted.values() if not is_as_wanted(file, written.get(file.path))]
    commands = [f"mkdir -p {DROP_INS} && cp --parents {shlex.join(drop_ins)} {DROP_INS} && rm {shlex.join(drop_ins)}"]
    commands = commands if drop_ins else []
    if disabled := [name for name in wanted if not states[name].enabled]:
        commands.append(f"systemctl --quiet --no-reload enable {' '.join(disabled)}")
    if fresh or commands or any(states[name].needs_reload for name in wanted):
        commands.append("systemctl daemon-reload")
    if started:
        commands.append(f"systemctl restart {' '.join(started)}")
    for name, action in (dict.fromkeys(disabled, "enable") | started).items():
        announce(action, name)
    for path in drop_ins:
        announce("delete", path, f"a copy stays in {DROP_INS}")
    if commands:
        yield Steps(*commands, files=fresh)


@reads(lambda units, *_, **__: {Units: units})
@operation()
def removed_services(units: Sequence[str], with_rollout: bool = False) -> Generator[str, None, None]:
    """Stops the units and deletes them. `with_rollout` leaves that to this role, if a restart replaces them."""
    states = read_fact(Units, units=list(units))
    present = [name for name in units if states[name].active or states[name].enabled]
    for name in present:
        announce("delete", name, "the service stops")
    if with_rollout:
        get_pending().units |= dict.fromkeys(present, "")
    elif present:
        paths = " ".join(f"{UNIT_DIRECTORY}/{name}" for name in present)
        yield f"systemctl --quiet disable --now {' '.join(present)} && rm -f {paths} && systemctl daemon-reload"


@reads(lambda units, *_, **__: {CommandSucceeds: units.items()})
@operation()
def healthy(units: Mapping[str, str], timeout_s: int = CHECK_S) -> Generator[str, None, None]:
    """Waits until each unit is healthy. `units` maps each unit to its check (see `probe.py`). If a unit is not healthy
    in time, fails with the end of its log.

    The host's `patience` multiplies all times. A virtual machine without KVM is ten times slower, and frequent checks
    would slow it down further. While restarts are pending, the role `rollout` runs the checks instead.
    """
    if not state.is_executing:
        return  # waiting is not a change
    get_pending().checks += [Check(name, words, timeout_s) for name, words in units.items()]
    if is_rolling():
        return
    patience = get_patience()
    patience_option = (f"--patience={patience:g}",) if patience > 1 else ()

    def succeed(checks: Iterable[tuple[str, str]]) -> bool:
        return bool(host.get_fact(CommandSucceeds, check=probe(checks, *patience_option)))

    if read_ahead(CommandSucceeds, units.items(), succeed) or succeed(units.items()):
        return
    announce_waiting()
    yield probe(units.items(), *patience_option, f"--within={timeout_s * patience:g}", f"--every={POLL_S * patience:g}")


def probe(checks: Iterable[tuple[str, str]], *options: str) -> str:
    """Returns the command line for pairs of unit and check. It runs with the project's Python, which every machine has."""
    return " ".join(
        (f"{VENV}/bin/python", PROBE.path, *options, " , ".join(f"{unit} {check}" for unit, check in checks))
    )


def build_http_check(url: str, *, ca: str = "") -> str:
    """Returns the check that the URL returns status 200."""
    return shlex.join(filter(None, ("http", url, ca)))
