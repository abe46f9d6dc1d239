"""The kubelet accepts exactly the pods that the scheduler's filters accept, although it does not use them."""

from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st

from k8sfromscratch.components.kubelet.decisions.admission import NodePolicy, find_rejection
from k8sfromscratch.components.scheduler.decisions import filters
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.volume_filters import is_reached
from k8sfromscratch.core.pods.node_selection import is_selected_by_volume
from k8sfromscratch.core.scheduling.pod import read_pod
from tests.support.effort import choose
from tests.support.fakes.pod_machine import make_pod


def records(**fields: Any) -> st.SearchStrategy[dict[str, Any]]:
    """A list stands for one of its items."""
    return st.fixed_dictionaries(
        {name: st.sampled_from(each) if isinstance(each, list) else each for name, each in fields.items()}
    )


KEYS, VALUES, EFFECTS = ["a", "b"], ["", "1", "2"], ["NoSchedule", "NoExecute"]
LABELS = st.dictionaries(st.sampled_from(KEYS), st.sampled_from(VALUES))
OPERATORS = ["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"]
TERMS = records(
    matchExpressions=st.lists(records(key=KEYS, operator=OPERATORS, values=[["1"], ["2"]]), max_size=2),
    matchFields=st.lists(records(key=["metadata.name"], operator=OPERATORS[:2], values=[["n1"], ["n2"]]), max_size=1),
)
SELECTORS = st.none() | records(nodeSelectorTerms=st.lists(TERMS, max_size=2))
NODES = records(
    metadata=records(name=["n1"], labels=LABELS),
    spec=records(taints=st.lists(records(key=KEYS, value=VALUES, effect=EFFECTS), max_size=1)),
    status=records(allocatable=records(cpu=["1", "4"], pods=["2", "9"])),
)
PORTS = records(hostPort=[0, 80], hostIP=["", "192.0.2.1", "192.0.2.2"], protocol=["TCP", "UDP"])
CONTAINERS = records(
    name=["app"], ports=st.lists(PORTS, max_size=1), resources=records(requests=records(cpu=["0", "600m"]))
)
SPECS = records(
    nodeSelector=st.just({}) | LABELS,
    affinity=records(nodeAffinity=records(requiredDuringSchedulingIgnoredDuringExecution=SELECTORS)),
    tolerations=st.lists(records(key=KEYS, operator=["Exists", "Equal"], effect=["", *EFFECTS]), max_size=2),
)


@settings(max_examples=choose(40, search=300))
@given(NODES, CONTAINERS, SPECS, st.lists(CONTAINERS, max_size=2))
def test_both_accept_the_same_pods(node: Any, container: Any, spec: Any, running: list[Any]) -> None:
    pod, others, cluster = make_pod(container, **spec), [make_pod(each) for each in running], ClusterState()
    cluster.set_node(node)
    for number, other in enumerate(others):
        other["metadata"] |= {"name": f"other-{number}", "uid": f"other-{number}"}
        cluster.add_pod(read_pod(other), "n1")
    wanted = read_pod(pod)
    passed = {
        "OutOf": filters.fits(wanted, cluster, slice(0, 1))[0],
        "NodeAffinity": filters.node_affinity(wanted, cluster)[0],
        "NodePorts": filters.node_ports(wanted, cluster)[0],
        "TaintToleration": not filters.untolerated(wanted, cluster, ("NoExecute",)),
    }
    expected = next((reason for reason, has_passed in passed.items() if not has_passed), None)
    rejection = find_rejection(pod, node, others, NodePolicy())
    assert rejection is None if expected is None else rejection and rejection.reason.startswith(expected)


@given(NODES, SELECTORS)
def test_both_accept_the_same_volumes(node: Any, selector: Any) -> None:
    volume, cluster = {"spec": {"nodeAffinity": {"required": selector}}}, ClusterState()
    cluster.set_node(node)
    assert is_selected_by_volume(node, volume) == is_reached(volume, cluster)[0]
