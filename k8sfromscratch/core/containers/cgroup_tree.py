"""The cgroups of pods: their paths and the limits of the groups that contain them.

    /kubepods                         all pods together: everything that is not reserved for the system
    /kubepods/podUID                  a Guaranteed pod
    /kubepods/burstable/podUID        a Burstable pod
    /kubepods/besteffort/podUID       a BestEffort pod
    /kubepods/…/podUID/ID             a container, which the runtime creates

If systemd manages the groups, each is a slice whose name contains those above it, and containers are scopes:

    /kubepods.slice/kubepods-burstable.slice/kubepods-burstable-podUID.slice/cri-containerd-ID.scope

If the processor is busy, Burstable pods together get what they request, and BestEffort pods get what the others leave.
"""

from collections.abc import Iterable, Mapping

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import compute_qos_class
from k8sfromscratch.api.quantity import parse_bytes, parse_cpu_m
from k8sfromscratch.core.containers.resources import CPU_SHARES_MIN, cpu_shares
from k8sfromscratch.core.pods.requests import pod_requests

ROOT = "/kubepods"
BURSTABLE, BEST_EFFORT = f"{ROOT}/burstable", f"{ROOT}/besteffort"
_PARENTS = {"Guaranteed": ROOT, "Burstable": BURSTABLE, "BestEffort": BEST_EFFORT}
RESERVABLE = ("cpu", "memory", "ephemeral-storage", "pid")


def pod_group(pod: Object) -> str:
    """Returns the path of the group that contains all containers of a new pod."""
    return f"{_PARENTS[compute_qos_class(pod)]}/pod{pod['metadata']['uid']}"


def list_possible_groups(uid: str) -> tuple[str, ...]:
    """Returns the paths that the group of an existing pod can have.

    The UID does not show the pod's class, and the kubelet may have had another cgroup driver.
    """
    groups = [f"{parent}/pod{uid}" for parent in _PARENTS.values()]
    return (*groups, *map(locate_slice, groups))


def list_container_groups(pod_group: str, container_id: str) -> tuple[str, ...]:
    """Returns the paths that the group of a container can have. The runtime creates it."""
    if is_slice(pod_group):
        return tuple(f"{pod_group}/{runtime}-{container_id}.scope" for runtime in ("cri-containerd", "docker"))
    return (f"{pod_group}/{container_id}",)


def is_slice(group: str) -> bool:
    """Returns whether systemd manages the group."""
    return group.endswith(".slice")


def locate_slice(group: str) -> str:
    """Returns the path of the slice for a group: `/kubepods.slice/kubepods-burstable.slice` for `/kubepods/burstable`."""
    parts = [part.replace("-", "_") for part in group.strip("/").split("/")]
    return "".join(f"/{'-'.join(parts[:count])}.slice" for count in range(1, len(parts) + 1))


def find_class_shares(pods: Iterable[Object]) -> dict[str, int]:
    """Returns the processor shares of the groups of both classes. `pods` are the pods of the node."""
    burstable = [pod for pod in pods if not spec.is_terminal(pod) and compute_qos_class(pod) == "Burstable"]
    return {
        BURSTABLE: cpu_shares(sum(pod_requests(pod["spec"]).get("cpu", 0) for pod in burstable)),
        BEST_EFFORT: CPU_SHARES_MIN,
    }


def parse_reserved(*flags: Mapping[str, str]) -> dict[str, int]:
    """Returns the sum of `--kube-reserved` and `--system-reserved` by resource: cpu in thousandths, sizes in bytes.

    Raises ValueError for an unknown resource or an invalid amount.
    """
    total = dict.fromkeys(RESERVABLE, 0)
    for flag in flags:
        for name, text in flag.items():
            if name not in total:
                raise ValueError(f"cannot reserve resource {name!r}: expected one of {', '.join(RESERVABLE)}")
            amount = parse_cpu_m(text) if name == "cpu" else parse_bytes(text)
            if amount < 0:
                raise ValueError(f"resource {name}: the reserved amount {text!r} is negative")
            total[name] += amount
    return total
