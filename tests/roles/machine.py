"""Simulated machine for tests of roles: facts are read from it, and the commands of operations change it.

It contains files (hash, mode and owner), systemd units, users and images. An unknown command is an error, so that a
role cannot have an effect that the tests do not check.
"""

import hashlib
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

from pyinfra.api.command import FileUploadCommand, FunctionCommand
from pyinfra.context import ctx_host, ctx_inventory, ctx_state
from pyinfra.facts.deb import DebPackages
from pyinfra.facts.server import Sysctl

from k8sfromscratch import DATA_FORMAT, __version__
from k8sfromscratch.core.lifecycle.rollout import Release
from k8sfromscratch.provisioning.artifacts.environment import VENV
from k8sfromscratch.roles.addons import UnappliedObjects
from k8sfromscratch.roles.base.installation import FINISH_DPKG, UPDATE
from k8sfromscratch.roles.base.limits import WritableLimits
from k8sfromscratch.roles.lib.commands import File, Steps
from k8sfromscratch.roles.lib.facts import (
    CommandSucceeds,
    ContainerdImages,
    Files,
    FileState,
    MissingModules,
    MissingUsers,
    Units,
    UnitState,
)
from k8sfromscratch.roles.lib.installed_code import Installed, InstalledRelease
from k8sfromscratch.roles.lib.pending import forget_pending, get_pending
from k8sfromscratch.roles.lib.renewed import Certificates
from k8sfromscratch.roles.lib.services import inputs_of
from tests.roles.shipping import build_state, shipping

SYSTEMD = "/etc/systemd/system/"


@dataclass
class FakeUnit:
    enabled: bool = False
    inputs: str = ""
    """Inputs of the running process, or "" if it does not run."""
    starts: int = 0


@dataclass
class Machine:
    name: str
    address: str
    groups: list[str]
    data: dict[str, Any]
    contents: dict[str, bytes] = field(default_factory=dict)
    modes: dict[str, tuple[str, str, str]] = field(default_factory=dict)
    packages: set[str] = field(default_factory=set)
    users: set[str] = field(default_factory=set)
    sysctls: dict[str, str] = field(default_factory=dict)
    units: dict[str, FakeUnit] = field(default_factory=dict)
    loaded: dict[str, str] = field(default_factory=dict)
    """Unit files as systemd read them at the last daemon-reload."""
    images: dict[str, str] = field(default_factory=dict)
    healthy: bool = True
    applied: bool = False
    ran: list[str] = field(default_factory=list)

    def get_fact(self, fact: type, **arguments: Any) -> Any:
        return self._FACTS[fact](self, **arguments)

    def _files(self, paths: list[str]) -> dict[str, FileState]:
        found = {}
        for path in paths:
            if path in self.contents:
                mode, owner, group = self.modes.get(path, ("644", "root", "root"))
                found[path] = FileState(hashlib.sha256(self.contents[path]).hexdigest(), mode, owner, group)
        return found

    def _texts(self, paths: list[str]) -> dict[str, str]:
        known = {path: content.decode().splitlines()[0] for path, content in self.contents.items() if path in paths}
        return {path: known[path] for path in paths if path in known}

    def _units(self, units: list[str]) -> dict[str, UnitState]:
        states = {}
        for name in units:
            unit = self.units.get(name, FakeUnit())
            on_disk = self.contents.get(SYSTEMD + name, b"").decode()
            states[name] = UnitState(unit.inputs != "", unit.enabled, self.loaded.get(name, "") != on_disk, unit.inputs)
        return states

    def _installed(self) -> Installed:
        stamps = self._texts([f"{VENV}/dependencies.stamp", f"{VENV}/project.stamp"])
        release = Release(__version__, DATA_FORMAT, " ".join(stamps.values())) if len(stamps) == 2 else None
        return Installed(release, units=tuple(self.units), has_checkpoint=True)

    def roll_out(self, units: dict[str, str]) -> None:
        """Does what the role `rollout` would do with the pending units. tests/e2e/clusters tests that role."""
        if units:
            written = [File(SYSTEMD + name, text) for name, text in units.items()]
            self.execute(Steps("systemctl daemon-reload", f"systemctl restart {' '.join(units)}", files=written))

    _FACTS: Any = field(
        default_factory=lambda: {
            Files: Machine._files,
            Units: Machine._units,
            DebPackages: lambda self: {package: {"1"} for package in self.packages},
            Sysctl: lambda self, keys: {key: int(self.sysctls[key]) for key in keys if key in self.sysctls},
            InstalledRelease: Machine._installed,
            MissingUsers: lambda self, users: [each for each in users if each not in self.users],
            WritableLimits: lambda self: {},
            MissingModules: lambda self, modules: [],
            ContainerdImages: lambda self: self.images,
            CommandSucceeds: lambda self, check: self.healthy,
            Certificates: lambda self, paths: {path: self.contents[path].decode() for path in paths},
            UnappliedObjects: lambda self, **_: [] if self.applied else ["nothing yet"],
        }
    )

    def execute(self, command: Any) -> None:
        if isinstance(command, FileUploadCommand):
            with open(command.src, "rb") as upload:
                self.contents[command.dest] = upload.read()
            self.ran.append(f"upload {command.dest}")
            return
        if isinstance(command, FunctionCommand):
            command.function(None, None, *command.args)
            self.ran.append(f"call {command.function.__name__}")
        elif isinstance(command, Steps):
            for file in command.files:
                self.contents[file.path] = file.content.encode()
                self.modes[file.path] = (file.mode, file.owner, file.group)
                self.ran.append(f"write {file.path}")
            for step in command.commands:
                self._run(step)
        else:
            self._run(str(command))

    def _run(self, text: str) -> None:
        self.ran.append(text)
        for pattern, effect in _COMMANDS:
            match = re.fullmatch(pattern, text, re.DOTALL)
            if match:
                effect(self, *match.groups())
                return
        raise AssertionError(f"a command that the fake machine does not know: {text}")

    def _daemon_reload(self) -> None:
        self.loaded = {
            path.removeprefix(SYSTEMD): content.decode()
            for path, content in self.contents.items()
            if path.startswith(SYSTEMD)
        }

    def _enable(self, names: str) -> None:
        for name in names.split():
            self.units.setdefault(name, FakeUnit()).enabled = True

    def _restart(self, names: str) -> None:
        for name in names.split():
            unit = self.units.setdefault(name, FakeUnit())
            unit.inputs = inputs_of(self.loaded[name])
            unit.starts += 1

    def _import(self, archive: str) -> None:
        del self.contents[archive]
        reference, digest = self.data["archives"][archive.rpartition("/")[2]]
        self.images[reference] = digest

    def _stamp(self, removed: str, value: str, path: str) -> None:
        self.contents[path] = f"{value}\n".encode()

    def _write_stamp(self, value: str, path: str) -> None:
        self.contents[path] = f"{value}\n".encode()

    def _apply(self, _manifests: str) -> None:
        self.applied = True

    def _sysctl(self, key: str, value: str) -> None:
        self.sysctls[key] = value


def _nothing(_machine: Machine, *_groups: str) -> None:
    """Accepts commands whose effect is not visible in any fact."""


_COMMANDS: list[tuple[str, Callable[..., None]]] = [
    (r"rm -f (\S+)", lambda self, path: self.contents.pop(path)),
    (r"systemctl daemon-reload", Machine._daemon_reload),
    (r"systemctl --quiet --no-reload enable (.+)", Machine._enable),
    (r"systemctl restart (.+)", Machine._restart),
    (r"sysctl (\S+)=(\S+)", Machine._sysctl),
    (
        r"systemd-sysusers",
        lambda self: self.users.update(("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")),
    ),
    (re.escape(FINISH_DPKG), _nothing),
    (re.escape(UPDATE), _nothing),
    (
        r"DEBIAN_FRONTEND=noninteractive apt-get .*Lock::Timeout=\d+ (.+)",
        lambda self, names: self.packages.update(names.split()),
    ),
    (
        r"ctr --namespace k8s.io images import --no-unpack (\S+) && ctr \S+ \S+ images label .* && rm \S+",
        Machine._import,
    ),
    (r"rm (?:-rf )?(.+) && echo (\S+) > (\S+)", Machine._stamp),
    (r"rm -rf \S+ && /usr/bin/python3[.]\d+ -m venv .+", _nothing),
    (r"rm -rf \S+ \S+/k8sfromscratch \S+/k8sfromscratch-\*", _nothing),
    (r"umask 022", _nothing),
    (r"tar -xzmf (\S+) -C \S+ && rm \S+", lambda self, archive: self.contents.pop(archive)),
    (r"/usr/bin/python3[.]\d+ -m compileall .+", _nothing),
    (r"echo (\S+) > (\S+)", Machine._write_stamp),
    (r"/opt/k8sfromscratch/bin/python /usr/local/lib/k8sfromscratch/apply.py (.+)", Machine._apply),
    (r"\S+/python \S+/probe.py (?:--patience=\S+ )?--within=.+", lambda self: setattr(self, "healthy", True)),
]


def cluster_data(pki_directory: Path, admin_kubeconfig: Path) -> dict[str, Any]:
    """Returns the data that the inventory gives to all machines of a cluster."""
    return {
        "cluster_name": "test",
        "cluster_domain": "cluster.local",
        "load_balancer_addresses": "",
        "pod_cidr": "10.244.0.0/16",
        "service_cidr": "10.96.0.0/16",
        "node_port_range": "30000-32767",
        "api_address": "192.0.2.11",
        "api_service_address": "10.96.0.1",
        "dns_address": "10.96.0.10",
        "node_monitor_grace_period_s": 40.0,
        "shutdown_grace_s": 0.0,
        "pki_directory": str(pki_directory),
        "admin_kubeconfig": str(admin_kubeconfig),
        "os_release": "debian 12",
        "machine_architecture": "x86_64",
        "archives": {},
    }


def run_role(
    module: ModuleType,
    role: Callable[..., Any],
    machine: Machine,
    others: list[Machine] | None = None,
    **arguments: Any,
) -> list[str]:
    """Runs a role's deploy function against the machine. Returns the executed commands. Operations run immediately and
    in order. `arguments` are those of `shipping`.
    """
    # The inventory's order is the same on each host.
    everyone = sorted([machine, *(others or [])], key=lambda each: each.name)
    before = len(machine.ran)
    replaced = {
        name: value
        for name, value in vars(module).items()
        if hasattr(value, "_inner") and hasattr(value, "__wrapped__")
    }
    host = SimpleNamespace(
        name=machine.name,
        groups=machine.groups,
        get_fact=machine.get_fact,
        data=SimpleNamespace(**machine.data, node_name=machine.name, node_address=machine.address),
    )
    hosts = [
        SimpleNamespace(
            data=SimpleNamespace(node_name=each.name, node_address=each.address),
            groups=each.groups,
            get_fact=each.get_fact,
        )
        for each in everyone
    ]

    class Inventory(list):
        def get_group(self, name: str) -> list[Any]:
            return [each for each in hosts if name in each.groups]

    def executed(operation: Any) -> Callable[..., None]:
        def run(*args: Any, name: str = "", **kwargs: Any) -> None:
            for command in operation._inner(*args, **kwargs):
                machine.execute(command)

        return run

    try:
        for name, operation in replaced.items():
            setattr(module, name, executed(operation))
        reached = build_state(hosts, hosts.__contains__)
        with ctx_host.use(host), ctx_inventory.use(Inventory(hosts)), ctx_state.use(reached), shipping(**arguments):
            forget_pending()
            role._inner()  # type: ignore[attr-defined]
            machine.roll_out(get_pending().units)
            forget_pending()
    finally:
        for name, operation in replaced.items():
            setattr(module, name, operation)
    return machine.ran[before:]
