"""Reads the facts of all operations of a machine in one round trip, as long as the deployment changes nothing.

pyinfra has no cache for facts, since any command can change them. In a run without changes, each operation would need
its own round trips and start the same programs again. An operation therefore declares what it will read:

    prepare:  files(a), files(b), services(u)  ─►  declared: Files a, b, u; Units u
    execute:  files(a) reads a, b and u  ─►  files(b) and services(u) use that answer

After the first change on any machine, each operation reads for itself again.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import compress
from typing import Any, TypeVar, cast

from pyinfra.api import FactBase
from pyinfra.context import host

from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, run_on_all
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.errors import StepFailed

T = TypeVar("T")
Reads = Mapping[type[Any], Iterable[Hashable]]
"""The items, such as paths, of each fact. The class `Check` stands for health checks."""
_END = "@@@ end of a fact: "


class Several(FactBase[dict[type[Any], Any]]):
    """The answers of several facts, each of which has the one argument `items`. It leaves out those that fail."""

    default = dict

    def command(self, facts: Mapping[type[Any], Sequence[Any]]) -> str:
        self._facts = list(facts)
        return "\n".join(f'( {fact().command(items)} ); echo "{_END}$?"' for fact, items in facts.items())

    def process(self, output: list[str]) -> dict[type[Any], Any]:
        answers: dict[type[Any], Any] = {}
        lines = list[str]()
        facts = iter(self._facts)
        for line in output:
            if not line.startswith(_END):
                lines.append(line)
                continue
            fact = next(facts)
            answers |= {fact: fact().process(lines)} if line == f"{_END}0" else {}
            lines = []
        return answers


class HostFailed(Exception):
    """A fact could not be read. pyinfra has reported the cause and failed the host, but returns an empty fact."""


class ReadAhead:
    def __init__(self, deployment: Deployment) -> None:
        self._deployment = deployment
        self._declared: dict[Machine, dict[type[Any], dict[Hashable, None]]] = defaultdict(lambda: defaultdict(dict))

    def declare(self, machine: Machine, reads: Reads) -> None:
        if not self._deployment.is_executing:
            for fact, items in reads.items():
                self._declared[machine][fact].update(dict.fromkeys(items))

    def _covers(self, machine: Machine, fact: type[Any], items: Iterable[Hashable]) -> bool:
        deployment = self._deployment
        declared = self._declared[machine]
        return (
            deployment.is_executing
            and not deployment.has_changed
            and fact in declared
            and declared[fact].keys() >= {*items}
        )

    def read(self, machine: Machine, fact: type[FactBase[T]], items: Sequence[Hashable]) -> T:
        """Returns a fact of the current host. The answer may contain further items. Raises HostFailed."""
        if self._covers(machine, fact, items):
            facts = {fact: list(listed) for fact, listed in self._declared[machine].items() if fact is not Check}
            answers = self._deployment.remember((machine, Several), lambda: host.get_fact(Several, facts=facts))
            if fact in answers:
                return cast(T, answers[fact])
        if machine.remote.presence is not Presence.FAILED:
            answer = host.get_fact(fact, items=items)
        if machine.remote.presence is Presence.FAILED:
            raise HostFailed
        return answer

    def is_healthy(self, machine: Machine, checks: Sequence[Check]) -> bool:
        """Returns True if the checks have succeeded in the one test of all declared ones, on all machines at once."""
        if not self._covers(machine, Check, checks):
            return False
        passed = self._deployment.remember(Check, lambda: run_on_all(self._test, self._deployment.active))
        return passed[machine] >= {*checks}

    def _test(self, machine: Machine) -> set[Check]:
        """Returns the declared checks that succeed. The operations repeat the others, and report their failure."""
        declared = cast(list[Check], list(self._declared[machine].get(Check, ())))
        with suppress(StepFailed):
            return {*compress(declared, machine.remote.test_health(declared) if declared else ())}
        return set()
