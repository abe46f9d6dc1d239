"""Lists the allowed differences between our responses and the recorded ones, with a reason for each.

    wordings:                                                  messages that a later release has changed
      - {was: "a DNS-1123 label", is: "a lowercase RFC 1123 label", why: "…"}
    deviations:
      - why: "1.21 gave Services internalTrafficPolicy"
        differs: ["+object.spec.internalTrafficPolicy"]        format of `differences`; `*` matches anything
        in: ["services/*"]                                     theme/scenario/step

Every pattern must match a difference. Otherwise the row is out of date.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

import yaml

from tests.support.recorded.facts import Facts


@dataclass(slots=True)
class Row:
    why: str
    differs: Sequence[str]
    where: Sequence[str]
    used: set[str] = field(default_factory=set)

    def explains(self, step: str, difference: str) -> bool:
        where = [pattern for pattern in self.where if _compile_glob(pattern).fullmatch(step)]
        what = [pattern for pattern in self.differs if _compile_glob(pattern).fullmatch(difference)]
        if not where or not what:
            return False
        self.used |= {*where, *what}
        return True

    @property
    def stale(self) -> list[str]:
        return [pattern for pattern in (*self.where, *self.differs) if pattern not in self.used]


@dataclass(slots=True)
class Wording:
    was: re.Pattern[str]
    now: str
    why: str
    used: bool = False


class Deviations:
    def __init__(self, rows: Iterable[Row], wordings: Iterable[Wording]) -> None:
        self.rows = list(rows)
        self.wordings = list(wordings)

    @classmethod
    def load(cls, path: Path) -> "Deviations":
        document = yaml.load(path.read_text(), Loader=yaml.CSafeLoader)
        return cls(
            [Row(one["why"], one["differs"], one["in"]) for one in document["deviations"]],
            [Wording(re.compile(one["was"]), one["is"], one["why"]) for one in document["wordings"]],
        )

    def unexplained(self, step: str, recorded: Facts, ours: Facts) -> list[str]:
        return [each for each in differences(recorded, ours, self._reworded) if not self.explains(step, each)]

    def explains(self, step: str, difference: str) -> bool:
        explaining = [row for row in self.rows if row.explains(step, difference)]  # each of them notes its use
        return bool(explaining)

    def stale(self) -> list[str]:
        """Returns the patterns and wordings that match no difference. Call it after all steps have been compared."""
        rows = [f"{row.why}: {pattern}" for row in self.rows for pattern in row.stale]
        return rows + [f"{one.why}: {one.was.pattern}" for one in self.wordings if not one.used]

    def _reworded(self, message: str) -> str:
        for wording in self.wordings:
            reworded = wording.was.sub(wording.now, message)
            wording.used |= reworded != message
            message = reworded
        return message


def differences(recorded: Facts, ours: Facts, reworded: Any = lambda message: message) -> Iterator[str]:
    """Yields the differences: `code 500 → 422`, `-cause FieldValueRequired spec.x`, `+object.spec.x` (only in ours),
    `-…` (only in upstream's), `~…` (different values).
    """
    if recorded["code"] != ours["code"]:
        yield f"code {recorded['code']} → {ours['code']}"
        return
    if "reason" in recorded and "reason" in ours:
        yield from _errors(recorded, ours, reworded)
        yield from _values("changes", recorded.get("changes", []), ours.get("changes", []))
        return
    for key in sorted({*recorded, *ours} - {"code"}):
        yield from _values(key, recorded.get(key, _ABSENT), ours.get(key, _ABSENT))


def _errors(recorded: Facts, ours: Facts, reworded: Any) -> Iterator[str]:
    if recorded["reason"] != ours["reason"]:
        yield f"reason {recorded['reason']} → {ours['reason']}"
    then, now = recorded.get("details") or {}, ours.get("details") or {}
    for key in ("kind", "name", "group"):
        if then.get(key) != now.get(key):
            yield f"details.{key} {then.get(key)} → {now.get(key)}"
    were, are = _causes(then.get("causes") or ()), _causes(now.get("causes") or ())
    for one in were:
        if one not in are:
            yield f"-cause {one}"
    for one in are:
        if one not in were:
            yield f"+cause {one}"
    for one in were:
        # Upstream runs some checks twice, so repeated messages are ignored.
        told, tell = sorted(set(map(reworded, were[one]))), sorted(set(are.get(one, ())))
        if one in are and (len(told) != len(tell) or not all(map(_same_message, told, tell))):
            yield f"message of {one}: {told} → {tell}"
    # The message contains the causes, so it is only compared without causes.
    if not were and not are and reworded(recorded["message"]) != ours["message"]:
        yield f"message {reworded(recorded['message'])} → {ours['message']}"


def _causes(causes: Iterable[Sequence[str]]) -> dict[str, list[str]]:
    """Returns the messages by reason and field."""
    found: dict[str, list[str]] = {}
    for reason, where, message in causes:
        found.setdefault(f"{reason} {where}", []).append(message)
    return found


_OBJECT_VALUE = re.compile(r"(?P<what>\w+ value: )(\{.*\}|\[.*\])(?P<detail>: [^]}]*)?", re.DOTALL)


def _same_message(recorded: str, ours: str) -> bool:
    """Ignores values that are objects: upstream prints them with the names of its internal types."""
    theirs, own = _OBJECT_VALUE.fullmatch(recorded), _OBJECT_VALUE.fullmatch(ours)
    if theirs is None or own is None:
        return recorded == ours
    return (theirs["what"], theirs["detail"]) == (own["what"], own["detail"])


_ABSENT = object()


def _values(path: str, recorded: Any, ours: Any) -> Iterator[str]:
    if recorded is _ABSENT:
        yield f"+{path}"
    elif ours is _ABSENT:
        yield f"-{path}"
    elif isinstance(recorded, Mapping) and isinstance(ours, Mapping):
        for key in sorted({*recorded, *ours}):
            yield from _values(f"{path}.{key}", recorded.get(key, _ABSENT), ours.get(key, _ABSENT))
    elif isinstance(recorded, list) and isinstance(ours, list) and len(recorded) == len(ours):
        for index, (then, now) in enumerate(zip(recorded, ours, strict=True)):
            yield from _values(f"{path}.{index}", then, now)
    elif recorded != ours:
        yield f"~{path}: {recorded!r} → {ours!r}"


@cache
def _compile_glob(pattern: str) -> re.Pattern[str]:
    return re.compile(".*".join(map(re.escape, pattern.split("*"))), re.DOTALL)
