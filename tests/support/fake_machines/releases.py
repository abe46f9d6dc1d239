"""The steps of `machine_tool.releases` on a fake `System`: a switch to new code and units, and the way back."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatch
from functools import lru_cache

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.releases import BALANCER, BALANCER_URL, KUBECONFIGS, SERVER, SETTINGS
from k8sfromscratch.provisioning.connections.installation import Installed
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD, Release
from tests.support.fake_machines.processes import CACHED_MAX, parse_unit
from tests.support.fake_machines.system import SYSTEMD, System, name_service, name_timer

Settings = Mapping[str, str]
"""The units, settings and add-ons that roll back with a release, by their paths."""


@dataclass(frozen=True)
class Journal:
    """An unfinished deployment. `units` has the earlier text of each restarted unit, or None for a new one."""

    units: Mapping[str, str | None]
    checks: Sequence[Check] = ()
    is_drained: bool = False
    is_rollback: bool = False
    is_undone: bool = False


@dataclass(frozen=True)
class Checkpoint:
    settings: Settings
    servers: Mapping[str, str]
    """The URL in each of the node's kubeconfigs."""


@dataclass(frozen=True)
class Upgrade:
    """The last upgrade: the state before and after it, and the code that it has replaced."""

    before: Checkpoint
    after: Settings
    journal: Journal
    code: Release


@dataclass(kw_only=True)
class Releases(System):
    undo_code: Release | None = None
    good: Checkpoint | None = None
    journal: Journal | None = None
    upgrade: Upgrade | None = None
    is_restored: bool = False

    def list_settings(self) -> Settings:
        return {path: text for path, text in self.files.items() if _goes_back(path)}

    def describe_release(self) -> Installed:
        if self.code is None:
            return Installed()
        journal, upgrade, settings = self.journal, self.upgrade, self.list_settings()
        last = journal or (upgrade.journal if upgrade else None)
        has_left_overs = self.undo_code or journal or self.next_code or self.is_restored
        return Installed(
            current=self.code,
            has_master_packages=f"{layout.MASTER_PACKAGES}.stamp" in self.files,
            next=self.next_code,
            earlier=self.undo_code if journal else upgrade.code if upgrade else None,
            units=tuple(sorted(filter(None, map(name_service, settings)))),
            has_checkpoint=self.good is not None,
            is_committed=self.good is not None and self.good.settings == settings and not has_left_overs,
            is_restored=self.is_restored,
            unfinished=tuple(sorted(journal.units)) if journal else None,
            was_drained=bool(last and last.is_drained),
            is_rollback=bool(journal and journal.is_rollback),
            changed_since=list_differences(_drop_inputs(settings), _drop_inputs(upgrade.after)) if upgrade else (),
        )

    def _save(self) -> Checkpoint:
        return Checkpoint(self.list_settings(), self._read_servers())

    def _read_servers(self) -> dict[str, str]:
        paths = [f"/{name}" for name in KUBECONFIGS]
        return {path: _find_server(self.files[path]) for path in paths if path in self.files}

    def checkpoint(self) -> None:
        self.good = self.good or self._save()

    def switch(
        self,
        units: Mapping[str, str],
        drop_ins: Sequence[str] = (),
        checks: Sequence[Check] = (),
        *,
        has_code: bool,
        is_drained: bool = False,
    ) -> None:
        before = self.journal or Journal({})
        earlier = {name: self.files.get(SYSTEMD + name) for name in units} | dict(before.units)
        self.journal = Journal(earlier, tuple(checks), is_drained or before.is_drained)
        if has_code:
            assert self.next_code is not None, "no new code is prepared"
            self.undo_code = self.undo_code or self.code
            for path, text in self.delete_files([layout.NEXT_VENV]).items():
                self.files[path.replace(layout.NEXT_VENV, layout.VENV)] = text
        for unit, present in self.drop_ins.items():
            self.drop_ins[unit] = tuple(drop_in for drop_in in present if drop_in[0] not in drop_ins)
        self._install(units)
        self._restart(units)

    def _install(self, units: Mapping[str, str | None]) -> None:
        for name, text in units.items():
            if text:
                self.install_unit(name, text)
            else:
                self.remove(name)

    def _restart(self, units: Mapping[str, str | None]) -> None:
        for name, text in units.items():
            if SYSTEMD + name_timer(name) in self.files:
                self.enabled.discard(name)  # its timer starts it
            elif text:
                self.start(name)

    def undo(self) -> list[Check]:
        if self.good:
            self.files |= {path: text for path, text in self.good.settings.items() if not name_service(path)}
        journal = self.journal or Journal({})
        if self.journal and self.undo_code:
            self.install_code(self.undo_code)
            self.undo_code = None
        self._install(journal.units)
        self._restore_servers()
        self._restart({} if journal.is_undone else journal.units)
        self.journal = self.journal and replace(journal, is_undone=True)
        return [check for check in journal.checks if journal.units.get(check.unit)]

    def _restore_servers(self) -> None:
        earlier = self.good.servers if self.good and f"/{BALANCER}" not in self.files else {}
        for path, url in self._read_servers().items():
            if url == BALANCER_URL and path in earlier:
                self.files[path] = self.files[path].replace(url, earlier[path])

    def reopen(self) -> None:
        upgrade = self.upgrade
        if upgrade is None:
            raise StepFailed("the machine has had no upgrade")
        earlier = upgrade.before.settings
        paths = filter(name_service, list_differences(self.list_settings(), earlier))
        units = {name_service(path): earlier.get(path) for path in paths}
        self.journal = replace(upgrade.journal, units=units, is_rollback=True)
        self.undo_code = upgrade.code
        self.good = upgrade.before
        self.upgrade = None

    def commit(self) -> None:
        present = self._save()
        if self.undo_code and self.undo_code != self.code and self.good and self.journal:
            # An upgrade that has also made the machine a master must not remove its member of etcd.
            after = dict(present.settings)
            if SYSTEMD + ETCD not in self.good.settings:
                after.pop(SYSTEMD + ETCD, None)
            self.upgrade = Upgrade(self.good, after, self.journal, self.undo_code)
        upgrade = self.upgrade  # after one with --limit, the add-ons follow later
        if upgrade and select_manifests(upgrade.before.settings) == select_manifests(upgrade.after):
            self.upgrade = replace(upgrade, after={**upgrade.after, **select_manifests(present.settings)})
        self.delete_files([layout.NEXT_VENV])
        self.undo_code = self.journal = None
        self.good = present
        self.is_restored = False

    def forget_releases(self) -> None:
        self.good = self.journal = self.upgrade = self.undo_code = None
        self.is_restored = True


def select_manifests(files: Mapping[str, str]) -> dict[str, str]:
    return {path: text for path, text in files.items() if path.startswith(layout.MANIFESTS)}


def list_differences(one: Settings, other: Settings) -> tuple[str, ...]:
    return tuple(path for path in sorted({*one, *other}) if one.get(path) != other.get(path))


@lru_cache(maxsize=CACHED_MAX)
def _goes_back(path: str) -> bool:
    return bool(name_service(path)) or any(fnmatch(path, f"/{pattern}") for pattern in SETTINGS)


@lru_cache(maxsize=CACHED_MAX)
def _find_server(kubeconfig: str) -> str:
    return "".join(SERVER.findall(kubeconfig)[:1])


def _drop_inputs(settings: Settings) -> Settings:
    return {
        path: text.replace(parse_unit(text).inputs, "") if name_service(path) else text
        for path, text in settings.items()
    }
