"""The operating system of a fake machine: files, systemd, users, kernel settings and images.

The real operations of the roles read their facts from it, and `commands` applies what they yield.
"""

import fnmatch
import hashlib
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from k8sfromscratch.machine_tool.layout import CNI_PLUGINS, LAYER_STAMP, NEXT_VENV, UNITS, VENV
from k8sfromscratch.provisioning.files import PRIVATE, File
from k8sfromscratch.provisioning.model.decisions.rollout import Release
from k8sfromscratch.provisioning.operations.facts import FileState, UnitState
from tests.support.fake_machines.artifacts import parse_release
from tests.support.fake_machines.processes import CACHED_MAX, Process, parse_unit

SYSTEMD = f"{UNITS}/"
UPLOADED = ("755", "root", "root")
"""The mode, owner and group of a file that no `File` has described."""


@dataclass(kw_only=True)
class System:
    files: dict[str, str] = field(default_factory=dict)
    modes: dict[str, tuple[str, str, str]] = field(default_factory=dict)
    expired: set[str] = field(default_factory=set)
    """The files whose certificates have expired."""
    users: set[str] = field(default_factory=set)
    modules: set[str] = field(default_factory=set)
    sysctls: dict[str, str] = field(default_factory=dict)
    images: dict[str, str] = field(default_factory=dict)

    loaded: dict[str, str] = field(default_factory=dict)
    """The units as systemd has read them at the last daemon-reload."""
    enabled: set[str] = field(default_factory=set)
    drop_ins: dict[str, tuple[tuple[str, bool], ...]] = field(default_factory=dict)
    """By unit, as in `UnitState`."""
    timers: set[str] = field(default_factory=set)
    """The active ones."""
    running: dict[str, Process] = field(default_factory=dict)
    starting: set[str] = field(default_factory=set, compare=False)
    """The running services that are not healthy until some time has passed."""

    # Files

    def write(self, file: File) -> None:
        self.files[file.path] = file.content
        self.modes[file.path] = (file.mode, file.owner, file.owner)
        self.expired.discard(file.path)
        for name in [name for name, process in self.running.items() if process.lacks_files]:
            self.start(name)  # systemd restarts a service after each failure

    def delete_files(self, prefixes: Iterable[str]) -> dict[str, str]:
        """Returns the content of the deleted files."""
        starts = tuple(prefixes)
        deleted = {path: self.files.pop(path) for path in list(self.files) if path.startswith(starts)}
        for path in deleted:
            self.modes.pop(path, None)
            self.expired.discard(path)
        return deleted

    def _is_readable(self, path: str, user: str) -> bool:
        mode, owner, _ = self.modes.get(path, UPLOADED)
        return path in self.files and (user in ("root", owner) or mode[-1] != "0")

    # The code, which is only its stamps

    def _read_code(self, venv: str) -> Release | None:
        dependencies = self.files.get(f"{venv}/dependencies.stamp")
        project = self.files.get(f"{venv}/project.stamp")
        return parse_release(dependencies, project) if dependencies and project else None

    @property
    def next_code(self) -> Release | None:
        return self._read_code(NEXT_VENV)

    @property
    def code(self) -> Release | None:
        return self._read_code(VENV)

    def install_code(self, release: Release, venv: str = VENV) -> None:
        for part, stamp in zip(("dependencies", "project"), release.identity.split(), strict=True):
            self.files[f"{venv}/{part}.stamp"] = stamp

    # systemd

    @property
    def units(self) -> dict[str, str]:
        """The text of each service on the disk, by its name."""
        return {name: text for path, text in self.files.items() if (name := name_service(path))}

    def install_unit(self, name: str, text: str) -> None:
        self.write(File(SYSTEMD + name, text, PRIVATE))
        self.reload()
        self.enabled.add(name)

    def reload(self) -> None:
        self.loaded = {path.removeprefix(SYSTEMD): text for path, text in self.files.items() if SYSTEMD in path}

    def start(self, name: str) -> None:
        """Starts or restarts a service or a timer."""
        self.stop(name)
        text = self.loaded.setdefault(name, self.files[SYSTEMD + name])
        if name.endswith((".timer", ".socket")):
            self.timers.add(name)
            return
        unit = parse_unit(text)
        files = {path: self.files[path] for path in unit.paths if self._is_readable(path, unit.user)}
        self.running[name] = Process(text, self.code if unit.command[0].startswith(f"{VENV}/") else None, files)
        self.starting.add(name)

    def stop(self, name: str) -> None:
        self.running.pop(name, None)
        self.starting.discard(name)
        self.timers.discard(name)

    def disable(self, name: str) -> None:
        self.stop(name)
        self.enabled.discard(name)

    def remove(self, service: str) -> None:
        """Stops and deletes a service and its timer."""
        for name in (service, name_timer(service)):
            self.disable(name)
            self.delete_files([SYSTEMD + name])
            self.loaded.pop(name, None)

    # The facts of the operations

    def get_fact(self, fact: type, **arguments: Any) -> Any:
        if fact.__name__ == "Several":
            return {part: self._read_fact(part.__name__, items) for part, items in arguments["facts"].items()}
        if fact.__name__ == "CommandSucceeds":
            return self.succeeds(arguments["check"])
        return self._read_fact(fact.__name__, arguments.get("items", ()))

    def succeeds(self, command: str) -> bool:
        """Returns the result of a condition that a role tests. An unknown one is an error."""
        if command.startswith("grep -q"):
            return _search(command, self.files)
        assert command.startswith(("ip route", "systemd-analyze calendar")), f"unknown condition: {command}"
        return True

    def _read_fact(self, name: str, items: Sequence[str]) -> object:
        match name:
            case "Files":
                return {path: self._describe_file(path) for path in items if path in self.files}
            case "Certificates":
                return {path: "" if path in self.expired else self.files.get(path, "") for path in items}
            case "Texts":
                return {path: self.files.get(path, "") for path in items}
            case "Units":
                return {unit: self._describe_unit(unit) for unit in items}
            case "IntactLayers":
                return {layer for layer in items if f"{layer}/{LAYER_STAMP}" in self.files}
            case "MissingPlugins":
                return [name for name in items if f"{CNI_PLUGINS}/{name}" not in self.files]
            case "WritableSysctls":
                return {key: self.sysctls[key] for key in items if key in self.sysctls}
            case "MissingUsers":
                return [user for user in items if user not in self.users]
            case "MissingModules":
                return [module for module in items if module not in self.modules]
            case "KernelModules":
                return {module: {} for module in self.modules}
            case "ContainerdIsStopped":
                return self.code is not None and not any("containerd" in unit for unit in self.running)
            case "PassedChecks":
                return []  # the health depends on the other machines, so the executor adds it
            case "ContainerdImages" | "DockerImages":
                return dict(self.images)
        raise AssertionError(f"the fake machine does not know the fact {name}")

    def _describe_file(self, path: str) -> FileState:
        return _describe_text("expired" if path in self.expired else self.files[path], self.modes.get(path, UPLOADED))

    def _describe_unit(self, name: str) -> UnitState:
        unit = self.running[name].unit if name in self.running else None
        return UnitState(
            active=unit is not None or name in self.timers,
            enabled=name in self.enabled,
            needs_reload=self.loaded.get(name) != self.files.get(SYSTEMD + name),
            inputs=unit.inputs if unit else "",
            command=unit.command if unit else (),
            drop_ins=self.drop_ins.get(name, ()),
            is_known=name in self.loaded or SYSTEMD + name in self.files,
        )


def name_timer(service: str) -> str:
    """The socket of the backup agent has the same role."""
    return service.replace(".service", ".socket" if service == "kfs-backup-agent.service" else ".timer")


@lru_cache(maxsize=CACHED_MAX)
def name_service(path: str) -> str:
    """Returns "" if the path is not the unit of a service."""
    return path.removeprefix(SYSTEMD) if path.startswith(SYSTEMD) and path.endswith(".service") else ""


@lru_cache(maxsize=CACHED_MAX)
def _describe_text(text: str, attributes: tuple[str, str, str]) -> FileState:
    return FileState(hashlib.sha256(text.encode()).hexdigest(), *attributes)


def _search(command: str, files: dict[str, str]) -> bool:
    """Returns the result of `grep -qF TEXT PATTERN`."""
    *_, searched, pattern = shlex.split(command)
    return any(searched in files[path] for path in fnmatch.filter(files, pattern))
