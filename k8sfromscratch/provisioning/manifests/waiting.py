"""Waits until the workloads and claims of `manifests` are ready, and reports the cause if they are not.

`decisions.readiness` judges each object. `steps` chooses the objects, and remembers those that were ready.
"""

import hashlib
import json
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from functools import cache

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import is_deleting, spec_of, status_of
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.waiting import FOREVER, repeat
from k8sfromscratch.machine_tool.workloads import PROVING_S, list_unproven
from k8sfromscratch.provisioning import decrypted
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.manifests import bulk
from k8sfromscratch.provisioning.manifests.decisions import readiness
from k8sfromscratch.provisioning.manifests.objects import Reference
from k8sfromscratch.provisioning.notices import report_activity

POLL_S = 0.5
REPORT_S = 15
"""Interval at which a wait shows its cause."""
EXPLAINED_MAX = 10
"""The message has the causes of this many objects, and only names the others."""
UNPROVEN = "a container without a readiness probe has just started, and may end again"

Index = Callable[[str], Mapping[str, list[Object]]]
"""Returns the objects at a path by the UIDs of their owners."""


def is_awaited(reference: Reference) -> bool:
    return (reference.group, reference.kind) in readiness.CHECKS


def wait_until_ready(api: Api, limits_s: Mapping[Reference, int], proven: Collection[str] = ()) -> set[str]:
    """Waits for each object up to its time limit, unless `proven` has its fingerprint.

    Returns the fingerprints of the workloads. Raises ProvisioningError with the causes.
    """
    fingerprints: set[str] = set()
    pending = list(limits_s)
    next_report_s: float = REPORT_S
    for attempt in repeat(FOREVER, POLL_S):
        problems: dict[Reference, str] = {}
        has_failed = False
        index = _build_index(api)
        read = bulk.read_ahead(api, (reference.build_stub() for reference in pending))
        for reference in pending:
            try:
                live = read(reference.build_stub())
                if live is None:
                    continue  # a Job can delete itself at its end
                fingerprint = _build_fingerprint(live)
                if fingerprint not in proven and (problem := _find_problem(api, live, index)):
                    problems[reference] = problem
                    has_failed |= readiness.has_failed(live)
                elif reference.kind != readiness.CLAIM:  # its first consumer can come at any time
                    fingerprints.add(fingerprint)
            except (ApiFailure, OSError) as error:
                problems[reference] = f"it cannot be read: {error}"
        waited_s = attempt.waited_s
        left_s = (
            limits_s[reference] + (PROVING_S if problem == UNPROVEN else 0) - waited_s
            for reference, problem in problems.items()
        )
        if has_failed or min(left_s, default=1) <= 0:
            raise CommandFailed(_build_message(api, problems, waited_s), code=Code.MANIFEST_TIMEOUT)
        if not (pending := list(problems)):
            break
        if waited_s >= next_report_s:
            next_report_s = waited_s + REPORT_S
            report_activity(decrypted.hide(_describe_wait(api, problems)))
    return fingerprints


def _describe_wait(api: Api, problems: Mapping[Reference, str]) -> str:
    """Names the first object, with the last of its causes, which is the most specific one."""
    reference, cause = next(iter(problems.items()))
    with suppress(ApiFailure, OSError):
        cause = [cause, *_read_causes(api, reference)][-1]
    others = f" and {len(problems) - 1} more" if len(problems) > 1 else ""
    return f"Waiting for {reference}{others}: {cause}"


def _build_fingerprint(live: Object) -> str:
    """It changes with the object's `spec`, and if the object is created again."""
    content = json.dumps([live["metadata"]["uid"], live["metadata"].get("generation"), spec_of(live)], sort_keys=True)
    return hashlib.sha256(content.encode()).hexdigest()[:16]


def _find_problem(api: Api, live: Object, index: Index) -> str:
    name = spec_of(live).get("storageClassName")
    storage_class = api.get(Reference("storage.k8s.io", "StorageClass", "", name).build_stub()) if name else None
    if (problem := readiness.find_problem(live, storage_class)) or live["kind"] in ("Job", readiness.CLAIM):
        return problem
    pods = [live] if live["kind"] == "Pod" else _list_pods(live, index)
    return UNPROVEN if any(list_unproven(pod, time.time()) for pod in pods) else ""


def _build_index(api: Api) -> Index:
    @cache
    def index(path: str) -> Mapping[str, list[Object]]:
        owned = defaultdict(list)
        for found in api.list_items(path):
            for owner in found["metadata"].get("ownerReferences") or ():
                owned[owner["uid"]].append(found)
        return owned

    return index


def _list_pods(live: Object, index: Index) -> list[Object]:
    namespace = live["metadata"]["namespace"]
    owners = [live]
    if live["kind"] == "Deployment":
        owners = index(f"/apis/apps/v1/namespaces/{namespace}/replicasets").get(live["metadata"]["uid"], [])
    pods = index(f"/api/v1/namespaces/{namespace}/pods")
    return [pod for owner in owners for pod in pods.get(owner["metadata"]["uid"], ())]


def _build_message(api: Api, problems: Mapping[Reference, str], waited_s: float) -> str:
    lines = []
    for position, (reference, problem) in enumerate(problems.items()):
        lines.append(f"{reference} is not ready after {waited_s:.0f} s: {problem}")
        if position < EXPLAINED_MAX:
            try:
                lines += [f"  {cause}" for cause in _read_causes(api, reference)]
            except (ApiFailure, OSError) as error:
                lines.append(f"  the cause cannot be read: {error}")
    advice = (
        "Remove the cause and apply again. If the entry needs more time, raise its `timeout_s`, or set `wait: false`"
    )
    return "\n".join([*lines, advice])


def _read_causes(api: Api, reference: Reference) -> Iterator[str]:
    """Yields the causes of the object, of its newest pod that is not ready, and of that pod's unbound claims."""
    live = api.get(reference.build_stub())
    if live is None:
        return
    events = api.list_items(f"/api/v1/namespaces/{reference.namespace}/events")
    yield from readiness.list_causes(live, events)
    pods = [pod for pod in _list_pods(live, _build_index(api)) if _is_unready(pod)]
    pod = max(pods, key=lambda pod: pod["metadata"]["creationTimestamp"], default=None)
    if pod:
        yield from (f"Pod/{pod['metadata']['name']}: {cause}" for cause in readiness.list_causes(pod, events))
    for volume in spec_of(pod or live).get("volumes") or ():
        if name := volume.get("persistentVolumeClaim", {}).get("claimName"):
            claim = api.get(Reference("", readiness.CLAIM, reference.namespace, name).build_stub())
            if claim and (problem := readiness.find_problem(claim)):
                causes = (problem, *readiness.list_causes(claim, events))
                yield f"{readiness.CLAIM}/{name}: {'; '.join(causes)}"


def _is_unready(pod: Object) -> bool:
    is_ready = is_condition_true(pod, "Ready") and not list_unproven(pod, time.time())
    return not (is_deleting(pod) or is_ready or status_of(pod).get("phase") == "Succeeded")
