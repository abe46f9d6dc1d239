"""Operations for systemd services. A service restarts if and only if something that it was started with has changed.

The control host calculates a hash of everything that a service depends on: its unit, the files that it reads, and the
installed wheel. These *inputs* are in the unit's environment (KFS_INPUTS). The operation compares them with the inputs
of the running process in /proc/PID/environ. If a deployment was interrupted between writing a file and restarting the
service, the next one restarts it. Unchanged services continue to run, and no other state is stored.
"""

import hashlib
import shlex
from collections.abc import Generator, Mapping, Sequence
from pathlib import Path
from typing import Any

from pyinfra.api.operation import operation
from pyinfra.context import ctx_host, host, state

from k8sfromscratch.provisioning.artifacts.environment import VENV
from k8sfromscratch.roles.lib.commands import File, Steps
from k8sfromscratch.roles.lib.facts import CommandSucceeds, Files, Units
from k8sfromscratch.roles.lib.files import is_as_wanted, render

UNIT_DIRECTORY = "/etc/systemd/system"
UNIT_MODE = "600"
"""Only root needs to read the components' flags."""
PROBE = File("/usr/local/lib/k8sfromscratch/probe.py", Path(__file__).with_name("probe.py").read_text(), mode="755")
POLL_S = 0.1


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
        digest.update(b"\0" + (dependency.sha256 if isinstance(dependency, File) else dependency).encode())
    return body.replace("@inputs@", digest.hexdigest()[:20])


def inputs_of(text: str) -> str:
    """Returns the value of KFS_INPUTS in a unit's text."""
    for line in text.splitlines():
        if line.startswith("Environment=KFS_INPUTS="):
            return line.rpartition("=")[2]
    raise ValueError("the unit has no Environment=KFS_INPUTS")


@operation()
def services(units: dict[str, str]) -> Generator[Steps, None, None]:
    """Writes, enables and starts the units ("etcd.service" → text), in this order. Restarts those whose inputs have
    changed.
    """
    wanted = {name: File(f"{UNIT_DIRECTORY}/{name}", text, mode=UNIT_MODE) for name, text in units.items()}
    written = host.get_fact(Files, paths=[file.path for file in wanted.values()])
    states = host.get_fact(Units, units=list(units))
    fresh = [file for file in wanted.values() if not is_as_wanted(file, written.get(file.path))]
    commands = []
    disabled = [name for name in units if not states[name].enabled]
    if disabled:
        commands.append(f"systemctl --quiet --no-reload enable {' '.join(disabled)}")
    if fresh or disabled or any(each.needs_reload for each in states.values()):
        commands.append("systemctl daemon-reload")
    stale = [name for name, text in units.items() if not states[name].active or states[name].inputs != inputs_of(text)]
    if stale:
        commands.append(f"systemctl restart {' '.join(stale)}")
    if commands:
        yield Steps(*commands, files=fresh)


@operation()
def removed_services(units: Sequence[str]) -> Generator[str, None, None]:
    """Stops the units and deletes them."""
    states = host.get_fact(Units, units=list(units))
    present = [name for name in units if states[name].active or states[name].enabled]
    if present:
        paths = " ".join(f"{UNIT_DIRECTORY}/{name}" for name in present)
        yield f"systemctl --quiet disable --now {' '.join(present)} && rm -f {paths} && systemctl daemon-reload"


@operation()
def healthy(units: Mapping[str, str], timeout_s: int = 60) -> Generator[str, None, None]:
    """Waits until each unit is healthy. `units` maps each unit to its check (see `probe.py`). If a unit is not healthy
    in time, fails with the end of its log.

    The host's `patience` multiplies all times. A virtual machine without KVM is ten times slower, and frequent checks
    would slow it down further.
    """
    if not state.is_executing:
        return  # waiting is not a change
    patience = get_patience()
    patience_option = (f"--patience={patience:g}",) if patience > 1 else ()
    if host.get_fact(CommandSucceeds, check=probe(units, *patience_option)):
        return
    yield probe(units, *patience_option, f"--within={timeout_s * patience:g}", f"--every={POLL_S * patience:g}")


def probe(units: Mapping[str, str], *options: str) -> str:
    """Returns the command line of the probe. It runs with the project's Python, which every machine has."""
    return " ".join(
        (f"{VENV}/bin/python", PROBE.path, *options, " , ".join(f"{unit} {check}" for unit, check in units.items()))
    )


def build_http_check(url: str, *, ca: str = "") -> str:
    """Returns the check that the URL returns status 200."""
    return shlex.join(filter(None, ("http", url, ca)))
