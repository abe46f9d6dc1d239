"""The static memory policy: NUMA nodes of containers, and the file that stores them."""

import json
from typing import Any

import pytest

from k8sfromscratch.components.kubelet.node_resources.decisions.memory_checkpoint import (
    decode_memory_state,
    encode_memory_state,
)
from k8sfromscratch.core.node_resources.errors import AllocationFailed, InvalidState
from k8sfromscratch.core.node_resources.hints import Hint
from k8sfromscratch.core.node_resources.memory_policy import (
    Block,
    MemorySize,
    StaticMemoryPolicy,
    build_machine,
    parse_reserved_memory,
)
from tests.support.fakes.pod_machine import make_pod

GIB = 1 << 30
MACHINE = {node: {"memory": MemorySize(8 * GIB, 0, 8 * GIB)} for node in (0, 1)}
"""Two NUMA nodes with 8 GiB each."""


def container(name: str, gib: int, **more: Any) -> Any:
    amounts = {"cpu": "1", "memory": f"{gib}Gi"}
    return {"name": name, "resources": {"requests": amounts, "limits": amounts}, **more}


def allocate(
    policy: StaticMemoryPolicy, uid: str, *containers: Any, hint: Hint = Hint(), **spec: Any
) -> list[set[int]]:
    """Returns the NUMA nodes of each container."""
    pod = make_pod(*containers, **spec)
    pod["metadata"] = {**pod["metadata"], "uid": uid}
    containers = (*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"])
    for each in containers:
        policy.allocate(pod, each, hint)
    return [set(policy.find_nodes((uid, each["name"]))) for each in containers]


def test_a_container_gets_memory_of_as_few_nodes_as_possible() -> None:
    policy = StaticMemoryPolicy(MACHINE)
    assert allocate(policy, "a", container("app", 6)) == [{0}]
    assert allocate(policy, "b", container("app", 6)) == [{1}]
    assert allocate(policy, "c", container("app", 2)) == [{0}]
    assert allocate(policy, "d", {"name": "app", "resources": {"requests": {"memory": "9Gi"}}}) == [set()]
    with pytest.raises(AllocationFailed) as caught:
        allocate(policy, "e", container("app", 3))
    assert (caught.value.reason, caught.value.describe()) == (
        "UnexpectedAdmissionError",
        "Allocate failed due to [memorymanager] failed to get the default NUMA affinity, no NUMA nodes with enough"
        " memory is available, which is unexpected",
    )
    policy.release({"a"})
    assert allocate(policy, "e", container("app", 3)) == [{0}]


def test_a_node_belongs_to_one_group_of_nodes() -> None:
    policy = StaticMemoryPolicy(MACHINE)
    assert allocate(policy, "large", container("app", 10)) == [{0, 1}]
    assert allocate(policy, "small", container("app", 1)) == [{0, 1}]
    policy.release({"large", "small"})
    allocate(policy, "small", container("app", 1))
    with pytest.raises(AllocationFailed):
        allocate(policy, "large", container("app", 10))


def test_containers_reuse_the_memory_of_ended_init_containers() -> None:
    policy = StaticMemoryPolicy(MACHINE)
    init = [container("first", 7), container("sidecar", 1, restartPolicy="Always"), container("last", 6)]
    assert allocate(policy, "a", container("app", 5), container("other", 2), init=init) == [{0}] * 5
    sizes = {name: blocks[0].size // GIB for (_, name), blocks in policy.blocks.items()}
    assert sizes == {"first": 0, "sidecar": 1, "last": 0, "app": 5, "other": 2}


def test_the_nodes_of_the_hint_are_included() -> None:
    policy = StaticMemoryPolicy(MACHINE)
    assert allocate(policy, "a", container("app", 1), hint=Hint(frozenset({1}), True)) == [{1}]
    with pytest.raises(AllocationFailed, match="failed to find NUMA nodes to extend the current topology hint"):
        allocate(policy, "b", container("app", 8), hint=Hint(frozenset({1}), True))


def test_hints() -> None:
    policy = StaticMemoryPolicy(MACHINE)
    allocate(policy, "a", container("app", 6))
    pod = make_pod(container("one", 3), container("two", 3))
    one, two = pod["spec"]["containers"]
    assert policy.list_hints(pod, [one]) == {"memory": [Hint(frozenset({1}), True)]}
    assert policy.list_hints(pod, [one, two]) == {"memory": [Hint(frozenset({1}), True)]}


# Settings


def test_reserved_memory() -> None:
    assert parse_reserved_memory(["0:memory=1Gi", "hugepages-2Mi=2Mi", "1:memory=512Mi"]) == {
        0: {"memory": GIB, "hugepages-2Mi": 2 << 20},
        1: {"memory": GIB // 2},
    }
    assert parse_reserved_memory(["0:memory=1Gi;1:memory=1Gi"]) == {0: {"memory": GIB}, 1: {"memory": GIB}}
    for wrong in ("memory=1Gi", "x:memory=1Gi", "0:memory", "0:cpu=1", "0:memory=1", "0:memory=x"):
        with pytest.raises(ValueError, match=r"expected|given twice|regular expression"):
            parse_reserved_memory(["0:memory=1Gi", wrong] if wrong == "0:memory=1" else [wrong])


def test_the_memory_that_containers_can_use() -> None:
    sizes = {0: {"memory": 8 * GIB, "hugepages-1Gi": 2 * GIB}, 1: {"memory": 8 * GIB, "hugepages-1Gi": 0}}
    machine = build_machine(sizes, {0: {"memory": GIB}}, GIB)
    assert machine[0] == {
        "memory": MemorySize(8 * GIB, GIB, 5 * GIB),
        "hugepages-1Gi": MemorySize(2 * GIB, 0, 2 * GIB),
    }
    assert machine[1]["memory"].allocatable == 8 * GIB
    for reserved, kept_bytes, message in (
        ({2: {"memory": GIB}}, GIB, "references a NUMA node 2 that does not exist"),
        ({0: {"memory": GIB}}, 2 * GIB, 'the total amount "1Gi" of type "memory" is not equal to the value "2Gi"'),
        ({}, 0, "you should specify the system reserved memory"),
    ):
        with pytest.raises(ValueError, match=message):
            build_machine(sizes, reserved, kept_bytes)


# The state file


def test_the_file_has_the_checksum_of_upstream() -> None:
    """A test of upstream's kubelet contains this file."""
    content = (
        b'{"policyName":"static","machineState":{"0":{"numberOfAssignments":0,"memoryMap":{"memory":{"total":2048,'
        b'"systemReserved":512,"allocatable":1536,"reserved":512,"free":1024}},"cells":[]}},"entries":{"pod":'
        b'{"container1":[{"numaAffinity":[0],"type":"memory","size":512}]}},"checksum":%d}'
    )
    assert decode_memory_state(content % 4215593881, "static", {}) == {
        ("pod", "container1"): (Block((0,), "memory", 512),)
    }
    with pytest.raises(InvalidState, match="checkpoint is corrupted"):
        decode_memory_state(content % 4215593882, "static", {})


def test_a_kubelet_continues_with_the_file_of_the_previous_one() -> None:
    policy = StaticMemoryPolicy(MACHINE)
    allocate(policy, "a", container("app", 10))
    content = encode_memory_state(MACHINE, policy.blocks)
    assert decode_memory_state(content, "Static", MACHINE) == policy.blocks
    nodes = json.loads(content)["machineState"]
    assert [(n["cells"], n["memoryMap"]["memory"]["free"] // GIB) for n in nodes.values()] == [([0, 1], 0), ([0, 1], 6)]
    with pytest.raises(InvalidState, match='configured policy "None" differs from state checkpoint policy "Static"'):
        decode_memory_state(content, "None", {})
    with pytest.raises(InvalidState, match="the expected machine state is different from the real one"):
        decode_memory_state(content, "Static", {**MACHINE, 1: {"memory": MemorySize(4 * GIB, 0, 4 * GIB)}})
