"""A simulated machine for tests of roles: operations read facts from it, and their commands change it.

It contains files, systemd's units, packages, users, kernel settings and images. An unknown command is an error, so a role
cannot have an effect that the tests do not see.
"""

import hashlib
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from k8sfromscratch import DATA_FORMAT, __version__
from k8sfromscratch.machine_tool.layout import MASTER_PACKAGES, NEXT_VENV, VENV
from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.connections.installation import Installed
from k8sfromscratch.provisioning.operations.facts import FileState, UnitState
from k8sfromscratch.provisioning.operations.files import Steps
from k8sfromscratch.provisioning.operations.identity import Login
from k8sfromscratch.provisioning.operations.packages import FINISH_DPKG, UPDATE
from k8sfromscratch.provisioning.operations.units import Service
from k8sfromscratch.provisioning.rollout.decisions.rollout import Release

SYSTEMD = "/etc/systemd/system/"


@dataclass
class Unit:
    is_enabled: bool = False
    is_active: bool = False
    inputs: str = ""
    command: tuple[str, ...] = ()
    drop_ins: tuple[tuple[str, bool], ...] = ()
    starts: int = 0


@dataclass
class SimulatedHost:
    name: str
    address: str
    groups: list[str]
    data: dict[str, Any]
    facts: dict[str, Any] = field(default_factory=dict)
    """The fields of `MachineFacts` in which it differs from a suitable machine."""
    contents: dict[str, bytes] = field(default_factory=dict)
    modes: dict[str, tuple[str, str, str]] = field(default_factory=dict)
    packages: set[str] = field(default_factory=set)
    users: set[str] = field(default_factory=set)
    modules: set[str] = field(default_factory=set)
    sysctls: dict[str, str] = field(default_factory=dict)
    units: dict[str, Unit] = field(default_factory=dict)
    loaded: dict[str, bytes] = field(default_factory=dict)
    """The unit files as systemd has read them at the last daemon-reload."""
    images: dict[str, str] = field(default_factory=dict)
    objects: list[Any] = field(default_factory=list)
    """The manifests that it has applied last."""
    failing: str = ""
    """The conditions that contain this text are false."""
    is_reachable: bool = True
    has_sudo: bool = True
    ran: list[str] = field(default_factory=list)
    """The changes of the last run."""
    waited: list[Any] = field(default_factory=list)
    """The health checks of the last run."""
    round_trips: int = 0
    """The number of commands with which the last run has read facts."""

    def get_fact(self, fact: type, **arguments: Any) -> Any:
        self.round_trips += 1
        if fact.__name__ == "Several":
            return {each: self._read(each, items) for each, items in arguments["facts"].items()}
        if fact.__name__ == "CommandSucceeds":
            return not (self.failing and self.failing in arguments["check"]) and "! systemctl" not in arguments["check"]
        return self._read(fact, arguments.get("items", ()))

    def _read(self, fact: type, items: Sequence[str]) -> Any:
        answers: dict[str, Callable[[], object]] = {
            "Files": lambda: {path: self._read_file(path) for path in items if path in self.contents},
            "Certificates": lambda: {path: self.contents[path].decode() for path in items},
            "Units": lambda: {name: self._read_unit(name) for name in items},
            "Packages": lambda: self.packages & {*items},
            "DebPackages": lambda: {package: {"1"} for package in self.packages},
            "IncompleteCopies": set,
            "DebPackage": lambda: None,
            "Hostname": lambda: self.name,
            "ReadLogin": lambda: Login(0, self.address, "eth0", ((self.address, "eth0"),)),
            "WritableSysctls": lambda: {key: self.sysctls[key] for key in items if key in self.sysctls},
            "Sysctl": lambda: dict(self.sysctls),
            "MissingUsers": lambda: [user for user in items if user not in self.users],
            "MissingModules": lambda: [module for module in items if module not in self.modules],
            "KernelModules": lambda: {module: {} for module in self.modules},
            "ContainerdImages": lambda: dict(self.images),
            "DockerImages": lambda: dict(self.images),
        }
        return answers[fact.__name__]()

    def _read_file(self, path: str) -> FileState:
        return FileState(
            hashlib.sha256(self.contents[path]).hexdigest(), *self.modes.get(path, ("755", "root", "root"))
        )

    def _read_unit(self, name: str) -> UnitState:
        unit, is_stale = self.units.get(name, Unit()), self.loaded.get(name) != self.contents.get(SYSTEMD + name)
        inputs = unit.inputs if unit.is_active else ""
        return UnitState(unit.is_active, unit.is_enabled, is_stale, inputs, unit.command, unit.drop_ins)

    def read_release(self) -> Installed:
        def read_code(venv: str) -> Release | None:
            stamps = [self.contents.get(f"{venv}/{part}.stamp", b"").decode() for part in ("dependencies", "project")]
            return Release(__version__, DATA_FORMAT, " ".join(stamps)) if all(stamps) else None

        return Installed(
            read_code(VENV),
            next=read_code(NEXT_VENV),
            units=tuple(self.units),
            has_checkpoint=True,
            has_master_packages=f"{MASTER_PACKAGES}.stamp" in self.contents,
        )

    def switch(self, units: Mapping[str, str], *, has_code: bool) -> None:
        """Does the work that the roles leave to the rollout."""
        if has_code:
            self.ran.append("rollout: switch to the new code")
            for path in [path for path in self.contents if path.startswith(NEXT_VENV)]:
                self.contents[path.replace(NEXT_VENV, VENV)] = self.contents.pop(path)
        for name, text in units.items():
            self.ran.append(f"rollout: {'restart' if text else 'remove'} {name}")
            if not text:
                self._remove(name)
                continue
            self.contents[SYSTEMD + name] = self.loaded[name] = text.encode()
            self.modes[SYSTEMD + name] = ("600", "root", "root")
            self._enable(name)
            self._restart(name)

    def upload(self, source: str, destination: str) -> None:
        """Archives need not exist on the control host."""
        self.contents[destination] = b"" if destination.startswith("/var/tmp/") else Path(source).read_bytes()
        self.ran.append(f"upload {destination}")

    def execute(self, command: object) -> None:
        for file in command.files if isinstance(command, Steps) else ():
            self.contents[file.path], self.modes[file.path] = file.content.encode(), (file.mode, file.owner, file.owner)
            self.ran.append(f"write {file.path}")
        for text in command.commands if isinstance(command, Steps) else [str(command)]:
            self.ran.append(text)
            for pattern, effect in _COMMANDS.items():
                if match := re.fullmatch(pattern, text, re.DOTALL):
                    effect(self, *match.groups())
                    break
            else:
                raise AssertionError(f"the simulated host does not know the command {text}")

    def _reload(self) -> None:
        self.loaded = {path.removeprefix(SYSTEMD): text for path, text in self.contents.items() if SYSTEMD in path}

    def _enable(self, names: str) -> None:
        for name in names.split():
            self.units.setdefault(name, Unit()).is_enabled = True

    def _restart(self, names: str) -> None:
        for name in names.split():
            before, service = self.units.get(name, Unit()), Service(name, self.loaded[name].decode())
            process = (service.inputs, service.command) if name.endswith(".service") else ("", ())
            self.units[name] = Unit(before.is_enabled, True, *process, starts=before.starts + 1)

    def _remove(self, names: str) -> None:
        for name in names.split():
            del self.units[name], self.contents[SYSTEMD + name], self.loaded[name]

    def _delete(self, paths: str) -> None:
        prefixes = tuple(f"{path}/" for path in paths.split())
        self.contents = {path: text for path, text in self.contents.items() if not f"{path}/".startswith(prefixes)}

    def _import(self, archive: str) -> None:
        """The tests name each archive after its image: `NAME@DIGEST.tar`."""
        del self.contents[archive]
        name, digest = Path(archive).stem.split("@")
        self.images[f"localhost/kfs-{name}:1"] = digest

    def _copy(self, source: str, folder: str) -> None:
        self.contents[f"{folder}/{Path(source).name}"] = self.contents[source]


def _ignore(_host: SimulatedHost) -> None:
    """Accepts a command whose effect no fact shows."""


_COMMANDS: dict[str, Callable[..., object]] = {
    r"rm -r?f ([^&]+)": SimulatedHost._delete,
    r"systemctl daemon-reload": SimulatedHost._reload,
    r"systemctl --quiet --no-reload enable (.+)": SimulatedHost._enable,
    r"systemctl restart (.+)": SimulatedHost._restart,
    r"systemctl --quiet disable --now ([^&]+)(?:&& rm -f .+ && systemctl daemon-reload)?": SimulatedHost._remove,
    r"sysctl (\S+)='?(\w+)'?": lambda host, key, value: host.sysctls.update({key: value}),
    r"echo .+ && echo (\d+) >/proc/sys/(\S+)": lambda host, value, path: host.sysctls.update(
        {path.replace("/", "."): value}
    ),
    r"modprobe -a (\S+)": lambda host, module: host.modules.add(module),
    r"\S+ -m k8sfromscratch.components.backup.status .+": _ignore,
    r"systemd-sysusers": lambda host: host.users.update(system.USERS),
    f"{re.escape(FINISH_DPKG)}|{re.escape(UPDATE)}": _ignore,
    r"DEBIAN_FRONTEND=noninteractive apt-get .*Timeout=\d+ (.+)": lambda host, names: host.packages.update(
        names.split()
    ),
    r"ctr --namespace k8s.io images import (?:--no-unpack )?(\S+) && ctr .* label .* && rm \S+": SimulatedHost._import,
    r"mkdir -p /opt/cni/bin && for plugin .+|for name in .+ ln -sf python .+|install -d -m 755 \S+": _ignore,
    r"docker load --quiet --input (\S+) && rm \S+": SimulatedHost._import,
    r"rm -rf (\S+) && /usr/bin/python3[.]\d+ -m venv .+": SimulatedHost._delete,
    r"rm -rf \S+ && mkdir -p \S+ && cp (\S+) (\S+)": SimulatedHost._copy,
    r"tar -xzmf (\S+) -C \S+ && rm \S+": SimulatedHost._delete,
    r"echo (\S+) > (\S+)": lambda host, value, path: host.contents.update({path: value.encode()}),
    r"mv --force (\S+) (\S+)": lambda host, old, new: host.contents.update({new: host.contents.pop(old)}),
    r"/usr/bin/python3[.]\d+ -m compileall .+|mkdir -p \S+|chown root: \S+|chmod 755 \S+|true": _ignore,
}
