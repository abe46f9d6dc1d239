"""An operator who runs commands on a damaged site, and does only what their messages advise.

`ADVICE` maps the words of a message to an action. A message without such words fails the test, and so does advice that
does not lead to a healthy cluster. `damage` has the states, and `play` runs a sequence of states and commands.
"""

import re
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

from k8sfromscratch import tasks
from k8sfromscratch.components.backup import archive
from k8sfromscratch.provisioning.backups import restore
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD, KUBELET
from tests.support.fake_machines.artifacts import build_release
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.site import Site

IDENTITY, RECIPIENT = archive.create_identity()
RELEASES = {each.version: each for each in map(build_release, range(3))}
NAME = r"(?:master|worker)-\d+"


class Operator:
    def __init__(self, site: Site, folder: Path) -> None:
        self.site, self._folder = site, folder
        self.lost: set[str] = set()
        """The machines that never start again."""
        self.options: dict[str, Any] = {}
        """Of `Site.run`, for each command."""
        self.log: list[str] = []
        self.backup, self._files = folder / "first", 0
        (folder / "identity").write_text(IDENTITY)

    def _run(self, task: Callable[[], None], **options: Any) -> None:
        self.site.run(task, **self.options | options)

    def _name_file(self) -> Path:
        self._files += 1
        return self._folder / f"file-{self._files}"

    # The commands. They raise ProvisioningError.

    def apply(self, **options: Any) -> None:
        self.site.apply(**self.options | options)

    def plan(self) -> None:
        self.apply(is_dry=True)

    def change_a_flag(self) -> None:
        number = 200 + len(self.log)
        self.site.flags = {ETCD: (f"--snapshot-count={number}",), KUBELET: (f"--max-pods={number}",)}
        self.apply(skip_unreachable=True)

    def upgrade(self) -> None:
        self.site.release = build_release(1)
        self.apply()

    def add_worker(self) -> None:
        self.site.list_machines(*self.site.listed, self._choose_name("worker"))
        self.apply(skip_unreachable=True)

    def add_masters(self) -> None:
        for _ in range(2 if sum(each.is_master for each in self.site.listed.values()) < 5 else 0):
            self.site.list_machines(*self.site.listed, self._choose_name("master"))
        self.apply(skip_unreachable=True)

    def remove_worker(self) -> None:
        workers = [name for name, each in self.site.listed.items() if not each.is_master]
        self.site.list_machines(*(name for name in self.site.listed if name not in workers[-1:]))
        self.apply(prune=True, skip_unreachable=True)

    def move_volume(self) -> None:
        if len(self.site.listed) > 1:
            self._run(lambda: tasks.move_volume("db-0"))
        else:
            self.plan()

    def rollback(self) -> None:
        self._run(tasks.rollback)
        self.site.release = self.site[self.site.deployment.masters[0].name].code or self.site.release

    def rotate(self) -> None:
        for _ in range(9):
            self._run(tasks.rotate)
            if not (keys := read_key_set(self.site.pki_directory)) or not keys.rotation:
                if "Make a new backup" in self.site.notes:
                    self.backup = self.back_up()
                return
        raise AssertionError("the rotation does not end")

    def back_up(self) -> Path:
        file = self._name_file()
        self._run(lambda: tasks.backup(str(file), RECIPIENT))
        return file

    def restore(self, *, replace_keys: bool = False) -> None:
        """Does what `kfs cluster restore` does."""
        with patch.object(restore, "__version__", self.site.release.version):
            self._run(lambda: tasks.restore(str(self.backup), str(self._folder / "identity"), replace_keys))
        self.apply(without=[each.name for each in self.site.deployment.machines if each.is_unreachable])

    def reboot(self) -> None:
        self._run(lambda: tasks.reboot(update=True))

    def take_over(self) -> None:
        self._run(tasks.take_over)

    def support(self) -> None:
        file = self._name_file()
        self._run(lambda: tasks.support(str(file)))

    def check(self) -> None:
        """A warning also counts as a failure."""
        self._run(tasks.check)
        if self.site.notes:
            raise ProvisioningError(self.site.notes)

    def _choose_name(self, role: str) -> str:
        return next(name for number in range(1, 80) if (name := f"{role}-{number}") not in self.site.world.hosts)

    # Following advice

    def attempt(self, command: Callable[[], object]) -> str:
        """Returns the message of a failure, or ""."""
        try:
            command()
        except ProvisioningError as error:
            self.log.append(f"    {error}")
            if "before any change" in str(error):
                assert not self.site.list_calls(), "the command has changed a machine, and denies it"
            return str(error)
        if "until they get a new claim" in self.site.notes:
            self.site.world.applications.replace_lost_claims(self.site.store)
        return ""

    def follow(self, message: str) -> str:
        """Does all that the message advises for machines, or else runs its first command. Returns the next message."""
        for action, pattern in ADVICE:
            if found := re.findall(pattern, message):
                self.log.append(f"  follows: {re.search(pattern, message)[0]}")  # type: ignore[index]
                return self.attempt(partial(action, self, found, message))
        raise AssertionError(f"the message has no advice: {message}")

    def _start(self, found: Sequence[str], message: str) -> None:
        names = {*re.findall(NAME, " ".join(found))}
        for name in names - self.lost:
            self.site[name].is_on, self.site[name].hangs = True, False
        if names - self.lost or not re.search("If (it is|they are) lost|replace it in the list", message):
            return  # `check` has the advice for a machine that does not start
        listed = list(self.site.listed)
        for name in sorted(names & {*listed}):
            successors = [self._choose_name("master")] * self.site.listed[name].is_master
            listed[listed.index(name) : listed.index(name) + 1] = successors
            self.site.list_machines(*listed)
        if re.search("kfs cluster restore|the restore stops", message):
            self.restore()
        else:
            self.apply(prune=True)

    def _repair_workloads(self, found: Sequence[str], message: str) -> None:
        """Starts the machines of the pods, or gives up their data or the replicas on lost machines."""
        applications = self.site.world.applications
        down = {*re.findall(rf"its node ({NAME}) is not ready", message)}
        for name in down - self.lost:
            self.site[name].is_on = True
            self.site[name].hangs = False
        applications.replicas = [replica for replica in applications.replicas if replica.node not in down & self.lost]
        applications.replace_lost_claims(self.site.store)

    def _list_again(self, found: Sequence[str], message: str) -> None:
        self.site.list_machines(*self.site.listed, found[0])
        self.apply()

    def _correct(self, found: Sequence[Sequence[str]], message: str, **fields: Any) -> None:
        for name in map(max, found):
            vars(self.site[name]).update(fields)

    def _raise_quota(self, found: Sequence[str], message: str) -> None:
        self.site.settings["etcd_flags"] = found[0]
        self.apply()

    def _install(self, found: Sequence[str], message: str) -> None:
        self.site.release = RELEASES[found[0]]
        self.apply()

    def _restore_with(self, found: Sequence[str], message: str) -> None:
        self.site.release = RELEASES[found[0]]
        self.restore(replace_keys="use --replace-keys" in message)


def _running(command: Callable[..., None], **options: Any) -> Callable[[Operator, Any, str], None]:
    return lambda operator, found, message: command(operator, **options)


ADVICE: Sequence[tuple[Callable[[Operator, Any, str], None], str]] = (
    (Operator._repair_workloads, "Repair these workloads|Repair the other replicas"),
    (Operator._list_again, rf"list ({NAME}) again"),
    (Operator._start, rf"start ({NAME}(?:, {NAME})*)"),
    (partial(Operator._correct, clock_offset_s=0), rf"correct the clock of ({NAME})|({NAME}): the clock .* correct it"),
    (
        partial(Operator._correct, free_bytes=Host.free_bytes),
        rf"free some space on ({NAME})|({NAME}): .* free some space",
    ),
    (Operator._raise_quota, r"add (--quota-backend-bytes=\d+) to `etcd_flags`"),
    (Operator._install, r"install (\S+) on this host\. "),
    (Operator._restore_with, r"release (\S+) wrote the backup, .* install that release"),
    (
        lambda operator, found, _: operator.apply(without=found[0].split(", ")),
        r"machines, and exclude (.+) with --limit",
    ),
    (_running(Operator.apply, prune=True, discard_volumes=True), "repeat your command with --discard-volumes"),
    (_running(Operator.restore, replace_keys=True), "use --replace-keys"),
    (_running(Operator.restore), "(?:run|use) `kfs cluster restore`"),
    (_running(Operator.rollback), ": run `kfs cluster rollback`"),
    (_running(Operator.apply, prune=True), "run `kfs cluster apply --prune`|confirm the removal with --prune"),
    (_running(Operator.apply), "run `kfs cluster apply`|and deploy first"),
    (_running(Operator.rotate), "run `kfs cluster rotate`"),
    (_running(Operator.check), "`kfs cluster check`"),
)
COMMANDS: dict[str, Callable[[Operator], object]] = {
    name: getattr(Operator, name)
    for name in (
        *("plan", "apply", "change_a_flag", "upgrade", "add_worker", "add_masters", "remove_worker", "rollback"),
        "move_volume",
        *("rotate", "back_up", "restore", "reboot", "take_over", "support", "check"),
    )
}
