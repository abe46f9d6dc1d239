"""Common NUMA nodes for processors, memory and devices. The cases follow upstream's documented algorithm."""

import pytest

from k8sfromscratch.components.kubelet.decisions.topology_options import TopologyOptions, parse_topology_options
from k8sfromscratch.components.kubelet.node_resources.decisions.cpu_policy import StaticCpuPolicy
from k8sfromscratch.components.kubelet.node_resources.decisions.device_hints import list_device_hints
from k8sfromscratch.core.containers.device_allocations import Device, DeviceTable, Owner
from k8sfromscratch.core.node_resources.cpu_topology import Cpu, CpuTopology
from k8sfromscratch.core.node_resources.errors import TopologyAffinityError
from k8sfromscratch.core.node_resources.hints import Hint, build_hints, merge_hints, sum_requests
from tests.support.fakes.pod_machine import make_pod

BOTH = frozenset({0, 1})


def preferred(*nodes: int) -> Hint:
    return Hint(frozenset(nodes), True)


def possible(*nodes: int) -> Hint:
    return Hint(frozenset(nodes))


REJECTED = None
ANYWHERE = [preferred(0), preferred(1), possible(0, 1)]
BOTH_NEEDED = [preferred(0, 1)]


@pytest.mark.parametrize(
    ("cpu", "gpu", "best_effort", "restricted", "single"),
    [
        (ANYWHERE, ANYWHERE, preferred(0), preferred(0), preferred(0)),
        (ANYWHERE, [preferred(1), possible(0, 1)], preferred(1), preferred(1), preferred(1)),
        (BOTH_NEEDED, BOTH_NEEDED, preferred(0, 1), preferred(0, 1), REJECTED),
        (BOTH_NEEDED, [preferred(1), possible(0, 1)], possible(0, 1), REJECTED, REJECTED),
        # Node 0 has no free processor, and node 1 no free device.
        ([preferred(1), possible(0, 1)], [preferred(0), possible(0, 1)], possible(0), REJECTED, REJECTED),
        ([possible(0, 1)], ANYWHERE, possible(0, 1), REJECTED, REJECTED),
        (ANYWHERE, None, preferred(0), preferred(0), preferred(0)),  # the plugin reports no nodes
        (None, None, preferred(0, 1), preferred(0, 1), Hint(None, True)),
        (ANYWHERE, [], possible(0), REJECTED, REJECTED),  # no allocation is possible
    ],
)
def test_merging(cpu, gpu, best_effort, restricted, single) -> None:
    for policy, expected in (("best-effort", best_effort), ("restricted", restricted), ("single-numa-node", single)):
        if expected is REJECTED:
            with pytest.raises(TopologyAffinityError) as caught:
                merge_hints(policy, BOTH, [{"cpu": cpu}, {"gpu": gpu}])
            assert caught.value.describe() == "Resources cannot be allocated with Topology locality"
        else:
            assert merge_hints(policy, BOTH, [{"cpu": cpu}, {"gpu": gpu}]) == expected


def test_the_closest_nodes_are_better() -> None:
    nodes = frozenset(range(4))
    hints = [{"cpu": [preferred(0, 1), preferred(0, 3), preferred(2, 3)]}]
    distances = {
        one: {other: 10 if one == other else 11 if one + other == 5 else 20 for other in nodes} for one in nodes
    }
    assert merge_hints("restricted", nodes, hints) == preferred(0, 1)
    assert merge_hints("restricted", nodes, hints, distances) == preferred(2, 3)


def test_options_of_the_topology_manager() -> None:
    options = {"prefer-closest-numa-nodes": "true", "max-allowable-numa-nodes": "16"}
    assert parse_topology_options(options) == TopologyOptions(True, 16)
    for name, value in (("max-allowable-numa-nodes", "4"), ("prefer-closest-numa-nodes", "yes"), ("x", "true")):
        with pytest.raises(ValueError, match=name):
            parse_topology_options({name: value})


def test_managers_without_hints_do_not_matter() -> None:
    assert merge_hints("restricted", BOTH, [{}, {"gpu": [preferred(1)]}]) == preferred(1)


def test_hints_contain_all_nodes_that_can_satisfy_the_request() -> None:
    zero, one = frozenset({0}), frozenset({1})
    existing = [zero] * 4 + [one] * 4
    assert build_hints(BOTH, existing, existing, [], 4) == ANYWHERE
    assert build_hints(BOTH, existing, existing, [], 5) == BOTH_NEEDED
    assert build_hints(BOTH, existing, [zero, one], [], 2) == [possible(0, 1)]  # one node would suffice if it were free
    assert build_hints(BOTH, existing, existing[1:], [zero], 2) == [preferred(0), possible(0, 1)]
    assert build_hints(BOTH, existing, [zero], [], 2) == []


def test_requests_of_containers_that_run_at_the_same_time() -> None:
    init = [{"name": "a", "n": 5}, {"name": "b", "n": 2, "restartPolicy": "Always"}, {"name": "c", "n": 4}]
    pod = make_pod({"name": "d", "n": 1}, {"name": "e", "n": 2}, init=init)
    containers = [*pod["spec"]["initContainers"], *pod["spec"]["containers"]]
    for count, total in ((1, 5), (2, 5), (3, 6), (5, 6)):
        assert sum_requests(pod, containers[:count], lambda container: {"cpu": container["n"]}) == {"cpu": total}


def test_processors_and_devices_of_a_pod() -> None:
    """Node 0 has processors 0 to 3 and device a, node 1 has processors 4 to 7 and device b."""
    cpus = StaticCpuPolicy(CpuTopology({n: Cpu(n, n // 4, n // 4) for n in range(8)}), frozenset({0}))
    amounts = {"cpu": "3", "memory": "1Gi", "example.com/gpu": "1"}
    container = {"resources": {"requests": amounts, "limits": amounts}}
    pod = make_pod({"name": "one", **container}, {"name": "two", **container})
    devices = DeviceTable()
    devices.set_devices("example.com/gpu", [Device("a", True, (0,)), Device("b", True, (1,))])
    for number, containers in enumerate([[each] for each in pod["spec"]["containers"]]):
        hints = [cpus.list_hints(pod, containers), list_device_hints(devices, pod, containers, BOTH)]
        hint = merge_hints("single-numa-node", BOTH, hints)
        assert hint == preferred(number)
        cpus.allocate(pod, containers[0], hint.nodes)
        owner = Owner("u1", containers[0]["name"], "example.com/gpu")
        choice = devices.choose(owner, 1, set(), hint.nodes)
        assert choice is not None and choice.select(["b", "a"]) == ("ab"[number],)  # the plugin's wish comes second
        devices.allocate(owner, choice.select(), b"")
    assert cpus.exclusive == {("u1", "one"): {1, 2, 3}, ("u1", "two"): {4, 5, 6}}
    with pytest.raises(TopologyAffinityError):  # the scope `pod`: six processors are not in one node
        merge_hints(
            "single-numa-node",
            BOTH,
            [StaticCpuPolicy(cpus.topology, frozenset()).list_hints(pod, pod["spec"]["containers"])],
        )
