"""The static CPU policy: exclusive processors of containers, and the file that stores them."""

from typing import Any

import pytest

from k8sfromscratch.components.kubelet.decisions.cpu_options import CpuOptions, choose_reserved_cpus, parse_cpu_options
from k8sfromscratch.components.kubelet.node_resources.decisions.cpu_checkpoint import decode_cpu_state, encode_cpu_state
from k8sfromscratch.components.kubelet.node_resources.decisions.cpu_policy import StaticCpuPolicy, count_exclusive_cpus
from k8sfromscratch.core.node_resources.cpu_lists import format_cpu_list, parse_cpu_list
from k8sfromscratch.core.node_resources.cpu_topology import Cpu, CpuTopology
from k8sfromscratch.core.node_resources.errors import AllocationFailed, InvalidState
from tests.support.fakes.pod_machine import make_pod

MACHINE = CpuTopology({cpu: Cpu(cpu % 4, 0, 0) for cpu in range(8)})
"""Four cores with two threads: 0+4, 1+5, 2+6, 3+7."""
FULL_CORES = CpuOptions(full_cores_only=True)


def container(name: str, cpu: str, **more: Any) -> Any:
    amounts = {"cpu": cpu, "memory": "1Gi"}
    return {"name": name, "resources": {"requests": amounts, "limits": amounts}, **more}


def named(uid: str, *containers: Any, **spec: Any) -> Any:
    pod = make_pod(*containers, **spec)
    return {**pod, "metadata": {**pod["metadata"], "uid": uid}}


def allocate(policy: StaticCpuPolicy, pod: Any) -> dict[str, str]:
    """Returns the processors of each container."""
    containers = [*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"]]
    for each in containers:
        policy.allocate(pod, each)
    return {c["name"]: format_cpu_list(policy.find_cpus((pod["metadata"]["uid"], c["name"]))) for c in containers}


def test_only_whole_processors_of_guaranteed_pods_are_exclusive() -> None:
    policy = StaticCpuPolicy(MACHINE, frozenset({0}))
    assert allocate(policy, named("a", container("app", "2"), container("log", "500m"))) == {
        "app": "1,5",
        "log": "0,2-4,6-7",
    }
    burstable = {"name": "app", "resources": {"requests": {"cpu": "2"}}}
    assert allocate(policy, named("b", burstable)) == {"app": "0,2-4,6-7"}
    amounts = {"cpu": "2", "memory": "1Gi"}
    as_a_whole = named("c", container("app", "2"), resources={"requests": amounts, "limits": amounts})
    assert count_exclusive_cpus(as_a_whole, as_a_whole["spec"]["containers"][0]) == 0
    assert policy.release({"a"})
    assert not policy.release({"a"})
    assert policy.shared == MACHINE.all


def test_containers_reuse_the_processors_of_ended_init_containers() -> None:
    policy = StaticCpuPolicy(MACHINE, frozenset({0, 4}))
    init = [container("first", "4"), container("sidecar", "2", restartPolicy="Always"), container("last", "4")]
    pod = named("a", container("app", "2"), container("other", "2"), init=init)
    found = allocate(policy, pod)
    assert found == {"first": "1-2,5-6", "sidecar": "1,5", "last": "2-3,6-7", "app": "2,6", "other": "3,7"}
    assert allocate(policy, pod) == found  # again after a restart of the kubelet
    assert format_cpu_list(policy.shared) == "0,4"


def test_a_pod_without_enough_processors_is_rejected() -> None:
    policy = StaticCpuPolicy(MACHINE, frozenset({0, 4}))
    allocate(policy, named("a", container("app", "4")))
    with pytest.raises(AllocationFailed) as caught:
        allocate(policy, named("b", container("app", "3")))
    assert (caught.value.reason, caught.value.describe()) == (
        "UnexpectedAdmissionError",
        "Allocate failed due to not enough cpus available to satisfy request: requested=3, available=2, which is"
        " unexpected",
    )


def test_processors_near_the_selected_numa_nodes_are_preferred() -> None:
    topology = CpuTopology({cpu: Cpu(cpu, cpu // 4, cpu // 4) for cpu in range(8)})
    for count, cpus in (("2", "4-5"), ("4", "4-7"), ("5", "1,4-7")):
        policy = StaticCpuPolicy(topology, frozenset({0}))
        pod = named("a", container("app", count))
        policy.allocate(pod, pod["spec"]["containers"][0], {1})
        assert format_cpu_list(policy.exclusive["a", "app"]) == cpus


@pytest.mark.parametrize(
    ("cpu", "reserved", "message"),
    [
        ("3", "0,4", "requested 3 cpus not multiple cpus per core = 2"),
        (
            "8",
            "0",  # its core is not available as a whole
            "not enough free physical CPUs: available physical CPUs = 6, requested CPUs = 8, CPUs per core = 2",
        ),
    ],
)
def test_full_cores_only(cpu: str, reserved: str, message: str) -> None:
    policy = StaticCpuPolicy(MACHINE, parse_cpu_list(reserved), FULL_CORES)
    with pytest.raises(AllocationFailed) as caught:
        allocate(policy, named("a", container("app", cpu)))
    assert (caught.value.reason, caught.value.describe()) == ("SMTAlignmentError", f"SMT Alignment Error: {message}")
    assert allocate(policy, named("a", container("app", "6"))) == {"app": "1-3,5-7"}


def test_pods_never_use_strictly_reserved_processors() -> None:
    policy = StaticCpuPolicy(MACHINE, frozenset({0, 4}), CpuOptions(has_strict_reservation=True))
    assert allocate(policy, named("a", container("app", "2"), container("log", "500m"))) == {
        "app": "1,5",
        "log": "2-3,6-7",
    }


@pytest.mark.parametrize(
    ("cpu_m", "listed", "reserved"), [(500, "", "0"), (1500, "", "0,4"), (2001, "", "0-1,4"), (0, "2-3", "2-3")]
)
def test_reserved_processors(cpu_m: int, listed: str, reserved: str) -> None:
    assert format_cpu_list(choose_reserved_cpus(MACHINE, cpu_m, listed)) == reserved


def test_invalid_settings() -> None:
    with pytest.raises(ValueError, match=r"requires systemreserved.cpu \+ kubereserved.cpu to be greater than zero"):
        choose_reserved_cpus(MACHINE, 0)
    with pytest.raises(ValueError, match="unable to reserve the required amount of CPUs"):
        choose_reserved_cpus(MACHINE, 9000)
    with pytest.raises(ValueError, match='Invalid cpuset "7-8" specified by --reserved-cpus'):
        choose_reserved_cpus(MACHINE, 0, "7,8")
    assert parse_cpu_options({"full-pcpus-only": "true", "strict-cpu-reservation": "False"}) == FULL_CORES
    for options, message in (
        ({"align-by-socket": "true"}, 'Alpha-level Options not enabled, but option "align-by-socket" provided'),
        ({"unknown": "true"}, 'unknown CPU Manager Policy option: "unknown"'),
        ({"full-pcpus-only": "yes"}, 'bad value for option "full-pcpus-only"'),
        (
            {"distribute-cpus-across-numa": "true", "prefer-align-cpus-by-uncorecache": "true"},
            "can not be used at the same time",
        ),
    ):
        with pytest.raises(ValueError, match=message):
            parse_cpu_options(options)


# The state file


@pytest.mark.parametrize(
    "content",
    [
        b'{"policyName":"static","defaultCpuSet":"0-63","checksum":1058907510}',
        b'{"policyName":"static","defaultCpuSet":"0-1,6-13,18-23","entries":{"28c11c89-3493-4972-bb67-7090b9d75e0d":'
        b'{"mytestclient":"2-3,14-15","mytestclient2":"4-5,16-17"}},"checksum":1684933537}',
    ],
)
def test_the_format_of_files_is_that_of_upstream(content: bytes) -> None:
    """Kubelets of upstream wrote these files."""
    assert encode_cpu_state(*decode_cpu_state(content, "static")) == content


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"{", "checkpoint is corrupted"),
        (b'{"policyName":"static","defaultCpuSet":"0-62","checksum":1058907510}', "checkpoint is corrupted"),
        (b'{"policyName":"static","defaultCpuSet":"0-"}', "checkpoint is corrupted"),
        (
            b'{"policyName":"none","defaultCpuSet":"","checksum":1353318690}',
            'configured policy "static" differs from state checkpoint policy "none"',
        ),
    ],
)
def test_invalid_files(content: bytes, message: str) -> None:
    with pytest.raises(InvalidState, match=message):
        decode_cpu_state(content, "static")


@pytest.mark.parametrize(
    ("shared", "exclusive", "message"),
    [
        ("", "1", "default cpuset cannot be empty"),
        ("1-7", "", 'not all reserved cpus: "0" are present in defaultCpuSet: "1-7"'),
        ("0-6", "6-7", 'pod: a, container: app cpuset: "6-7" overlaps with default cpuset "0-6"'),
        ("0-5", "6", 'current set of available CPUs "0-7" doesn\'t match with CPUs in state "0-6"'),
    ],
)
def test_a_state_that_does_not_fit_to_the_machine(shared: str, exclusive: str, message: str) -> None:
    policy = StaticCpuPolicy(MACHINE, frozenset({0}))
    with pytest.raises(InvalidState, match=message):
        policy.restore(parse_cpu_list(shared), {("a", "app"): parse_cpu_list(exclusive)} if exclusive else {})


def test_a_state_with_strictly_reserved_processors() -> None:
    policy = StaticCpuPolicy(MACHINE, frozenset({0, 4}), CpuOptions(has_strict_reservation=True))
    message = 'some of strictly reserved cpus: "0,4" are present in defaultCpuSet: "0-7"'
    with pytest.raises(InvalidState, match=message):
        policy.restore(MACHINE.all, {})
    policy.restore(MACHINE.all - {0, 4}, {})
    policy.restore(frozenset(), {("a", "app"): MACHINE.all - {0, 4}})
    assert policy.free == frozenset()
