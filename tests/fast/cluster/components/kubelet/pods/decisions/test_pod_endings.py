"""What the kubelet does and reports if containers fail or pods end. The values are those of upstream's kubelet."""

from dataclasses import replace

import pytest

from k8sfromscratch.api.conditions import conditions_by_type
from k8sfromscratch.components.kubelet.pods.decisions.container_status import find_container_status
from k8sfromscratch.core.containers.runtime_state import Health
from tests.support.fakes.pod_machine import PodMachine, make_pod

SIDECAR = {"name": "side", "restartPolicy": "Always"}


@pytest.mark.parametrize(
    ("ended", "exit_code", "before", "after"),
    [("app", 0, "Running", "Succeeded"), ("app", 1, "Running", "Failed"), ("init", 1, "Pending", "Failed")],
)
def test_the_phase_is_final_only_after_the_sidecars_have_ended(ended, exit_code, before, after):
    machine = PodMachine(make_pod("app", init=(SIDECAR, "init")[: 1 + (ended == "init")], restartPolicy="Never"))
    machine.settle()
    machine.obeys_sigterm = False
    machine.end(ended, exit_code)
    assert (machine.settle(), machine.publish()["phase"]) == (["stop side 30s"], before)
    machine.end("side", 137)
    machine.settle()
    assert machine.status()["phase"] == after


def test_the_hooks_of_sidecars_run_while_the_other_containers_stop():
    machine = PodMachine(make_pod("app", init=(SIDECAR,)))
    machine.settle()
    machine.delete()
    step = machine.plan()
    assert [[stop.name for stop in stops] for stops in (step.actions, step.later_stops)] == [["app"], ["side"]]


@pytest.mark.parametrize("repair", [{"image": "app:2"}, {"resources": {"limits": {"memory": "1Gi"}}}])
def test_a_repaired_container_does_not_wait_for_its_old_back_off(repair):
    machine = PodMachine(make_pod("app"))
    for _ in range(2):
        machine.settle()
        machine.end("app", 1)
    assert (machine.settle(), [notice.reason for notice in machine.plan().notices]) == ([], ["BackOff"])
    machine.pod["spec"]["containers"][0] |= repair
    assert machine.settle()[0] == "start app #2"


def test_a_pod_that_has_lost_its_sandbox_is_pending_while_its_init_container_runs_again():
    machine = PodMachine(make_pod("app", init=("init",)))
    machine.settle()
    machine.end("init")
    machine.settle()
    machine.lose_sandbox()
    assert [notice.reason for notice in machine.plan().notices] == ["SandboxChanged"]
    machine.settle()
    status = machine.status()
    assert (status["phase"], conditions_by_type(status["conditions"])["Initialized"]["status"]) == ("Pending", "True")


@pytest.mark.parametrize(("init", "failed"), [((), "app"), (("one", "two"), "one")])
def test_a_container_that_never_started_has_failed_unless_it_waited_for_another(init, failed):
    machine = PodMachine(make_pod("app", init=init))
    machine.delete()
    machine.settle()
    for _ in range(2):
        status = machine.publish()
        states = {name: find_container_status(machine.pod, name)["state"] for name in (*init, "app")}
        assert {n: s["terminated"]["exitCode"] for n, s in states.items() if "terminated" in s} == {failed: 137}
        assert conditions_by_type(status["conditions"])["Ready"]["reason"] == "ContainersNotReady"


@pytest.mark.parametrize(
    ("policy", "names", "message"),
    [
        ("Always", ["app"], "Container app failed liveness probe, will be restarted"),
        ("Never", ["app", "other"], "Container app failed liveness probe"),
        ("Never", ["app"], "Stopping container app"),
    ],
)
def test_only_a_container_that_starts_again_is_announced_as_restarted(policy, names, message):
    machine = PodMachine(make_pod(*names, restartPolicy=policy))
    machine.settle()
    machine.health["app-0"] = Health(failed="Container app failed liveness probe")
    assert [stop.message for stop in machine.plan().actions] == [message]


def test_a_sidecar_that_fails_its_probe_is_called_an_init_container():
    machine = PodMachine(make_pod("app", init=(SIDECAR,)))
    machine.settle()
    machine.health["side-0"] = Health(failed="Container side failed liveness probe")
    assert [stop.message for stop in machine.plan().actions] == ["Init container side failed liveness probe"]


@pytest.mark.parametrize(("policy", "reasons"), [("Always", ["SandboxChanged"]), ("Never", [])])
def test_only_a_sandbox_that_is_replaced_is_announced(policy, reasons):
    machine = PodMachine(make_pod("app", restartPolicy=policy))
    machine.settle()
    machine.runtime = replace(machine.runtime, sandboxes=(replace(machine.runtime.sandbox, ready=False),))
    assert [notice.reason for notice in machine.plan().notices] == reasons


def test_a_container_that_failed_to_start_has_the_start_time_zero():
    machine = PodMachine(make_pod("app", restartPolicy="Never"))
    machine.settle()
    machine.end("app", 128)
    machine.runtime = replace(machine.runtime, containers=(replace(machine.runtime.latest("app"), started_at=None),))
    assert machine.status()["containerStatuses"][0]["state"]["terminated"]["startedAt"] == "1970-01-01T00:00:00Z"


def test_conditions_name_the_generation_that_they_describe():
    machine = PodMachine(make_pod("app"))
    machine.pod["metadata"]["generation"] = 3
    assert {condition["observedGeneration"] for condition in machine.status()["conditions"]} == {3}
