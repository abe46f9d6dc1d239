"""Orders what happens because of a command: its requests, and the changes of objects that follow from them.

    request: POST deployments web ──► Deployment ─owns─► ReplicaSet ─owns─► Pods ──► steps of scheduler and kubelet

An object belongs to the trace if the command has written it, or if its owner belongs to the trace. The duration of a step
is the time since its cause: the previous step of the same object, or of its owner.

A watch can report a change before the command has received the response to its request. Changes of unknown objects
therefore wait until a request names them or their owner.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.core.telemetry.tracing.object_steps import (
    ObjectStep,
    describe,
    find_creator,
    find_steps,
    is_finished,
)
from k8sfromscratch.core.telemetry.tracing.server_timing import ServerStep

WAITING_MAX = 10_000
"""The number of changes that can wait. A busy cluster changes other objects too."""


class Step(NamedTuple):
    """One line of the trace. Times are in seconds since the start of the command."""

    component: str
    text: str
    start_s: float
    """The end of the step that has caused this one."""
    end_s: float
    is_problem: bool = False
    details: Sequence[ServerStep] = ()
    """For a request: the steps in the apiserver."""

    @property
    def duration_s(self) -> float:
        return self.end_s - self.start_s


class _Change(NamedTuple):
    old: Object | None
    new: Object | None
    at_s: float


class Timeline:
    def __init__(self) -> None:
        self.steps: list[Step] = []
        self._objects: dict[str, Object] = {}
        """The objects by their uids, also deleted ones and those that do not belong to the trace."""
        self._deleted: set[str] = set()
        self._roots: set[str] = set()
        """The objects that the command has written."""
        self._ended_s: dict[str, float] = {}
        """uid -> the end of the object's last step."""
        self._waiting: list[_Change] = []

    def add_present(self, obj: Object) -> None:
        """Adds an object that existed before the command."""
        self._objects[obj["metadata"]["uid"]] = obj

    def add_request(self, step: Step, uid: str = "") -> list[Step]:
        """Adds a request of the command. `uid` is that of the object that it has written.

        Returns the request, and the steps of changes that were waiting for it.
        """
        self.steps.append(step)
        if not uid:
            return [step]
        self._roots.add(uid)
        self._ended_s[uid] = step.end_s
        return [step, *self._release()]

    def observe(self, old: Object | None, new: Object | None, at_s: float) -> list[Step]:
        """Adds a change of an object. Returns its steps if it belongs to the trace."""
        obj = new if new is not None else old
        assert obj is not None, "a change has an old or a new object"
        uid = _find_subject(obj)
        if obj["kind"] != "Event":
            self._objects[uid] = obj
            if new is None:
                self._deleted.add(uid)
        if not self._is_traced(uid):
            self._waiting = [*self._waiting[-WAITING_MAX + 1 :], _Change(old, new, at_s)]
            return []
        return self._add(_Change(old, new, at_s))

    def find_unfinished(self) -> list[str]:
        """Returns the objects of the trace of which a step is still expected."""
        traced = [obj for uid, obj in self._objects.items() if uid not in self._deleted and self._is_traced(uid)]
        owners = {owner["uid"] for obj in traced for owner in obj["metadata"].get("ownerReferences") or ()}
        return [
            describe(obj)
            for obj in traced
            if not is_finished(obj)
            or (_has_endpoints(obj) and obj["metadata"]["uid"] not in owners)
            or self._has_lost_owners(obj)
        ]

    def _is_traced(self, uid: str) -> bool:
        if uid in self._roots:
            return True
        obj = self._objects.get(uid)
        owners = () if obj is None else obj["metadata"].get("ownerReferences") or ()
        return any(owner["uid"] != uid and self._is_traced(owner["uid"]) for owner in owners)

    def _has_lost_owners(self, obj: Object) -> bool:
        """Returns whether the garbage collector will delete the object, because its owners are deleted."""
        owners = obj["metadata"].get("ownerReferences") or ()
        return bool(owners) and all(owner["uid"] in self._deleted for owner in owners)

    def _release(self) -> list[Step]:
        """Returns the steps of waiting changes that now belong to the trace."""
        waiting, self._waiting = self._waiting, []
        steps = []
        for change in waiting:
            obj = change.new if change.new is not None else change.old
            if obj is not None and self._is_traced(_find_subject(obj)):
                steps += self._add(change)
            else:
                self._waiting.append(change)
        return steps

    def _add(self, change: _Change) -> list[Step]:
        obj = change.new if change.new is not None else change.old
        assert obj is not None, "a change has an old or a new object"
        uid, start_s = _find_subject(obj), self._find_cause_s(obj, change.at_s)
        steps = []
        for found in _describe_change(change, is_root=uid in self._roots):
            step = Step(found.component, found.text, start_s, change.at_s, found.is_problem)
            steps.append(step)
            start_s = change.at_s
        if steps:
            self._ended_s[uid] = change.at_s
        self.steps += steps
        return steps

    def _find_cause_s(self, obj: Object, at_s: float) -> float:
        """Returns the end of the step that has caused a change.

        The status of a workload follows from its pods, whose last steps are the latest ones of the trace.
        """
        own = self._ended_s.get(_find_subject(obj))
        if obj["kind"] not in ("Pod", "Event") and own is not None:
            return max((step.end_s for step in self.steps if step.end_s <= at_s), default=at_s)
        if own is not None:
            return min(own, at_s)
        ends = [
            self._ended_s[owner["uid"]]
            for owner in obj["metadata"].get("ownerReferences") or ()
            if owner["uid"] in self._ended_s
        ]
        return min(max(ends), at_s) if ends else at_s


def _describe_change(change: _Change, *, is_root: bool) -> Iterator[ObjectStep]:
    old, new = change.old, change.new
    if new is not None and new["kind"] == "Event":
        if old is None or old.get("count") != new.get("count"):
            yield from _describe_event(new)
        return
    if old is None and new is not None and not is_root:
        yield ObjectStep(find_creator(new), f"creates {describe(new)}")
    yield from find_steps(old, new)


def _describe_event(event: Object) -> Iterator[ObjectStep]:
    """Yields problems, and how long an image was pulled. The other events repeat what the objects show."""
    subject, source = event["involvedObject"], event.get("source") or {}
    component = " ".join(
        part for part in (source.get("component") or event.get("reportingComponent"), source.get("host")) if part
    )
    message = " ".join(str(event.get("message") or "").split())
    if event.get("type") == "Warning":
        yield ObjectStep(component, f"{subject['kind']} {subject['name']}: {event.get('reason')}: {message}", True)
    elif event.get("reason") == "Pulled" and " in " in message:
        yield ObjectStep(component, message)


def _find_subject(obj: Object) -> str:
    """Returns the uid of an object, or that of the object to which an Event belongs."""
    if obj["kind"] == "Event":
        return str((obj.get("involvedObject") or {}).get("uid", ""))
    return str(obj["metadata"]["uid"])


def _has_endpoints(obj: Object) -> bool:
    """Returns whether a controller creates an EndpointSlice for the object."""
    return obj["kind"] == "Service" and bool(spec_of(obj).get("selector"))
