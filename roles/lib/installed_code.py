"""The control host's side of `switch_program.py`: the state of a machine's code, and the commands that change it.

The program is sent with each command, so that a machine with any earlier release can run it.
"""

import json
import shlex
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pyinfra.api import FactBase, Host

from k8sfromscratch.core.lifecycle.rollout import Release
from k8sfromscratch.provisioning.artifacts.environment import VENV
from k8sfromscratch.roles.lib.remote import run_on

NEXT = f"{VENV}.next"
RELEASES = "/var/lib/k8sfromscratch/release"
"""The directory `STATE` of the program."""
_PYTHON = f"{VENV}/bin/python"
_PROGRAM = f"{_PYTHON} -I -S -c {shlex.quote(Path(__file__).with_name('switch_program.py').read_text())}"


@dataclass(frozen=True)
class Installed:
    """The defaults describe a machine without our software."""

    current: Release | None = None
    changed_file: str = ""
    """A path in the installed code that somebody has changed."""
    next: Release | None = None
    """Code that is prepared and does not run yet."""
    earlier: Release | None = None
    units: tuple[str, ...] = ()
    has_checkpoint: bool = False
    is_restored: bool = False
    """Whether a restore has stopped the services. They start together, as in a first installation."""
    unfinished: tuple[str, ...] | None = None
    """Units that an unfinished deployment has restarted."""
    was_drained: bool = False
    """Whether the last upgrade needed a drain, so that going back needs one too."""
    is_rollback: bool = False
    """Whether the unfinished deployment is a rollback."""
    changed_since: tuple[str, ...] = ()


class InstalledRelease(FactBase[Installed]):
    default = Installed

    def command(self) -> str:
        return f"if [ -x {_PYTHON} ]; then {_PROGRAM} status; fi"

    def process(self, output: list[str]) -> Installed:
        return parse("".join(output))


def parse(text: str) -> Installed:
    def convert(value: Any) -> Any:
        return Release(**value) if isinstance(value, dict) else tuple(value) if isinstance(value, list) else value

    return Installed(**{name: convert(value) for name, value in json.loads(text or "{}").items()})


def read_release(machine: Host) -> Installed:
    """Raises StepFailed."""
    return parse(run_on(machine, InstalledRelease().command()).stdout)


def change_release(machine: Host, command: str, **arguments: Any) -> Any:
    """Runs a command of `switch_program.py` and returns its result. Raises StepFailed."""
    output = run_on(machine, f"{_PROGRAM} {command}", stdin=json.dumps(arguments), timeout_s=600).stdout
    return json.loads(output.splitlines()[-1])
