"""Applies the commands that the roles' operations yield to a fake `System`.

An unknown command is an error, so a role cannot have an effect that the tests do not see.
"""

import re
import shlex
from collections.abc import Callable, Iterator
from functools import lru_cache
from pathlib import Path

from k8sfromscratch.core.backup_status import FILE as BACKUP_STATUS
from k8sfromscratch.machine_tool.layout import UPLOADS
from k8sfromscratch.provisioning.operations.files import Steps
from tests.support.fake_machines.processes import CACHED_MAX
from tests.support.fake_machines.system import System

Effect = Callable[..., object]


def execute(system: System, command: object) -> list[str]:
    """Returns a line for each file that the command writes, and for each of its parts."""
    return list(_execute(system, command))


def _execute(system: System, command: object) -> Iterator[str]:
    for file in command.files if isinstance(command, Steps) else ():
        system.write(file)
        yield f"write {file.path}"
    for text in command.commands if isinstance(command, Steps) else [str(command)]:
        effect, arguments = _parse(text)
        effect(system, *arguments)
        yield text


def upload(system: System, source: str, destination: str) -> None:
    """Archives need not exist on the control host."""
    system.files[destination] = "" if destination.startswith(UPLOADS) else Path(source).read_text()


@lru_cache(maxsize=CACHED_MAX)
def _parse(text: str) -> tuple[Effect, tuple[str, ...]]:
    for pattern, effect in _COMMANDS.items():
        if match := re.fullmatch(pattern, text, re.DOTALL):
            return effect, match.groups()
    raise AssertionError(f"the fake machine does not know the command {text}")


def _delete(system: System, paths: str) -> None:
    trees = tuple(f"{path}/" for path in paths.split())
    for path in [path for path in system.files if f"{path}/".startswith(trees)]:
        del system.files[path]
        system.modes.pop(path, None)


def _restart(system: System, names: str) -> None:
    for name in names.split():
        system.start(name)


def _disable(system: System, names: str) -> None:
    for name in names.split():
        system.disable(name)


def _remove_units(system: System, names: str, paths: str) -> None:
    _disable(system, names)
    _delete(system, paths)
    system.reload()


def _remove_drop_ins(system: System, paths: str) -> None:
    for unit, drop_ins in system.drop_ins.items():
        system.drop_ins[unit] = tuple(drop_in for drop_in in drop_ins if drop_in[0] not in paths.split())


def _import_image(system: System, archive: str) -> None:
    """The name of the archive is `NAME:TAG@DIGEST.tar`."""
    del system.files[archive]
    name, digest = Path(archive.removeprefix(UPLOADS)).stem.split("@")
    system.images[f"localhost/kfs-{name}"] = digest


def _prepare_folder(system: System, folder: str, stamp: str) -> None:
    _delete(system, folder)
    system.files[f"{folder}/{Path(stamp).name}"] = system.files[stamp]


def _record_schedule(system: System, arguments: str) -> None:
    system.files[BACKUP_STATUS] = f'"{shlex.split(arguments)[1]}"'


def _create_users(system: System) -> None:
    texts = (text for path, text in system.files.items() if path.startswith("/etc/sysusers.d/"))
    system.users.update(line.split()[1] for text in texts for line in text.splitlines())


def _set_limit(system: System, value: str, path: str) -> None:
    system.sysctls[path.replace("/", ".")] = value


def _ignore(_system: System) -> None:
    """Accepts a command whose effect no fact shows."""


_COMMANDS: dict[str, Effect] = {
    # Files
    r"rm -r?f ([^&]+)": _delete,
    r"echo (\S+) > (\S+)": lambda system, value, path: system.files.update({path: value}),
    r"mv --force (\S+) (\S+)": lambda system, old, new: system.files.update({new: system.files.pop(old)}),
    r"mkdir -p \S+|install -d -m 755 \S+|chown root: \S+|chmod 755 \S+|true": _ignore,
    # systemd
    r"systemctl daemon-reload": System.reload,
    r"systemctl --quiet --root=/ enable (.+)": lambda system, names: system.enabled.update(names.split()),
    r"systemctl restart (.+)": _restart,
    r"systemctl --quiet disable --now ([^&]+)": _disable,
    r"systemctl --quiet disable --now ([^&]+) && rm -f ([^&]+) && systemctl daemon-reload": _remove_units,
    r"mkdir -p \S+ && cp --parents ([^&]+) \S+ && rm [^&]+": _remove_drop_ins,
    r"systemd-sysusers": _create_users,
    r"\S+ -m k8sfromscratch.components.backup.status (.+)": _record_schedule,
    # The kernel
    r"(?:echo .+ && )?echo (\d+) >/proc/sys/(\S+)": _set_limit,
    r"modprobe -a (\S+)": lambda system, module: system.modules.add(module),
    r"\{ (?:systemctl reload|networkctl|firewall-cmd) .+": _ignore,
    # The node bundle and images
    r"\{ tar -xzmf (\S+) .+": _delete,
    r"mv (\S+[.]new) \S+": _delete,
    r"touch (\S+/stamp)": lambda system, path: system.files.update({path: ""}),
    r"\S+ ctr --namespace k8s.io images import (\S+) && .* label .* && rm \S+": _import_image,
    r"docker load --quiet --input (\S+) && rm \S+": _import_image,
    # The Python environment
    r"mkdir -p \S+/bin \S+|ln -s \S+ \S+|echo 'home = \S+' >\S+|\S+/python -I -c 'import ssl'": _ignore,
    r"rm -rf (\S+) && mkdir -p \S+ && cp (\S+) \S+": _prepare_folder,
    r"tar -xzmf (\S+) -C \S+ && rm \S+": _delete,
    r"(?:.+ \| xargs )?sync --file-system.*": _ignore,
    r"\S+/usr/bin/python3\S+ -m compileall .+": _ignore,
}
