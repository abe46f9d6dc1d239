"""Load that the ready pods of a workload share, so that more pods mean less work for each.

    kubectl annotate deployment web k8sfromscratch.io/simulated-load-cpu=2      2 processors in total
                                                                                4 ready pods use 500m each

The annotation belongs to a Deployment, ReplicaSet, StatefulSet or ReplicationController, and not to its pods. A change
therefore starts no rollout.
"""

from collections.abc import Iterable, Mapping

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.objects import Object, annotations_of, controller_uid_of, is_deleting
from k8sfromscratch.api.quantity import parse_cpu_m
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX

LOAD_CPU = f"{PREFIX}load-cpu"


def share_load_m(pods: Iterable[Object], workloads: Iterable[Object]) -> dict[str, int]:
    """Returns the thousandths of a processor that each pod uses, by the pod's uid.

    Omits pods without a workload that has the annotation. Raises BadRequest if its value is invalid.
    """
    by_uid = {workload["metadata"]["uid"]: workload for workload in workloads}
    if not any(_load_of(workload) for workload in by_uid.values()):
        return {}
    groups: dict[str, list[Object]] = {}
    for pod in pods:
        owner = _find_top_owner(pod, by_uid)
        if owner is not None and _load_of(owner):
            groups.setdefault(owner["metadata"]["uid"], []).append(pod)
    shares: dict[str, int] = {}
    for uid, group in groups.items():
        load_m = _parse_load_m(by_uid[uid])
        ready = [pod for pod in group if is_condition_true(pod, "Ready") and not is_deleting(pod)]
        shares |= {pod["metadata"]["uid"]: 0 for pod in group}
        shares |= {pod["metadata"]["uid"]: load_m // len(ready) for pod in ready}
    return shares


def _find_top_owner(obj: Object, by_uid: Mapping[str, Object]) -> Object | None:
    """Returns the Deployment of a ReplicaSet's pod, and otherwise the pod's own controller."""
    found = None
    while obj is not None:
        uid = controller_uid_of(obj)
        if uid not in by_uid:
            break
        obj = found = by_uid[uid]
    return found


def _load_of(workload: Object) -> str:
    return str(annotations_of(workload).get(LOAD_CPU, ""))


def _parse_load_m(workload: Object) -> int:
    text = _load_of(workload)
    try:
        load_m = parse_cpu_m(text)
    except ValueError:
        load_m = -1
    if load_m < 0:
        name = workload["metadata"]["name"]
        raise BadRequest(f"annotation {LOAD_CPU} of {name!r}: {text[:60]!r} is not a quantity such as 250m")
    return load_m
