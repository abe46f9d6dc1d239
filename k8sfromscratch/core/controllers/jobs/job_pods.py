"""Counts each finished pod of a Job exactly once, even if pods are deleted at any time.

The pods of a Job have the finalizer `batch.kubernetes.io/job-tracking`, so that a pod cannot disappear before it is
counted. Three plans add a pod to the Job's counters. Each can be repeated safely:

    1  the pod has finished                          add its uid to status.uncountedTerminatedPods
    2  its uid is in that list                       remove the pod's finalizer
    3  the pod without the finalizer was observed    remove its uid and increase the counter, in one write

Indexed Jobs store the completed indexes instead (`status.completedIndexes`, "0-2,5"). A set cannot count an index
twice.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from k8sfromscratch.api.objects import Object, controller_of, is_deleting, labels_of, spec_of, status_of
from k8sfromscratch.api.records import record
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.plan import Patch, Write
from k8sfromscratch.core.objects import annotated_number

FINALIZER = "batch.kubernetes.io/job-tracking"
COMPLETION_INDEX = "batch.kubernetes.io/job-completion-index"


@record
class Tally:
    succeeded: int
    failed: int
    uncounted: dict[str, list[str]]
    """Uids of pods that are not in the counters yet, under the keys `succeeded` and `failed`."""
    releases: tuple[Write, ...]
    """Patches that remove the finalizer from pods whose uids are recorded."""

    @property
    def all_succeeded(self) -> int:
        """The number of succeeded pods, including those that are not in the counter yet."""
        return self.succeeded + len(self.uncounted.get("succeeded", ()))

    @property
    def all_failed(self) -> int:
        return self.failed + len(self.uncounted.get("failed", ()))


def finished_as(pod: Object) -> str | None:
    """Returns `succeeded`, `failed`, or None if the pod has not finished.

    A deleted pod that never started has failed.
    """
    phase = status_of(pod).get("phase")
    if phase == "Succeeded":
        return "succeeded"
    if phase == "Failed" or (is_deleting(pod) and phase == "Pending"):
        return "failed"
    return None


def count_pods(job: Object, pods: Sequence[Object], ignored: Collection[str] = (), held: Collection[str] = ()) -> Tally:
    """Counts the finished pods. Pods whose uid is in `ignored` do not count. Those in `held` keep their finalizer."""
    status = status_of(job)
    recorded: dict[str, list[str]] = status.get("uncountedTerminatedPods") or {}
    tracked = {objects.uid(pod): pod for pod in pods if FINALIZER in objects.finalizers(pod)}
    counts = {"succeeded": status.get("succeeded", 0), "failed": status.get("failed", 0)}
    uncounted: dict[str, list[str]] = {"succeeded": [], "failed": []}
    releases: list[Write] = []
    known: set[str] = set()
    for kind, uids in recorded.items():
        for uid in uids:
            known.add(uid)
            if uid in tracked:
                uncounted[kind].append(uid)
                releases += [remove_finalizer(tracked[uid])] if uid not in held else []
            else:
                counts[kind] += 1
    for uid, pod in tracked.items():
        ended = finished_as(pod)
        if ended is None or uid in known:
            continue
        if uid not in ignored:
            uncounted[ended].append(uid)
        elif uid not in held:
            releases.append(remove_finalizer(pod))
    return Tally(
        counts["succeeded"], counts["failed"], {kind: uids for kind, uids in uncounted.items() if uids}, tuple(releases)
    )


def remove_finalizer(pod: Object) -> Patch:
    kept = [finalizer for finalizer in objects.finalizers(pod) if finalizer != FINALIZER]
    patch = {
        "metadata": {"uid": objects.uid(pod), "resourceVersion": pod["metadata"]["resourceVersion"], "finalizers": kept}
    }
    return Patch(PODS, objects.namespace(pod), objects.name(pod), patch, ignore=frozenset({"NotFound"}))


# Indexes.


def completion_index(pod: Object) -> int | None:
    return annotated_number(pod, COMPLETION_INDEX)


def parse_ranges(text: str) -> list[range]:
    """Parses a list of indexes: `0-2,5` -> [range(0, 3), range(5, 6)]."""
    parts = (part.partition("-") for part in text.split(",") if part)
    return [range(int(first), int(last or first) + 1) for first, _, last in parts]


def parse_indexes(text: str) -> set[int]:
    """Parses the indexes of ended pods: `0-2,5` -> {0, 1, 2, 5}. A range in a spec can be too large for a set."""
    return {index for indexes in parse_ranges(text) for index in indexes}


def format_indexes(indexes: Iterable[int]) -> str:
    runs: list[list[int]] = []
    for index in sorted(indexes):
        if runs and index == runs[-1][-1] + 1:
            runs[-1] = [runs[-1][0], index]
        else:
            runs.append([index])
    return ",".join(f"{run[0]}-{run[-1]}" if len(run) > 1 else str(run[0]) for run in runs)


def succeeded_indexes(job: Object, pods: Sequence[Object], completions: int) -> set[int]:
    done = parse_indexes(status_of(job).get("completedIndexes", ""))
    done |= {index for pod in pods if finished_as(pod) == "succeeded" and (index := completion_index(pod)) is not None}
    return {index for index in done if index < completions}


def job_name(pod: Object) -> str | None:
    """Returns the name of the Job whose controller must remove the pod's finalizer, or None.

    This is the pod's owner. For a pod without an owner, it is the Job that created the pod.
    """
    if FINALIZER not in objects.finalizers(pod):
        return None
    owner = controller_of(pod)
    if owner is None:
        return labels_of(pod).get("batch.kubernetes.io/job-name")
    return str(owner["name"]) if owner["kind"] == "Job" else None


def job_labels(job: Object) -> dict[str, str]:
    """Returns the labels that identify a Job's pods, with and without prefix. Users still select by the older ones."""
    name, uid = objects.name(job), objects.uid(job)
    return {
        "batch.kubernetes.io/controller-uid": uid,
        "controller-uid": uid,
        "batch.kubernetes.io/job-name": name,
        "job-name": name,
    }


def build_pod(job: Object, resource: Any, index: int | None, annotations: Mapping[str, str]) -> Object:
    """Returns a new pod. `index` is None if the Job is not indexed."""
    pod = objects.pod_from_template(spec_of(job)["template"], resource, job)
    metadata = pod["metadata"]
    metadata["labels"] = {**metadata.get("labels", {}), **job_labels(job)}
    metadata["finalizers"] = [*metadata.get("finalizers", ()), FINALIZER]
    if index is None:
        return pod
    metadata["generateName"] = f"{objects.name(job)}-{index}-"
    metadata["annotations"] = {**metadata.get("annotations", {}), COMPLETION_INDEX: str(index), **annotations}
    metadata["labels"][COMPLETION_INDEX] = str(index)
    pod["spec"].setdefault("hostname", f"{objects.name(job)}-{index}")
    source = {"fieldRef": {"fieldPath": f"metadata.labels['{COMPLETION_INDEX}']"}}
    for container in [*pod["spec"].get("containers", ()), *pod["spec"].get("initContainers", ())]:
        environment = container.setdefault("env", [])
        if not any(variable["name"] == "JOB_COMPLETION_INDEX" for variable in environment):
            environment.append({"name": "JOB_COMPLETION_INDEX", "valueFrom": source})
    return pod
