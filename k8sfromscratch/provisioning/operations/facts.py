"""Facts about the current state of a machine. Each needs only one command on the machine for any number of objects.

The facts whose one argument is `items` can be read ahead (`read_fact`).
"""

import base64
import shlex
from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from typing import TypeVar

from pyinfra.api.facts import FactBase

from k8sfromscratch.machine_tool.layout import CTR
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.operations.session import get_session

T = TypeVar("T")


def read_fact(machine: Machine, fact: type[FactBase[T]], items: Sequence[Hashable]) -> T:
    """Returns a fact of the current host. The answer may contain further items."""
    return get_session().read_ahead.read(machine, fact, items)


class FilteredItems(FactBase[list[str]]):
    """Base of the facts whose command prints some of their items, one in each line."""

    default = list

    def process(self, output: list[str]) -> list[str]:
        return output


@dataclass(frozen=True)
class FileState:
    """State of a file. `mode` is octal text as `stat` prints it ("644")."""

    sha256: str
    mode: str
    owner: str
    group: str


class Files(FactBase[dict[str, FileState]]):
    """State of each path that exists as a regular file."""

    default = dict

    def command(self, items: Sequence[str]) -> str:
        """Starts each program only once with all existing files, because starting programs takes longer than their
        work.
        """
        select_existing = (
            f'set --; for f in {" ".join(map(shlex.quote, items))}; do if [ -f "$f" ]; then set -- "$@" "$f"; fi; done'
        )
        return f'{select_existing}; if [ $# != 0 ]; then sha256sum -- "$@" && stat -c \'%a %U %G %n\' -- "$@"; fi'

    def process(self, output: list[str]) -> dict[str, FileState]:
        """Parses the output: first one line with a checksum for each file, then one with its attributes, in the same
        order.
        """
        sums = output[: len(output) // 2]
        states = output[len(output) // 2 :]
        found = {}
        for line, state in zip(sums, states, strict=True):
            mode, owner, group, path = state.split(" ", 3)
            found[path] = FileState(line[:64], mode, owner, group)
        return found


class Texts(FactBase[dict[str, str]]):
    """Beginning of each file. That of a missing one is empty."""

    default = dict
    BYTES_MAX = 1 << 20

    def command(self, items: Sequence[str]) -> str:
        return f'for f in {shlex.join(items)}; do echo "$(head -c {self.BYTES_MAX} "$f" 2>/dev/null | base64 -w 0) $f"; done'

    def process(self, output: list[str]) -> dict[str, str]:
        pairs = (line.partition(" ") for line in output)
        return {path: base64.b64decode(text).decode(errors="replace") for text, _, path in pairs}


class Certificates(FactBase[dict[str, str]]):
    """The lines with the certificates of each file, without the private key of a kubeconfig."""

    default = dict

    def command(self, items: Sequence[str]) -> str:
        select = "/client-certificate-data:/p; /^-----BEGIN CERTIFICATE/,/^-----END CERTIFICATE/p"
        lines = f"[ ! -f $f ] || sed -n '{select}' $f | tr '\\n' '|'"
        return f'for f in {" ".join(items)}; do echo "$f $({lines})"; done'

    def process(self, output: list[str]) -> dict[str, str]:
        return {path: text.replace("|", "\n") for path, _, text in (line.partition(" ") for line in output)}


@dataclass(frozen=True)
class UnitState:
    """State of a systemd unit. `inputs` identifies what the running process was started with (see
    `operations.units`). It is "" if the service does not run or has no inputs.
    """

    active: bool
    enabled: bool
    needs_reload: bool
    inputs: str
    command: tuple[str, ...] = ()
    """The command line of the running process."""
    drop_ins: tuple[tuple[str, bool], ...] = ()
    """Path of each drop-in that an administrator has added, and whether it replaces the command."""
    is_known: bool = True
    """Whether systemd has found a file for it."""


class Units(FactBase[dict[str, UnitState]]):
    """State of each unit. Unknown units are inactive and disabled."""

    default = dict

    def command(self, items: Sequence[str]) -> str:
        """Prints the properties of all units. The inputs of a unit's process follow its properties, before the empty
        line that systemctl prints after each unit.
        """
        inputs = (
            "(MainPID=0) ;; (MainPID=*) grep -z ^KFS_INPUTS= /proc/${line#*=}/environ | tr '\\0' '\\n';"
            " echo Command=$(base64 -w 0 /proc/${line#*=}/cmdline) ;;"
            " (Id=*) for f in /etc/systemd/system/${line#*=}.d/*.conf /run/systemd/system/${line#*=}.d/*.conf; do"
            ' [ ! -f "$f" ] || echo "DropIn:$f=$(grep -c ^ExecStart= "$f")"; done ;;'
        )
        show_command = f"systemctl show --property=Id,LoadState,ActiveState,UnitFileState,NeedDaemonReload,MainPID {' '.join(items)}"
        return f'{show_command} | while IFS= read -r line; do echo "$line"; case $line in {inputs} esac; done; true'

    def process(self, output: list[str]) -> dict[str, UnitState]:
        properties: dict[str, dict[str, str]] = {}
        values: dict[str, str] = {}
        for line in output:
            if not line:
                values = {}
                continue
            name, _, value = line.partition("=")
            values[name] = value
            if name == "Id":
                properties[value] = values
        return {
            unit: UnitState(
                active=values.get("ActiveState") == "active",
                enabled=values.get("UnitFileState") == "enabled",
                needs_reload=values.get("NeedDaemonReload") == "yes",
                is_known=values.get("LoadState") != "not-found",
                inputs=values.get("KFS_INPUTS", ""),
                command=tuple(base64.b64decode(values.get("Command", "")).decode(errors="replace").split("\0")[:-1]),
                drop_ins=tuple(
                    (key.removeprefix("DropIn:"), count != "0")
                    for key, count in values.items()
                    if key.startswith("DropIn:")
                ),
            )
            for unit, values in properties.items()
        }


class CommandSucceeds(FactBase[bool]):
    """Whether a shell command succeeds, for example a health check."""

    default = bool

    def command(self, check: str) -> str:
        return f"if ( {check} ) >/dev/null 2>&1; then echo yes; else echo no; fi"

    def process(self, output: list[str]) -> bool:
        return output == ["yes"]


class DockerImages(FactBase[dict[str, str]]):
    """Id of each of the images in Docker, by reference."""

    default = dict

    def command(self, items: Sequence[str]) -> str:
        inspect = "docker image inspect --format '{{.Id}}' $name 2>/dev/null"
        return f"for name in {shlex.join(items)}; do echo $name $({inspect}); done"

    def process(self, output: list[str]) -> dict[str, str]:
        return dict(line.split() for line in output if " " in line.strip())


class ContainerdImages(FactBase[dict[str, str]]):
    """Digest of each image in containerd's namespace for Kubernetes, by reference."""

    default = dict

    def command(self, items: Sequence[str]) -> str:
        return f"{CTR} images list 2>/dev/null || true"

    def process(self, output: list[str]) -> dict[str, str]:
        return {line.split()[0]: line.split()[2] for line in output[1:] if line.strip()}
