"""Reads the facts and the health for all operations of a machine in one round trip, as long as nothing changes it.

pyinfra has no cache for facts, since any command can change them. In a run without changes, each operation would need
its own round trips and start the same programs again. An operation therefore declares what it will read:

    prepare:  files(a), files(b), services(u)  ─►  declared: Files a, b, u; Units u
    execute:  files(a) reads a, b and u  ─►  files(b) and services(u) use that answer

The answer has the same facts that each operation would read, so it shows the same drift. Nothing is kept between runs, or
between the plan and its execution. After the first change that can affect a machine (`Machine.is_untouched`), each of its
operations reads for itself again.
"""

import json
from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple, TypeVar, cast

from pyinfra.api import FactBase
from pyinfra.context import host

from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine
from k8sfromscratch.provisioning.connections.remote import Check, build_health_test
from k8sfromscratch.provisioning.connections.shell import Presence

T = TypeVar("T")
Reads = Mapping[type[Any], Iterable[Hashable]]
"""The items, such as paths, of each fact."""
_END = "@@@ end of a fact: "


class Several(FactBase[dict[type[Any], Any]]):
    """The answers of several facts, each of which has the one argument `items`. It leaves out those that fail."""

    default = dict

    def command(self, facts: Mapping[type[Any], Sequence[Any]]) -> str:
        self._facts = [fact() for fact in facts]
        return "\n".join(f'( {fact.command(facts[type(fact)])} ); echo "{_END}$?"' for fact in self._facts)

    def process(self, output: list[str]) -> dict[type[Any], Any]:
        answers: dict[type[Any], Any] = {}
        lines = list[str]()
        facts = iter(self._facts)
        for line in output:
            if not line.startswith(_END):
                lines.append(line)
                continue
            fact = next(facts)
            answers |= {type(fact): fact.process(lines)} if line == f"{_END}0" else {}
            lines = []
        return answers


class PassedChecks(FactBase[list[Check]]):
    """The health checks that succeed at their first attempt. The operations repeat the others, and report their failure."""

    default = list

    def command(self, items: Sequence[Check]) -> str:
        self._checks = items
        return build_health_test(items, host.data.get("timeout_factor") or 1)

    def process(self, output: list[str]) -> list[Check]:
        with suppress(ValueError, TypeError, IndexError):
            return [check for check, result in zip(self._checks, json.loads(output[-1]), strict=True) if result is True]
        return []


class HostFailed(Exception):
    """A fact could not be read. pyinfra has reported the cause and failed the host, but returns an empty fact."""


class _Answer(NamedTuple):
    items: frozenset[Hashable]
    """Those that the question has named."""
    value: Any


class ReadAhead:
    def __init__(self, deployment: Deployment) -> None:
        self._deployment = deployment
        self._declared: dict[Machine, dict[type[Any], dict[Hashable, None]]] = defaultdict(lambda: defaultdict(dict))

    def declare(self, machine: Machine, reads: Reads) -> None:
        if not self._deployment.is_executing:
            for fact, items in reads.items():
                self._declared[machine][fact].update(dict.fromkeys(items))

    def read(self, machine: Machine, fact: type[FactBase[T]], items: Sequence[Hashable]) -> T:
        """Returns a fact of the current host. The answer may contain further items. Raises HostFailed."""
        if found := self._find(machine, fact, items):
            return cast(T, found.value)
        if machine.remote.presence is not Presence.FAILED:
            answer = host.get_fact(fact, items=items)
        if machine.remote.presence is Presence.FAILED:
            raise HostFailed
        return answer

    def is_healthy(self, machine: Machine, checks: Sequence[Check]) -> bool:
        """Returns True if the answer of the current host shows that the checks succeed."""
        found = self._find(machine, PassedChecks, checks)
        return found is not None and {*found.value} >= {*checks}

    def _find(self, machine: Machine, fact: type[Any], items: Iterable[Hashable]) -> _Answer | None:
        """Returns None if the machine may have changed, or if its answer lacks an item."""
        deployment = self._deployment
        if fact not in self._declared[machine] or (deployment.is_executing and not machine.is_untouched):
            return None
        found = deployment.remember((machine, Several, deployment.is_executing), lambda: self._ask(machine)).get(fact)
        return found if found and found.items >= {*items} else None

    def _ask(self, machine: Machine) -> dict[type[Any], _Answer]:
        facts = {fact: list(items) for fact, items in self._declared[machine].items()}
        if PassedChecks in facts and not self._needs_health(machine):
            del facts[PassedChecks]
        values = host.get_fact(Several, facts=facts)
        return {fact: _Answer(frozenset(facts[fact]), value) for fact, value in values.items()}

    def _needs_health(self, machine: Machine) -> bool:
        """A plan tests no health, and a machine that gets other code changes before its first check."""
        return self._deployment.is_executing and machine.installation.release.current == machine.wanted_release
