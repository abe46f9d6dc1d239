"""The evidence that a machine has failed, as the API stores it. Each step needs more evidence, and may do more.

    suspicion   a peer gets no answer to its pings      the peer avoids the node's endpoints (`components.proxy.peers`)
    agreement   two peers, and a missed lease renewal   the node is unreachable, and its Deployments' pods are replaced
    fence       the machine is confirmed to be off      the taint `out-of-service` releases all other pods

docs/explanation/machine_failures.md has the rules.
"""

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, annotations_of, spec_of, status_of
from k8sfromscratch.api.volume_fields import SHARED_PROVISIONER

SUSPECTS = "k8sfromscratch.io/suspects"
"""On a Node: the names of the nodes that it monitors and that do not answer, separated by commas."""
MACHINE_STATE = "k8sfromscratch.io/machine"
"""On a node's Lease: `RUNNING`, or `STOPPING` during a shutdown. Other kubelets than ours write neither."""
RUNNING, STOPPING = "running", "stopping"
WITNESSES_MIN = 2
"""One broken link makes each of its ends suspect the other."""
SUSPECTS_MAX = 12
"""A node monitors at most this many others."""
AGREED = "NodeUnreachable"
"""The reason of the condition Ready after an agreement. The kubelet replaces it when it returns."""
LEASE_S, SHORT_LEASE_S = 40, 16
RENEWALS = 4
"""A kubelet renews its lease this often within its duration, as upstream's does."""


def read_suspects(node: Object) -> frozenset[str]:
    names = annotations_of(node).get(SUSPECTS, "").split(",")
    return frozenset(filter(None, names[:SUSPECTS_MAX]))


def was_running(lease: Object | None) -> bool:
    """Returns whether the node's kubelet would have announced a shutdown of its machine, and has not."""
    return annotations_of(lease or {}).get(MACHINE_STATE) == RUNNING


def choose_lease_s(node: Object) -> int:
    """A shared volume for one writer moves only after a fence, which waits for a missed renewal."""
    has_writer = any(f"/{SHARED_PROVISIONER}^" in name for name in status_of(node).get("volumesInUse") or ())
    return SHORT_LEASE_S if has_writer else LEASE_S


def read_renewal_s(lease: Object | None) -> float:
    """Returns the time between two renewals."""
    is_short = spec_of(lease or {}).get("leaseDurationSeconds") == SHORT_LEASE_S
    return (SHORT_LEASE_S if is_short else LEASE_S) / RENEWALS


def is_agreed_unreachable(node: Object) -> bool:
    ready = condition_of(node, "Ready") or {}
    return (ready.get("status"), ready.get("reason")) == ("Unknown", AGREED)
