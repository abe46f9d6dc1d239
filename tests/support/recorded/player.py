"""Plays a scenario against an apiserver, upstream's or ours, and returns the facts of each step.

The facts of a writing step include the watch events that it has caused:

    "changes": [["MODIFIED", "Pod", "a", "metadata.deletionGracePeriodSeconds=0 metadata.deletionTimestamp"], ["DELETED", …]]

The last word lists the fields that differ from the object's previous event. The player notes the store's revision after
each step. At the end, it watches all written collections, and assigns each event to its step.
"""

import asyncio
import bisect
import re
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Any

import orjson

from k8sfromscratch.api.objects import Object
from tests.support.recorded.corpus import HttpRequest, Scenario, Step
from tests.support.recorded.facts import Facts, facts, saved

Send = Callable[[HttpRequest], Awaitable[tuple[int, str, bytes]]]
"""Returns the status, the media type and the body of the response."""

_READS = ("GET", "HEAD", "OPTIONS")
_COLLECTION = re.compile(r"/(api/v1|apis/[^/]+/[^/]+)/(namespaces/[^/?]+/(?!status|finalize))?[a-z]+")
_DEFINITIONS = "/customresourcedefinitions"
_SELF_CHANGING = (_DEFINITIONS, "/apiservices", "/flowschemas", "/ipaddresses")
"""The apiserver's own controllers write these resources at any time."""
_CUSTOM_GROUP = "/example.com/"
_ESTABLISH_S = 3.0
_VOLATILE = ("metadata.resourceVersion", "metadata.managedFields", "metadata.deletionTimestamp")
"""Whether the values of these fields change depends on the time of the request."""
_SHOWN = ("metadata.deletionGracePeriodSeconds", "metadata.generation")


async def play(scenario: Scenario, send: Send) -> dict[str, Facts]:
    variables = {"ns": scenario.name}
    for step in scenario.preparation():
        status, _, body = await send(step.request(variables))
        assert status == 201, (scenario.id, step.name, body)
    answers: dict[str, Facts] = {}
    revisions, writes, collections = [await _read_revision(send)], [], dict[str, int]()
    for step in scenario.steps:
        request = step.request(variables)
        status, media_type, body = await send(request)
        answers[step.name] = facts(step, request, variables, status, media_type, body)
        variables |= saved(step, body)
        if step.method in _READS:
            continue
        if _DEFINITIONS in request.target:
            await asyncio.sleep(_ESTABLISH_S)
        if status < 300 and (found := _COLLECTION.match(request.target)) and not found[0].endswith(_SELF_CHANGING):
            # Upstream has no events of a custom resource from before its first request.
            collections.setdefault(found[0], revisions[-1 if _CUSTOM_GROUP in found[0] else 0])
        revisions.append(await _read_revision(send))
        writes.append(answers[step.name])
    watched = await asyncio.gather(*(_watch(send, path, start) for path, start in collections.items()))
    for revision, change in _describe_events([event for events in watched for event in events]):
        writes[bisect.bisect_left(revisions, revision) - 1].setdefault("changes", []).append(change)
    return answers


async def _read_revision(send: Send) -> int:
    _, _, body = await send(Step("", "GET", "/api/v1/namespaces/kube-public/podtemplates").request({}))
    return int(orjson.loads(body)["metadata"]["resourceVersion"])


async def _watch(send: Send, path: str, revision: int) -> list[Object]:
    """Returns the events after `revision`. Kinds that are not stored, such as reviews, have no events."""
    status, _, body = await send(
        Step("", "GET", f"{path}?watch=1&timeoutSeconds=1&resourceVersion={revision}").request({})
    )
    return [orjson.loads(line) for line in body.splitlines()] if status == 200 else []


def _describe_events(events: list[Object]) -> Iterator[tuple[int, list[str]]]:
    """Yields the revision and the description of each event, in the order of the revisions."""
    assert all(event["type"] != "ERROR" for event in events), events
    previous: dict[tuple[str, str], Mapping[str, Any]] = {}
    for event in sorted(events, key=lambda event: int(event["object"]["metadata"]["resourceVersion"])):
        obj, metadata = event["object"], event["object"]["metadata"]
        key, fields = (obj["apiVersion"], metadata["uid"]), _flatten(obj)
        before, previous[key] = previous.get(key, fields), fields
        changed = [
            f"{name}={fields.get(name)}" if name in _SHOWN else name
            for name in sorted({*before, *fields})
            if before.get(name) != fields.get(name)
        ]
        name = "<generated>" if "generateName" in metadata else metadata["name"]
        yield int(metadata["resourceVersion"]), [event["type"], obj["kind"], name, " ".join(changed)]


def _flatten(obj: Object) -> dict[str, Any]:
    """Returns the fields of the first two levels by their paths. Omits empty ones."""
    fields: dict[str, Any] = {}
    for part, value in obj.items():
        fields |= {f"{part}.{key}": child for key, child in value.items()} if isinstance(value, dict) else {part: value}
    fields |= {name: "deletionTimestamp" in name for name in _VOLATILE if name in fields}
    return {name: value for name, value in fields.items() if value not in (None, {}, [])}
