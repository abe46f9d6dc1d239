"""Describes systemd services. A service restarts if something that it was started with has changed.

The control host calculates a hash of everything that a service depends on: its unit, the files that it reads, and the
installed code. These *inputs* are in the unit's environment (KFS_INPUTS). The operation `services` compares them with
those of the running process in /proc/PID/environ. If a deployment was interrupted between writing a file and restarting
the service, the next one therefore restarts it. `services` also restarts a service after drift, such as an edited unit.
"""

import hashlib
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import Any

from k8sfromscratch.component_base.flags import Flags
from k8sfromscratch.machine_tool.layout import PROGRAM_NAMES, PYTHON, UNITS, VENV
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import File, render
from k8sfromscratch.provisioning.model.sections.programs import translate_flags

PROGRAMS = "/usr/local/lib/k8sfromscratch/programs"
"""Each version of a program has its own directory here, so that a deployment can roll back to the earlier one."""
WATCHDOG_S = 60
"""Time for which an event loop may stand still, also while the service imports its modules. The machine's `timeout_factor`
multiplies it.
"""
Part = tuple[Flags, Sequence[File]]
"""The flags of a component, and the files that it reads."""
WITH_WRITABLE_SYSCTLS = (
    "unshare --mount --propagation=unchanged sh -c 'mount -o remount,bind,rw /proc/sys; exec \"$$@\"' sh "
)
"""Before a unit's command, it lets only this program write to /proc/sys. Unlike with systemd's own options, the program
and the machine still see each other's new mounts.
"""


@dataclass(frozen=True)
class Service:
    unit: str
    """The name, with `.service`."""
    text: str
    files: Sequence[File] = ()
    """The files that it reads. The operation `services` writes them, so it cannot miss a restart for one of them."""
    program: str = ""
    """A program on the control host that the unit's command is a copy of."""

    @property
    def unit_file(self) -> File:
        return build_unit_file(self.unit, self.text)

    @property
    def inputs(self) -> str:
        (inputs,) = re.findall(r"^Environment=KFS_INPUTS=(.*)", self.text, re.MULTILINE)
        return str(inputs)

    @property
    def command(self) -> tuple[str, ...]:
        """The command line of the unit's running process."""
        (line,) = re.findall(r"^ExecStart=(.*)", self.text.replace("\\\n", " "), re.MULTILINE)
        words = shlex.split(line.removeprefix(WITH_WRITABLE_SYSCTLS))
        return tuple(word.replace("%%", "%").replace("$$", "$") for word in words)

    @property
    def is_component(self) -> bool:
        return self.command[0].startswith(f"{VENV}/")


def build_unit_file(name: str, text: str) -> File:
    """Only root needs to read the components' flags."""
    return File(f"{UNITS}/{name}", text, has_secrets=False)


def service(name: str, files: Sequence[File] = (), *, code: str = "", **values: Any) -> Service:
    """Renders `templates/systemd/NAME.service.j2`. `code` identifies the code that it runs."""
    body = render(f"systemd/{name}.service.j2", inputs="@inputs@", **values)
    inputs = "\0".join((body, *(file.version for file in files), *filter(None, [code])))
    return Service(f"{name}.service", body.replace("@inputs@", hashlib.sha256(inputs.encode()).hexdigest()[:20]), files)


def component(
    machine: Machine, name: str, description: str, flags: Flags, files: Sequence[File], stop_s: int = 20
) -> Service:
    """Returns the service of the component that has these flags, with the user's flags.

    If the setting `programs` names a program for NAME, the service runs that one. systemd kills the process if it has not
    ended `stop_s` seconds after SIGTERM.
    """
    module = type(flags).__module__.rpartition(".")[0]
    argv = machine.build_argv(flags)
    if program := machine.find_program(name):
        command = f"{PROGRAMS}/{hash_file(program.path)[:16]}/{name}"
        values: dict[str, Any] = {"command": command, "argv": translate_flags(name, argv, program), "is_upstream": True}
        values |= {"start_s": find_start_s(machine), "ca_file": machine.ca_file}
        return replace(service(name, files, description=description, stop_s=stop_s, **values), program=program.path)
    return python_service(machine, name, description, module, argv, files, stop_s)


def combined_service(
    machine: Machine, name: str, description: str, module: str, parts: Mapping[str, Part], **values: Any
) -> Service:
    """Returns a service that runs several components in one process (`embedded.parts`)."""
    if replaced := [part for part in parts if machine.find_program(part)]:
        raise StepFailed(f"programs: {replaced[0]} needs control_plane: separate", code=Code.INVALID_SETTING)
    argv = [word for part, (flags, _) in parts.items() for word in (part, *machine.build_argv(flags))]
    files = list(dict.fromkeys(file for _, read in parts.values() for file in read))
    return python_service(machine, name, description, module, argv, files, **values)


def python_service(
    machine: Machine,
    name: str,
    description: str,
    module: str,
    argv: Sequence[str],
    files: Sequence[File],
    stop_s: int = 20,
    **values: Any,
) -> Service:
    """Returns a service that runs one of our modules. It also restarts if the installed code changes."""
    python = f"{VENV}/bin/{name}" if name in PROGRAM_NAMES else PYTHON
    return service(
        name,
        files,
        code=machine.artifacts.environment.identity,
        command=f"{python} -m {module}",
        argv=argv,
        is_upstream=False,
        ca_file=machine.ca_file,
        description=description,
        stop_s=stop_s,
        start_s=find_start_s(machine),
        watchdog_s=round(WATCHDOG_S * max(machine.data.timeout_factor, 1)),
        **values,
    )


def find_start_s(machine: Machine) -> int:
    """Returns the time limit for the start of a service. 0 keeps systemd's default of 90 s."""
    return round(90 * machine.data.timeout_factor) if machine.data.timeout_factor > 1 else 0


@cache
def hash_file(path: str) -> str:
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
