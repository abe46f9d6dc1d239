"""Defines the cases of the hostile tenant, and compares their costs for two sizes."""

from collections.abc import Hashable, Iterable, Mapping
from typing import NamedTuple, Protocol, TypeVar

GROWTH_MAX = 6
"""How much more a request may cost if it is four times as large."""
NAME = "large"
"""The name of the object that a case creates."""

JSON, YAML, PROTOBUF = "application/json", "application/yaml", "application/vnd.kubernetes.protobuf"
MERGE, JSON_PATCH = "application/merge-patch+json", "application/json-patch+json"
ENCODINGS = (JSON, YAML, PROTOBUF)
FORMATS = (JSON, YAML, PROTOBUF, f"{JSON};as=Table;v=v1;g=meta.k8s.io")
CHANGES = (JSON, MERGE, JSON_PATCH, "application/strategic-merge-patch+json", "application/apply-patch+yaml")
"""The content types of an update and of the patches. The three lengths have no common divisor."""


class Answer(NamedTuple):
    """The response to a request, and the cost that the caller has measured."""

    status: int
    body: bytes
    cost: float = 0.0


class Send(Protocol):
    def __call__(
        self, method: str, target: str, headers: Mapping[str, str], body: bytes = b"", *, is_admin: bool = False
    ) -> Answer:
        """Sends a request as the tenant and measures it, or as the administrator. `target` is a path with a query."""


class Case(Protocol):
    """`str` returns the name of a case."""

    @property
    def subject(self) -> Hashable:
        """What the case makes large. Several kinds can have the same field."""

    def play(self, size_bytes: int, send: Send) -> dict[str, Answer]:
        """Sends requests of about this size. Returns the answer to each request of the tenant, by its step."""


C = TypeVar("C", bound=Case)


def select_once(cases: Iterable[C]) -> list[C]:
    """Returns one case for each subject. The kinds that have the same fields take turns."""
    by_subject: dict[Hashable, list[C]] = {}
    for case in cases:
        by_subject.setdefault(case.subject, []).append(case)
    # The numbers of kinds and of shapes can have a common divisor. The offset lets each kind get all shapes.
    return [group[(number + number // 8) % len(group)] for number, group in enumerate(by_subject.values())]


def find_faults(small: Mapping[str, Answer], large: Mapping[str, Answer], cost_min: float = 0.0) -> dict[str, str]:
    """Compares the answers for two sizes, n and 4n. Returns the faults by their steps.

    Costs below `cost_min` are too small to compare. So are those of requests that only one size lets succeed.
    """
    faults = {step: f"status {one.status}" for step, one in (*small.items(), *large.items()) if one.status >= 500}
    for (step, before), after in zip(small.items(), large.values(), strict=False):
        if before.status != after.status:
            break
        if after.cost > max(cost_min, GROWTH_MAX * before.cost):
            faults[step] = f"the cost grows from {before.cost:.4g} to {after.cost:.4g} (status {after.status})"
    return faults
