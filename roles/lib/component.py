"""systemd units of the project's components, or of upstream's programs that the setting `programs` names instead."""

import hashlib
import posixpath
from collections.abc import Generator, Sequence
from functools import cache
from typing import Any

from pyinfra.api import FileUploadCommand, operation

from k8sfromscratch.provisioning.cluster.sections.programs import translate_flags
from k8sfromscratch.roles.lib.artifacts import get_artifacts
from k8sfromscratch.roles.lib.commands import FRESH, File, Steps
from k8sfromscratch.roles.lib.facts import Files
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.read_ahead import read_fact
from k8sfromscratch.roles.lib.services import get_patience, unit
from k8sfromscratch.roles.lib.settings import add_user_flags, find_program

PYTHON = "/opt/k8sfromscratch/bin/python"
PROGRAMS = "/usr/local/lib/k8sfromscratch/programs"
"""Each version of a program has its own directory here, so that a deployment can go back to the earlier one."""
WATCHDOG_S = 60
"""Time for which an event loop may stand still, also while the service imports its modules. The host's `patience`
multiplies it.
"""


def component_unit(
    name: str,
    module: str,
    *,
    argv: Sequence[str],
    reads: Sequence[File],
    description: str,
    package: str = "k8sfromscratch.components",
    stop_s: int = 20,
) -> str:
    """Returns the text of NAME.service. The service restarts if a flag, a file in `reads`, or the installed code
    changes. It runs PACKAGE.MODULE. systemd kills the process if it has not ended `stop_s` seconds after SIGTERM.

    If the settings name a program for NAME, the service runs that one. `install_programs` must have copied it.
    """
    argv, program = add_user_flags(module, argv), find_program(name)
    return unit(
        f"{name}.service.j2",
        reads=reads if program else [*reads, get_artifacts().environment.identity],
        command=_locate(name, program.path) if program else f"{PYTHON} -m {package}.{module}",
        argv=translate_flags(name, argv, program) if program else argv,
        is_upstream=program is not None,
        description=description,
        stop_s=stop_s,
        watchdog_s=round(WATCHDOG_S * max(get_patience(), 1)),
    )


def install_programs(*services: str) -> None:
    """Copies the programs that the settings name for these services to the current host."""
    if sources := {service: program.path for service in services if (program := find_program(service))}:
        _programs(name="Upstream's programs", sources=sources)


@operation()
def _programs(sources: dict[str, str]) -> Generator[Any, None, None]:
    wanted = {_locate(service, source): source for service, source in sources.items()}
    present = read_fact(Files, paths=list(wanted))
    for path, source in wanted.items():
        if path not in present or present[path].sha256 != _hash_file(source):
            announce("install", path, f"from {source}")
            yield Steps(f"mkdir -p {posixpath.dirname(path)}")
            yield FileUploadCommand(source, path + FRESH)
            yield Steps(f"chown root: {path}{FRESH}", f"chmod 755 {path}{FRESH}", f"mv --force {path}{FRESH} {path}")


def _locate(service: str, source: str) -> str:
    return f"{PROGRAMS}/{_hash_file(source)[:16]}/{service}"


@cache
def _hash_file(path: str) -> str:
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
