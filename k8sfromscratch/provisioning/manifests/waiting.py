"""Waits until the workloads and claims of `manifests` are ready, and reports the cause if they are not.

`decisions.readiness` judges each object. `steps` chooses the objects, and remembers those that were ready.
"""

import hashlib
import json
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import cache

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import is_deleting, spec_of, status_of
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.waiting import FOREVER, repeat
from k8sfromscratch.machine_tool.workloads import PROVING_S, list_unproven
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.manifests.decisions import readiness
from k8sfromscratch.provisioning.manifests.objects import Reference

POLL_S = 0.5
EXPLAINED_MAX = 10
"""The message has the causes of this many objects, and only names the others."""
UNPROVEN = "a container without a readiness probe has just started, and may end again"


def is_awaited(reference: Reference) -> bool:
    return (reference.group, reference.kind) in readiness.CHECKS


def wait_until_ready(api: Api, limits_s: Mapping[Reference, int], proven: Collection[str] = ()) -> set[str]:
    """Waits for each object up to its time limit, unless `proven` has its fingerprint.

    Returns the fingerprints of the workloads. Raises ProvisioningError with the causes.
    """
    fingerprints: set[str] = set()
    pending = list(limits_s)
    for attempt in repeat(FOREVER, POLL_S):
        problems: dict[Reference, str] = {}
        has_failed = False
        list_items = cache(api.list_items)
        for reference in pending:
            try:
                live = api.get(reference.build_stub())
                if live is None:
                    continue  # a Job can delete itself at its end
                fingerprint = _build_fingerprint(live)
                if fingerprint not in proven and (problem := _find_problem(api, live, list_items)):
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
    return fingerprints


def _build_fingerprint(live: Object) -> str:
    """It changes with the object's `spec`, and if the object is created again."""
    content = json.dumps([live["metadata"]["uid"], live["metadata"].get("generation"), spec_of(live)], sort_keys=True)
    return hashlib.sha256(content.encode()).hexdigest()[:16]


def _find_problem(api: Api, live: Object, list_items: Callable[[str], list[Object]]) -> str:
    name = spec_of(live).get("storageClassName")
    storage_class = api.get(Reference("storage.k8s.io", "StorageClass", "", name).build_stub()) if name else None
    if (problem := readiness.find_problem(live, storage_class)) or live["kind"] in ("Job", readiness.CLAIM):
        return problem
    pods = [live] if live["kind"] == "Pod" else _list_pods(live, list_items)
    return UNPROVEN if any(list_unproven(pod, time.time()) for pod in pods) else ""


def _list_pods(live: Object, list_items: Callable[[str], list[Object]]) -> list[Object]:
    namespace = live["metadata"]["namespace"]
    owners = {live["metadata"]["uid"]}
    if live["kind"] == "Deployment":
        replica_sets = list_items(f"/apis/apps/v1/namespaces/{namespace}/replicasets")
        owners = {replica_set["metadata"]["uid"] for replica_set in replica_sets if _is_owned(replica_set, owners)}
    return [pod for pod in list_items(f"/api/v1/namespaces/{namespace}/pods") if _is_owned(pod, owners)]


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
    pods = [pod for pod in _list_pods(live, api.list_items) if _is_unready(pod)]
    pod = max(pods, key=lambda pod: pod["metadata"]["creationTimestamp"], default=None)
    if pod:
        yield from (f"Pod/{pod['metadata']['name']}: {cause}" for cause in readiness.list_causes(pod, events))
    for volume in spec_of(pod or live).get("volumes") or ():
        if name := volume.get("persistentVolumeClaim", {}).get("claimName"):
            claim = api.get(Reference("", readiness.CLAIM, reference.namespace, name).build_stub())
            if claim and (problem := readiness.find_problem(claim)):
                causes = (problem, *readiness.list_causes(claim, events))
                yield f"{readiness.CLAIM}/{name}: {'; '.join(causes)}"


def _is_owned(live: Object, owners: Collection[str]) -> bool:
    return any(owner["uid"] in owners for owner in live["metadata"].get("ownerReferences") or ())


def _is_unready(pod: Object) -> bool:
    is_ready = is_condition_true(pod, "Ready") and not list_unproven(pod, time.time())
    return not (is_deleting(pod) or is_ready or status_of(pod).get("phase") == "Succeeded")
