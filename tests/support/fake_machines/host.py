"""The disk and the processes of one fake machine, with the steps of `machine_tool.releases`."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import Any, NamedTuple

from k8sfromscratch.provisioning.connections.installation import Installed
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.members.decisions.topology import EtcdData
from k8sfromscratch.provisioning.rollout.decisions.rollout import ETCD, Release

ADDONS = "addons.yaml"
"""The one file besides the units that goes back with a release. It contains the version of the add-ons."""


class Unit(NamedTuple):
    """What a service starts with. Procedures only pass its `text` on."""

    flags: Sequence[str] = ()
    node: str = ""
    address: str = ""
    servers: Sequence[str] = ()
    """The addresses of the apiservers or members that it uses, or the URLs of an external etcd."""
    settings: Mapping[str, str] = {}
    inputs: Mapping[str, Any] = {}
    """The code and the files that it reads, which only the hash KFS_INPUTS shows in a real unit."""

    @property
    def text(self) -> str:
        return json.dumps(self)


@lru_cache(maxsize=1024)
def parse_unit(text: str) -> Unit:
    return Unit(*json.loads(text))


class Process(NamedTuple):
    text: str
    code: Release | None

    @property
    def unit(self) -> Unit:
        return parse_unit(self.text)


@dataclass(frozen=True)
class Journal:
    """An unfinished deployment. `units` has the earlier text of each restarted unit, or None for a new one."""

    units: Mapping[str, str | None]
    checks: Sequence[Check] = ()
    is_drained: bool = False
    is_rollback: bool = False
    is_undone: bool = False


@dataclass(frozen=True)
class Upgrade:
    """The last upgrade: the units and settings before and after it, and the code that it has replaced."""

    before: Mapping[str, str]
    after: Mapping[str, str]
    journal: Journal
    code: Release


@dataclass
class Host:
    name: str
    addresses: tuple[str, ...]

    # What a test can damage
    is_on: bool = True
    hangs: bool = False
    is_root: bool = True
    facts: dict[str, Any] = field(default_factory=dict)
    """Fields of `MachineFacts` that differ from those of a suitable machine."""
    free_bytes: int = 2**34
    clock_offset_s: float = 0
    has_expired_certificates: bool = False
    blocked_ports: tuple[int, ...] = ()
    crashes: dict[str, str] = field(default_factory=dict)
    """Unit → the version or the flag with which it crashes. With "", it always does."""
    lock: tuple[str, str] | None = field(default=None, repr=False)
    """The process and the holder. The lock of the running command has no process."""
    has_stale_tokens: bool = False
    """True if its pods keep their tokens until the kubelet restarts."""

    # systemd
    config: dict[str, str] = field(default_factory=dict)
    """The units and `ADDONS`, by name."""
    timers: tuple[str, ...] = ()
    disabled: tuple[str, ...] = ()
    running: dict[str, Process] = field(default_factory=dict)
    starting: tuple[str, ...] = field(default=(), repr=False)
    """The running units that are not healthy until some time has passed."""

    # The disk
    files: dict[str, str] = field(default_factory=dict)
    data: EtcdData | None = None
    staged: EtcdData | None = None
    data_aside: tuple[EtcdData, ...] = ()
    is_restore_unfinished: bool = False
    is_remembered: bool = False
    has_joined: bool = False
    has_volumes: bool = False
    volumes: dict[str, bytes] = field(default_factory=dict)
    uploaded: dict[str, bytes] = field(default_factory=dict)
    volumes_aside: tuple[bytes, ...] = ()
    deep_volumes: tuple[str, ...] = ()
    """Volumes with a path that is too long for the kernel."""
    pinned_volumes: tuple[str, ...] = ()
    """Their pods run despite a drain."""
    boots: int = 0
    updates: int = 0

    # Releases
    code: Release | None = None
    next_code: Release | None = None
    undo_code: Release | None = None
    good: dict[str, str] | None = None
    journal: Journal | None = None
    upgrade: Upgrade | None = None
    is_restored: bool = False

    @property
    def responds(self) -> bool:
        return self.is_on and not self.hangs

    def find_unit(self, name: str) -> Unit | None:
        return parse_unit(self.config[name]) if name in self.config else None

    def is_crashing(self, name: str) -> bool:
        process = self.running.get(name)
        if process is None or name not in self.crashes:
            return False
        return self.crashes[name] in ("", process.code and process.code.version, *process.unit.flags)

    def find_working(self, name: str) -> Unit | None:
        """Returns what the service runs with, if it has started and does not crash."""
        if name in self.running and self.responds and name not in self.starting and not self.is_crashing(name):
            return None if self.has_expired_certificates else self.running[name].unit
        return None

    def start(self, name: str) -> None:
        """Starts or restarts a service. The unit of etcd has the condition that data exist."""
        self.stop(name)
        if name not in self.timers and (name != ETCD or self.data):
            self.running[name] = Process(self.config[name], self.code)
            self.starting += (name,)
        self.disabled = tuple(each for each in self.disabled if each != name)

    def boot(self) -> None:
        self.boots, self.running, self.starting = self.boots + 1, {}, ()
        for name in sorted(self.config.keys() - {ADDONS, *self.disabled}):
            self.start(name)

    def stop(self, name: str) -> None:
        self.running.pop(name, None)
        self.starting = tuple(each for each in self.starting if each != name)

    def remove(self, name: str) -> None:
        self.stop(name)
        self.config.pop(name, None)
        self.timers = tuple(each for each in self.timers if each != name)

    def set_data_aside(self) -> None:
        self.data_aside, self.data = (*self.data_aside, *filter(None, [self.data])), None

    def delete_files(self, prefixes: Iterable[str]) -> dict[str, str]:
        return {path: self.files.pop(path) for path in list(self.files) if path.startswith(tuple(prefixes))}

    # `machine_tool.releases`

    def describe_release(self) -> Installed:
        if self.code is None:
            return Installed()
        journal, upgrade = self.journal, self.upgrade
        last = journal or (upgrade.journal if upgrade else None)
        has_left_overs = self.undo_code or journal or self.next_code or self.is_restored
        return Installed(
            current=self.code,
            next=self.next_code,
            earlier=self.undo_code if journal else upgrade.code if upgrade else None,
            units=tuple(sorted(self.config.keys() - {ADDONS})),
            has_checkpoint=self.good is not None,
            is_committed=self.good == self.config and not has_left_overs,
            is_restored=self.is_restored,
            unfinished=tuple(sorted(journal.units)) if journal else None,
            was_drained=bool(last and last.is_drained),
            is_rollback=bool(journal and journal.is_rollback),
            changed_since=_compare(_drop_inputs(self.config), _drop_inputs(upgrade.after)) if upgrade else (),
        )

    def checkpoint(self) -> None:
        if self.good is None:
            self.good = dict(self.config)

    def switch(self, units: Mapping[str, str], checks: Sequence[Check], *, has_code: bool, is_drained: bool) -> None:
        before = self.journal or Journal({})
        earlier = {name: self.config.get(name) for name in units} | dict(before.units)
        self.journal = Journal(earlier, tuple(checks), is_drained or before.is_drained)
        if has_code:
            if self.next_code is None:
                raise StepFailed(f"{self.name}: no new code is prepared")
            self.undo_code, self.code, self.next_code = self.undo_code or self.code, self.next_code, None
        self._install(units, restarts=True)

    def _install(self, units: Mapping[str, str | None], *, restarts: bool) -> None:
        for name, text in units.items():
            if not text:
                self.remove(name)
                continue
            self.config[name] = text
            if restarts:
                self.start(name)

    def undo(self) -> list[Check]:
        if self.good and ADDONS in self.good:
            self.config[ADDONS] = self.good[ADDONS]
        if (journal := self.journal) is None:
            return []
        self.code, self.undo_code = self.undo_code or self.code, None
        self._install(journal.units, restarts=not journal.is_undone)
        self.journal = replace(journal, is_undone=True)
        return [check for check in journal.checks if journal.units.get(check.unit)]

    def reopen(self) -> None:
        if (upgrade := self.upgrade) is None:
            raise StepFailed(f"{self.name}: the machine has had no upgrade")
        units = {name: upgrade.before.get(name) for name in _compare(self.config, upgrade.before) if name != ADDONS}
        self.journal = replace(upgrade.journal, units=units, is_rollback=True)
        self.undo_code, self.good, self.upgrade = upgrade.code, dict(upgrade.before), None

    def commit(self) -> None:
        if self.undo_code and self.undo_code != self.code and self.good is not None and self.journal:
            after = {name: text for name, text in self.config.items() if name != ETCD or ETCD in self.good}
            self.upgrade = Upgrade(self.good, after, self.journal, self.undo_code)
        upgrade = self.upgrade  # after one with --limit, the add-ons follow later
        if upgrade and ADDONS in self.config and upgrade.before.get(ADDONS) == upgrade.after.get(ADDONS):
            self.upgrade = replace(upgrade, after={**upgrade.after, ADDONS: self.config[ADDONS]})
        self.undo_code = self.next_code = self.journal = None
        self.good, self.is_restored = dict(self.config), False

    def forget_releases(self) -> None:
        self.good = self.journal = self.upgrade = self.undo_code = None
        self.is_restored = True


def _drop_inputs(config: Mapping[str, str]) -> dict[str, object]:
    return {name: text if name == ADDONS else parse_unit(text)._replace(inputs={}) for name, text in config.items()}


def _compare(one: Mapping[str, object], other: Mapping[str, object]) -> tuple[str, ...]:
    return tuple(name for name in sorted({*one, *other}) if one.get(name) != other.get(name))
