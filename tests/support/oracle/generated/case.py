"""A scenario as data: a list of actions. The trial records the objects and the pods after each action.

An action is a list with a verb and its arguments. If it ends with a map, that map contains the keyword arguments:

    [job, j, {backoffLimit: 0}]     trial.job("j", backoffLimit=0)
    [end_pod, 0, 1]                 end_pod(trial, 0, 1)

The verbs are the functions of `verbs` and the methods of `Trial`. Any action can be left out. An action without an
object then does nothing, or the apiserver rejects it.
"""

import hashlib
import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from k8sfromscratch.api.errors import ApiError
from tests.support.oracle.generated import verbs
from tests.support.oracle.results import Step
from tests.support.oracle.trial import Scenario, Trial

Action = list[Any]

QUIET_S = 2.5
"""Upstream's controllers for Jobs and EndpointSlices collect changes for a second."""
PERIODIC_QUIET_S = 6.37
"""For upstream's autoscaler and volume binder, which work periodically.

It is no multiple of the period. Otherwise, on virtual time, each action would race with a pass of the autoscaler.
"""


@dataclass(frozen=True)
class Case:
    kinds: str
    """The kinds to record. The first one is also the prefix of the scenario's name."""
    actions: Sequence[Action]

    @property
    def name(self) -> str:
        return f"{self.kinds.split()[0]}-{hashlib.sha256(json.dumps(self.actions).encode()).hexdigest()[:10]}"

    def to_scenario(self, name: str = "") -> Scenario:
        quiet_s = PERIODIC_QUIET_S if self.kinds.split()[0] in ("hpa", "pv") else QUIET_S
        return Scenario(name or self.name, self._play, quiet_s, has_events=False)

    async def _play(self, trial: Trial) -> None:
        for number, (verb, *arguments) in enumerate(self.actions):
            keywords = arguments.pop() if arguments and isinstance(arguments[-1], dict) else {}
            code = None
            try:
                await (getattr(verbs, verb, None) or getattr(Trial, verb))(trial, *arguments, **keywords)
            except ApiError as error:
                code = error.http_code
            await trial.record(f"{number} {verb}", self.kinds)
            step = trial.steps.pop()
            trial.steps.append(Step(step.label, step.objects, {"rejected": code, "nodes": verbs.describe(trial)}))

    def list_smaller(self) -> Iterator["Case"]:
        """Yields the case without each action, and without each keyword argument."""
        for i, action in enumerate(self.actions):
            before, after = self.actions[:i], self.actions[i + 1 :]
            yield replace(self, actions=[*before, *after])
            keywords = action[-1] if isinstance(action[-1], dict) else {}
            for key in keywords if len(keywords) > 1 else ():
                fewer = {other: value for other, value in keywords.items() if other != key}
                yield replace(self, actions=[*before, [*action[:-1], fewer], *after])
