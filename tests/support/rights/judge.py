"""Finds the faults in the outcomes of requests. Each fault is one line, which contains the request."""

import hashlib
from collections.abc import Iterator, Sequence
from pathlib import Path
from urllib.parse import unquote

import orjson

from k8sfromscratch.api.objects import Object
from tests.support.rights.player import Outcome
from tests.support.rights.requests import Attempt
from tests.support.rights.world import USERS, Place

SAMPLE = 2000
RECORDED = Path(__file__).with_name("upstream_rights.json")
"""The statuses with which upstream's apiserver has answered the first SAMPLE requests, and the digest of these."""


def digest(attempts: Sequence[Attempt]) -> str:
    return hashlib.sha256("\n".join(map(str, attempts)).encode()).hexdigest()


def find_leaks(outcomes: Sequence[Outcome]) -> Iterator[str]:
    for outcome in outcomes:
        user = USERS[outcome.attempt.user]
        if foreign := sorted(place for place in outcome.seen if not user.may_read(place)):
            yield f"foreign mark: {foreign[0]} in {outcome.attempt}"
        if foreign := sorted(place for place in outcome.changed if not user.may_change(place)):
            yield f"foreign change: {foreign[0]} by {outcome.attempt}"


def find_faults(outcomes: Sequence[Outcome], upstream: Sequence[int], logs: Path) -> Iterator[str]:
    """Judges our apiserver. `upstream` contains the expected status for each request. The server must have ended."""
    yield from find_leaks(outcomes)
    references = _read_references(logs)
    for outcome, expected in zip(outcomes, upstream, strict=True):
        attempt, status = outcome.attempt, outcome.status
        if difference := compare_statuses(outcome, expected):
            yield f"{difference}: {expected} instead of {status} for {attempt}"
        if "an error on the server" in outcome.error or "for which it was not authorized" in outcome.error:
            yield f"mistake of a verb: {status} for {attempt}"
        if outcome.changed and (status >= 300 or attempt.method == "GET"):
            yield f"unexpected change: {status} for {attempt}"
        reference = references.get(str(attempt.number))
        for place in sorted(outcome.seen | outcome.changed):
            if not (_is_exempt(attempt, place) if reference is None else _is_named(place, reference)):
                yield f"wrong audit event: {reference} for {place} in {attempt}"
                break


def compare_statuses(ours: Outcome, upstream: int) -> str:
    """Returns the kind of a difference that concerns rights, or ""."""
    if ours.status < 300 and 400 <= upstream < 500:
        return "upstream refuses"
    return "upstream allows" if ours.status in (401, 403) and upstream < 300 else ""


def _read_references(logs: Path) -> dict[str, Object]:
    references: dict[str, Object] = {}
    for file in sorted(logs.glob("audit*.log")):
        with file.open("rb") as lines:
            references |= {event["auditID"]: event.get("objectRef", {}) for event in map(orjson.loads, lines)}
    return references


def _is_exempt(attempt: Attempt, place: Place) -> bool:
    """Returns whether the installed audit policy may omit the request."""
    is_routine = attempt.user == "node" and (attempt.method == "GET" or "/status" in unquote(attempt.path))
    return is_routine or place.resource in ("leases", "events")


def _is_named(place: Place, reference: Object) -> bool:
    namespace = place.name if place.resource == "namespaces" else place.namespace
    return (
        place.resource == ("pods" if reference.get("resource") == "bindings" else reference.get("resource"))
        and reference.get("namespace", namespace) == namespace
        and reference.get("name", place.name) == place.name
    )
