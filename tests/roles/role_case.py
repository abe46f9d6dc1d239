"""Runs a test case for a role: a YAML file with facts and the expected operations.

    about: what the case shows
    groups: [masters]                         groups of the host; the cluster has a master and a worker, or
                                              `cluster: {masters: 3, workers: 1}`, which can also list hosts as `unreachable`,
                                              `unlisted` (excluded by --limit) or `refused`
    control_host: {pki/ca.crt: text}          files next to the certificates
    data: {cluster_domain: other.local}       changes of the default cluster data
    arguments: {wheel: wheel-2}               changes of the artifacts (see `shipping`)
    facts: {Files: {all: as wanted}, …}       exactly the facts that the role reads
    operations:                               the operations with an effect, in order, with their commands
      - kubelet, kube-proxy and flannel: [systemctl restart kubelet.service]
    refuses: a text                           instead of operations: the error with which the role ends

A fact has an entry for each object (path, unit, check), and `all` for the others. A missing entry fails the case.
States of an object:

    as wanted                       the state that the operation would create, so that no case contains a hash
    changed                         as wanted with other content (units: a process with other inputs)
    absent                          the object does not exist
    {wanted: true, mode: "644"}     as wanted except for these values
    left over                       a file of an earlier release that the role removes

Commands are described in words (`_WORDS`). A file is one line with its mode and owner if they differ from the default.
"""

import hashlib
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

import yaml
from pyinfra.api.command import FileUploadCommand, FunctionCommand
from pyinfra.context import ctx_host, ctx_inventory, ctx_state

from k8sfromscratch import DATA_FORMAT, __version__
from k8sfromscratch.core.lifecycle.rollout import Release
from k8sfromscratch.roles.lib import files
from k8sfromscratch.roles.lib.commands import File, Steps
from k8sfromscratch.roles.lib.facts import FileState, UnitState
from k8sfromscratch.roles.lib.installed_code import Installed
from k8sfromscratch.roles.lib.pending import forget_pending, get_pending
from k8sfromscratch.roles.lib.services import UNIT_MODE, inputs_of
from tests.roles.shipping import build_state, shipping

CASES = Path(__file__).with_name("cases")
KEYS = {"about", "groups", "cluster", "control_host", "data", "arguments", "facts", "operations", "refuses"}
AS_WANTED = "as wanted"


class BadCase(Exception):
    """The test case is invalid: it misses facts, or contains facts that the role does not read."""


@dataclass(frozen=True)
class Case:
    name: str
    role: str
    groups: tuple[str, ...]
    cluster: Mapping[str, Any]
    control_host: Mapping[str, str]
    data: Mapping[str, Any]
    arguments: Mapping[str, Any]
    facts: Mapping[str, Any]
    operations: list[dict[str, list[str]]] | None
    refuses: str | None


def load(file: Path) -> Case:
    text = yaml.safe_load(file.read_text())
    if not isinstance(text, dict) or not text.get("about"):
        raise BadCase(f"{file}: what is it about?")
    if unknown := text.keys() - KEYS:
        raise BadCase(f"{file}: unknown: {', '.join(sorted(unknown))}")
    operations, refuses = text.get("operations"), text.get("refuses")
    if (operations is None) == (refuses is None):
        raise BadCase(f"{file}: it asserts nothing: `operations` (a list, empty if nothing is to be done) or `refuses`")
    if not text.get("facts") and not refuses:
        raise BadCase(f"{file}: it gives no facts")
    return Case(
        file.stem,
        file.parent.name,
        tuple(text.get("groups") or ()),
        {
            "masters": 1,
            "workers": 1,
            "unreachable": [],
            "unlisted": [],
            "refused": [],
            **(text.get("cluster") or {}),
        },
        text.get("control_host") or {},
        text.get("data") or {},
        text.get("arguments") or {},
        text.get("facts") or {},
        operations,
        refuses,
    )


class Facts:
    """Returns the facts in a test case and records which ones the role reads."""

    def __init__(self, given: Mapping[str, Any], resolve: Mapping[str, Callable[[Any], Any]]) -> None:
        self._given = given
        self._resolve = resolve
        self._asked: set[tuple[str, str]] = set()
        self.operation: Mapping[str, Any] = {}
        """Arguments of the operation that reads the fact."""

    def get(self, fact: type, **arguments: Any) -> Any:
        name = fact.__name__
        if name == "DebPackages":  # a case lists the packages that this fact lacks
            wanted = self.operation["wanted"]
            missing = self.get(type("MissingPackages", (), {}), packages=wanted)
            return {package: {"1"} for package in wanted if package not in missing}
        arguments = {key: value for key, value in arguments.items() if not key.startswith("_")}
        if name == "Certificates":
            return {}  # the content of a changed file is unknown, so it is no renewal
        if name not in self._given:
            raise BadCase(f"the role asks {name}({arguments}), and the case does not give it")
        self._asked.add((name, ""))
        given = self._given[name]
        if name in self._resolve:
            return self._resolve[name](given)
        if name == "InstalledRelease":
            code = {key: Release(__version__, DATA_FORMAT, given[key]) for key in ("current", "next") if key in given}
            return Installed(**{**given, **code}, has_checkpoint=True)
        if name == "Files":
            return {
                path: state
                for path in arguments["paths"]
                if (state := self._file(path, self._entry(name, path))) is not None
            }
        if name == "Sysctl":
            return {key: value for key in arguments["keys"] if (value := self._entry(name, key)) != "absent"}
        if name == "Units":
            return {unit: self._unit(unit, self._entry(name, unit)) for unit in arguments["units"]}
        if name == "CommandSucceeds":
            (entry,) = self._matching(name, arguments["check"])
            return entry
        if name.startswith("Missing"):
            (things,) = arguments.values()
            return [thing for thing in things if thing in given] if given != "all" else list(things)
        return given

    def of_control_host(self, file: File) -> FileState | None:
        """Returns the file's path without its directory, which differs in each test."""
        return self._file(file.path, self._entry("Files", Path(file.path).name))

    def unasked(self) -> list[str]:
        """Returns the facts that the role did not read. They would suggest that the case tests more than it does."""
        found = []
        for name, given in self._given.items():
            if (name, "") not in self._asked:
                found.append(name)
            elif name in ("Files", "Units", "CommandSucceeds"):
                found += [f"{name}: {key}" for key in given if (name, key) not in self._asked]
        return found

    def _entry(self, name: str, key: str) -> Any:
        given = self._given[name]
        for each in (key, "all"):
            if each in given:
                self._asked.add((name, each))
                return given[each]
        raise BadCase(f"the role asks {name} of {key}, and the case does not give it")

    def _matching(self, name: str, check: str) -> list[Any]:
        found = [key for key in self._given[name] if key in check] or [key for key in self._given[name] if key == "all"]
        if len(found) != 1:
            raise BadCase(
                f"the role asks whether this succeeds, and {len(found)} entries of the case are about it: {check}"
            )
        self._asked.add((name, found[0]))
        return [self._given[name][found[0]]]

    def _file(self, path: str, entry: Any) -> FileState | None:
        if entry == "absent":
            return None
        if path in self.operation.get("unwanted", ()):
            return FileState("of an earlier release", "600", "root", "root") if entry == "left over" else None
        units = self.operation.get("units")
        if units is not None:
            text = units[path.rpartition("/")[2]]
            wanted = FileState(hashlib.sha256(text.encode()).hexdigest(), UNIT_MODE, "root", "root")
        else:
            listed = self.operation["wanted"]
            (file,) = [each for each in ([listed] if isinstance(listed, File) else listed) if each.path == path]
            wanted = FileState(file.sha256, file.mode, file.owner, file.group)
        return wanted if entry == AS_WANTED else replace(wanted, **_changes(entry, sha256="another"))

    def _unit(self, unit: str, entry: Any) -> UnitState:
        if entry == "absent":
            return UnitState(False, False, False, "")
        units = [] if unit.endswith(".timer") else self.operation["units"]  # a list if the operation removes them
        wanted = UnitState(True, True, False, inputs_of(units[unit]) if isinstance(units, Mapping) else "")
        return wanted if entry == AS_WANTED else replace(wanted, **_changes(entry, inputs="another"))


def _changes(entry: Any, **other: str) -> dict[str, Any]:
    """Returns the state for `{wanted: true, mode: "600"}` or `changed`."""
    if entry == "changed":
        return other
    if not isinstance(entry, dict) or entry.get("wanted") is not True:
        raise BadCase(f"not a state: {entry}")
    return {key: value for key, value in entry.items() if key != "wanted"}


_WORDS: list[tuple[str, str]] = [
    (r".* dpkg --force-confold --configure -a .*", r"finish an interrupted dpkg"),
    (r"for try in .* apt-get -qq update .*", r"apt-get update"),
    (r"DEBIAN_FRONTEND=noninteractive apt-get .*Lock::Timeout=\d+ (.+)", r"install \1"),
    (r"rm -rf (\S+) && (\S+) -m venv .+", r"a new venv \1 of \2"),
    (r"rm -rf \S+ \S+/k8sfromscratch \S+/k8sfromscratch-\*", r"remove our package"),
    (r"rm -rf (\S+) && mkdir .*", r"an empty \1 for the same dependencies"),
    (r"tar -xzmf \S+/([^/ ]+) -C (\S+) && rm \S+", r"unpack \1 into \2"),
    (r"\S+ -m compileall \S+ -j 0 (\S+)", r"compile \1"),
    (r"echo (\S+) > (\S+)", r"stamp \2 \1"),
    (r"ctr --namespace k8s.io images import --no-unpack \S+/([^/ ]+) && ctr .* label .* && rm \S+", r"import \1"),
    (r"docker load --quiet --input \S+/([^/ ]+) && rm \S+", r"load \1"),
    (r"\S+/python \S+/apply.py (.+)", r"apply \1"),
    (
        r"\S+/python \S+/probe.py (?:--patience=\S+ )?--within=(\d+) --every=\S+"
        r" (\S+)(?: [^,]+)?(?: , (\S+) [^,]+)?(?: , (\S+) [^,]+)?",
        r"wait up to \1 s for \2 \3 \4",
    ),
    (r"echo '\w+: (.*)' >&2; exit 1", r"fail: \1"),
]
"""Commands with their description in words. Other commands are listed unchanged."""


def words(commands: list[Any]) -> list[str]:
    told: list[str] = []
    for command in commands:
        if isinstance(command, FileUploadCommand):
            # An archive is only uploaded to be unpacked or imported.
            assert command.dest.startswith("/var/tmp/"), (
                "files that stay come with a command, with their rights from the start"
            )
        elif isinstance(command, FunctionCommand):
            (file,) = command.args
            told.append(f"{command.function.__name__} {Path(file.path).name} {file.mode}")
        elif isinstance(command, Steps):
            told += [_told(file) for file in command.files]
            told += [_in_words(each) for each in command.commands if not each.startswith("umask")]
        else:
            told.append(_in_words(str(command)))
    return told


def _told(file: File) -> str:
    usual = (file.mode, file.owner, file.group) == ("644", "root", "root")
    path = re.sub(r"/registries-[0-9a-f]{12}/", "/registries-HASH/", file.path)
    return f"write {path}" + ("" if usual else f" {file.mode} {file.owner}:{file.group}")


def _in_words(command: str) -> str:
    text = command.replace("'\"'\"'", "’")
    for pattern, said in _WORDS:
        match = re.fullmatch(pattern, text, re.DOTALL)
        if match:
            text = match.expand(said).rstrip()
            break
    return text.replace("’", "'")


def run(
    case: Case,
    module: ModuleType,
    role: Callable[..., Any],
    data: Mapping[str, Any],
    arguments: Mapping[str, Any],
    resolve: Mapping[str, Callable[[Any], Any]],
) -> list[dict[str, list[str]]]:
    """Returns the operations with an effect in the format of a case."""
    facts = Facts(case.facts, resolve)
    done: list[dict[str, list[str]]] = []
    members = [
        _member(number, group, facts)
        for group in ("masters", "workers")
        for number in range(1, case.cluster[group] + 1)
    ]
    mine = next(each for each in members if set(each.groups) == set(case.groups))
    host = SimpleNamespace(**{**vars(mine), "data": SimpleNamespace(**{**data, **vars(mine.data), **case.data})})
    limit = [each for each in members if each.name not in case.cluster["unlisted"]]
    reached = [each for each in limit if each.name not in case.cluster["unreachable"]]
    for each in members:
        if each.name in case.cluster["unreachable"]:
            each.get_fact = _not_there

    def executed(operation: Any) -> Callable[..., None]:
        def carry_out(*words_: Any, name: str, **keywords: Any) -> None:
            facts.operation = keywords
            told = words(list(operation._inner(*words_, **keywords)))
            if told:
                done.append({name: told})

        return carry_out

    with ExitStack() as stack:
        # A case describes files of the control host like those of the machine.
        stack.enter_context(_replaced(files, "control_host_state", facts.of_control_host))
        for name, operation in vars(module).copy().items():
            if hasattr(operation, "_inner") and hasattr(operation, "__wrapped__"):
                stack.enter_context(_replaced(module, name, executed(operation)))
        stack.enter_context(ctx_host.use(host))
        stack.enter_context(ctx_inventory.use(_Inventory(members)))
        stack.enter_context(ctx_state.use(build_state(reached, limit.__contains__)))
        stack.enter_context(shipping(**{**arguments, **case.arguments}))
        forget_pending()
        stack.callback(forget_pending)
        role._inner()  # type: ignore[attr-defined]
        pending = get_pending()
        left = ["switch to the new code"] * pending.has_code
        left += [f"remove {unit}" for unit, text in pending.units.items() if not text]
        if left := left + [f"restart {unit} ({reason})" for unit, reason in pending.reasons.items()]:
            done.append({"Left to the rollout": left})
    if unasked := facts.unasked():
        raise BadCase(f"the role never asks {', '.join(unasked)}")
    return done


class _Inventory(list):
    def get_group(self, name: str) -> list[Any]:
        return [each for each in self if name in each.groups]


def _member(number: int, group: str, facts: Facts) -> SimpleNamespace:
    name = f"{group.removesuffix('s')}-{number}"
    address = f"192.0.2.{(10 if group == 'masters' else 100) + number}"
    return SimpleNamespace(
        name=name, groups=[group], data=SimpleNamespace(node_name=name, node_address=address), get_fact=facts.get
    )


def _not_there(fact: type, **_arguments: Any) -> Any:
    raise BadCase(f"the role asks {fact.__name__} of a machine that cannot be reached")


@contextmanager
def _replaced(module: ModuleType, name: str, value: Any) -> Iterator[None]:
    before = getattr(module, name)
    setattr(module, name, value)
    try:
        yield
    finally:
        setattr(module, name, before)
