"""Counts each finished pod of a Job exactly once, even if pods are deleted at any time.

The pods of a Job have the finalizer `batch.kubernetes.io/job-tracking`, so that a pod cannot disappear before it is
counted. Three plans add a pod to the Job's counters. Each can be repeated safely:

    1  the pod has finished                          add its uid to status.uncountedTerminatedPods
    2  its uid is in that list                       remove the pod's finalizer
    3  the pod without the finalizer was observed    remove its uid and increase the counter, in one write

For their succeeded pods, indexed Jobs store the indexes instead (`status.completedIndexes`, "0-2,5"). A set cannot count
an index twice.
"""

from collections.abc import Collection, Mapping, Sequence

from k8sfromscratch.api.objects import Object, controller_of, is_deleting, labels_of, spec_of, status_of
from k8sfromscratch.api.registry import JOBS, PODS
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.jobs.job_indexes import Indexes
from k8sfromscratch.core import objects
from k8sfromscratch.core.objects import annotated_number
from k8sfromscratch.core.plan import Patch, Write

FINALIZER = "batch.kubernetes.io/job-tracking"
COMPLETION_INDEX = "batch.kubernetes.io/job-completion-index"
NO_JOB = "-"
"""Stands for the Job of a pod without an owner. It is not a valid name."""
GENERATE_NAME_MAX = 58
"""The apiserver shortens a longer `generateName`, so that the name has at most 63 characters."""


@record
class Tally:
    succeeded: int
    failed: int
    uncounted: dict[str, list[str]]
    """Uids of pods that are not in the counters yet, under the keys `succeeded` and `failed`."""
    releases: tuple[Write, ...]
    """Patches that remove the finalizer from pods that are recorded, or that do not count."""
    held_failures: int
    """The number of failed pods that are recorded only after their successor exists."""

    @property
    def all_succeeded(self) -> int:
        """The number of succeeded pods, including those that are not in the counter yet."""
        return self.succeeded + len(self.uncounted.get("succeeded", ()))

    @property
    def all_failed(self) -> int:
        return self.failed + len(self.uncounted.get("failed", ())) + self.held_failures


def is_tracked(pod: Object) -> bool:
    return FINALIZER in objects.finalizers(pod)


def replaces_only_failed(job: Object) -> bool:
    """Returns whether a terminating pod gets its successor only after it has ended (KEP-3939)."""
    return spec_of(job).get("podReplacementPolicy") == "Failed" or "podFailurePolicy" in spec_of(job)


def finished_as(job: Object, pod: Object) -> str | None:
    """Returns `succeeded`, `failed`, or None if the pod has not finished.

    A terminating pod has failed, unless the Job waits for its end.
    """
    phase = status_of(pod).get("phase")
    if phase == "Succeeded":
        return "succeeded"
    if phase == "Failed" or (is_deleting(pod) and not replaces_only_failed(job)):
        return "failed"
    return None


def count_pods(
    job: Object, pods: Sequence[Object], ignored: Collection[str], held: Collection[str], *, has_failed: bool = False
) -> Tally:
    """Counts the finished pods. If the Job `has_failed`, all other pods count as failed.

    Failures of pods whose uid is in `ignored` do not count. Pods in `held` keep their finalizer.
    """
    status = status_of(job)
    recorded: dict[str, list[str]] = status.get("uncountedTerminatedPods") or {}
    tracked = {objects.uid(pod): pod for pod in pods if is_tracked(pod)}
    counts = {"succeeded": status.get("succeeded", 0), "failed": status.get("failed", 0)}
    uncounted: dict[str, list[str]] = {"succeeded": [], "failed": []}
    released: list[Object] = []
    for kind, uids in recorded.items():
        for uid in uids:
            if (pod := tracked.pop(uid, None)) is None:
                counts[kind] += 1
            else:
                uncounted[kind].append(uid)
                released += [pod] if uid not in held else []
    completed = Indexes.parse(status.get("completedIndexes", ""))
    held_failures = 0
    for uid, pod in tracked.items():
        ended = finished_as(job, pod) or ("failed" if has_failed else None)
        if ended is None:
            continue
        if uid in held:
            held_failures += uid not in ignored
        elif not has_valid_index(job, pod) or (ended == "failed" and uid in ignored):
            released.append(pod)
        elif ended == "succeeded" and is_indexed(job):
            released += [pod] if completion_index(pod) in completed else []
        else:
            uncounted[ended].append(uid)
    return Tally(
        counts["succeeded"],
        counts["failed"],
        {kind: uids for kind, uids in uncounted.items() if uids},
        tuple(map(remove_finalizer, released)),
        held_failures,
    )


def remove_finalizer(pod: Object) -> Patch:
    kept = [finalizer for finalizer in objects.finalizers(pod) if finalizer != FINALIZER]
    patch = {
        "metadata": {"uid": objects.uid(pod), "resourceVersion": pod["metadata"]["resourceVersion"], "finalizers": kept}
    }
    return Patch(PODS, objects.namespace(pod), objects.name(pod), patch, ignore=frozenset({"NotFound"}))


# Indexes.


def is_indexed(job: Object) -> bool:
    return spec_of(job).get("completionMode") == "Indexed"


def has_valid_index(job: Object, pod: Object) -> bool:
    """Returns false for a pod of an indexed Job that has no index, or one beyond `completions`. It never counts."""
    return not is_indexed(job) or ((index := completion_index(pod)) is not None and index < spec_of(job)["completions"])


def completion_index(pod: Object) -> int | None:
    return annotated_number(pod, COMPLETION_INDEX)


def succeeded_indexes(job: Object, pods: Sequence[Object]) -> Indexes:
    """Returns the recorded indexes and those of newly succeeded pods. It is empty for Jobs without indexes."""
    if not is_indexed(job):
        return Indexes()
    new = (completion_index(pod) for pod in pods if is_tracked(pod) and finished_as(job, pod) == "succeeded")
    done = Indexes.parse(status_of(job).get("completedIndexes", "")) | Indexes.of(new)
    return done.keep_below(spec_of(job)["completions"])


def job_name(pod: Object) -> str | None:
    """Returns the name of the Job whose plan must remove the pod's finalizer, NO_JOB, or None if no plan must."""
    if not is_tracked(pod):
        return None
    owner = controller_of(pod)
    if owner is None:
        return NO_JOB
    return str(owner["name"]) if owner["kind"] == "Job" else None


def build_pod(job: Object, index: int | None, annotations: Mapping[str, str]) -> Object:
    """Returns a new pod. `index` is None if the Job is not indexed."""
    pod = objects.pod_from_template(spec_of(job)["template"], JOBS, job)
    metadata = pod["metadata"]
    metadata["finalizers"] = list(dict.fromkeys([*metadata.get("finalizers", ()), FINALIZER]))
    if index is None:
        return pod
    suffix = f"-{index}-"
    metadata["generateName"] = objects.name(job)[: GENERATE_NAME_MAX - len(suffix)] + suffix
    metadata["annotations"] = {**metadata.get("annotations", {}), COMPLETION_INDEX: str(index), **annotations}
    metadata["labels"] = {**labels_of(pod), COMPLETION_INDEX: str(index)}
    pod["spec"]["hostname"] = f"{objects.name(job)}-{index}"
    source = {"fieldRef": {"fieldPath": f"metadata.labels['{COMPLETION_INDEX}']"}}
    for container in [*pod["spec"].get("containers", ()), *pod["spec"].get("initContainers", ())]:
        environment = container.setdefault("env", [])
        if not any(variable["name"] == "JOB_COMPLETION_INDEX" for variable in environment):
            environment.append({"name": "JOB_COMPLETION_INDEX", "valueFrom": source})
    return pod
