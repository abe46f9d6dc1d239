from dataclasses import replace

from k8sfromscratch.components.kubelet.pods.decisions.report import Report
from k8sfromscratch.components.kubelet.pods.decisions.status import build_pod_status
from k8sfromscratch.components.kubelet.pods.decisions.status_patch import build_status_patch
from k8sfromscratch.core.containers.runtime_state import Ending, Health, Waiting
from tests.support.fakes.pod_machine import START, PodMachine, make_pod


def conditions(status: dict) -> dict[str, str]:
    return {c["type"]: c["status"] for c in status["conditions"]}


def test_status_before_the_first_container():
    status = PodMachine(make_pod("app", init=("one",))).status()
    assert status["phase"] == "Pending"
    assert status["containerStatuses"][0]["state"] == {"waiting": {"reason": "PodInitializing"}}
    assert conditions(status) == {
        "PodReadyToStartContainers": "False",
        "Initialized": "False",
        "Ready": "False",
        "ContainersReady": "False",
        "PodScheduled": "True",
    }
    assert "podIP" not in status
    assert status["hostIP"] == "10.0.0.1"


def test_status_of_a_running_pod():
    machine = PodMachine(make_pod("app"))
    machine.settle()
    status = machine.status()
    assert (status["phase"], status["podIP"], status["podIPs"], status["qosClass"]) == (
        "Running",
        "10.1.0.2",
        [{"ip": "10.1.0.2"}],
        "BestEffort",
    )
    assert set(conditions(status).values()) == {"True"}
    (app,) = status["containerStatuses"]
    assert (app["ready"], app["started"], app["restartCount"], app["containerID"]) == (
        True,
        True,
        0,
        "containerd://app-0",
    )
    assert app["state"] == {"running": {"startedAt": "2026-01-02T03:04:05Z"}}


def test_status_of_an_ephemeral_container():
    machine = PodMachine(make_pod("app"))
    machine.pod["spec"]["ephemeralContainers"] = [{"name": "debug", "image": "x:1"}]
    assert machine.status()["ephemeralContainerStatuses"][0]["state"] == {"waiting": {"reason": "ContainerCreating"}}
    machine.settle()
    machine.end("debug", 3)
    status = machine.status()
    (debug,) = status["ephemeralContainerStatuses"]
    assert (debug["state"]["terminated"]["exitCode"], debug["ready"], "started" in debug) == (3, False, False)
    assert (status["phase"], set(conditions(status).values())) == ("Running", {"True"})


def test_a_pod_on_the_hosts_network_has_the_hosts_address():
    machine = PodMachine(make_pod("app", hostNetwork=True))
    machine.settle()
    assert machine.status()["podIP"] == "10.0.0.1"


def test_readiness_depends_on_probes_and_gates():
    machine = PodMachine(make_pod("app", readinessGates=[{"conditionType": "example.com/gate"}]))
    machine.settle()
    machine.health["app-0"] = Health(started=True, ready=False)
    status = machine.status()
    assert conditions(status)["ContainersReady"] == "False"
    unready = next(c for c in status["conditions"] if c["type"] == "Ready")
    assert unready["message"] == "containers with unready status: [app]"
    machine.health["app-0"] = Health()
    assert conditions(machine.status())["ContainersReady"] == "True"
    assert conditions(machine.status())["Ready"] == "False"
    machine.pod["status"] = {"conditions": [{"type": "example.com/gate", "status": "True"}]}
    assert conditions(machine.status())["Ready"] == "True"


def test_a_container_with_probes_is_not_ready_before_their_first_result():
    machine = PodMachine(
        make_pod({"name": "a", "readinessProbe": {"exec": {}}}, {"name": "b", "startupProbe": {"exec": {}}}, "c")
    )
    machine.settle()
    machine.pod["status"] = machine.status()
    machine.delete()
    containers = machine.status()["containerStatuses"]
    assert [(c["started"], c["ready"]) for c in containers] == [(True, False), (False, False), (True, True)]


def test_a_container_that_starts_after_the_deletion_is_not_ready():
    machine = PodMachine(make_pod("app"))
    machine.pod["status"] = machine.status()
    machine.settle()
    assert machine.status()["containerStatuses"][0]["ready"]
    machine.delete()
    assert not machine.status()["containerStatuses"][0]["ready"]
    assert conditions(machine.status())["Ready"] == "False"


def test_a_crash_loop_has_a_reason_and_the_last_state():
    machine = PodMachine(make_pod("app"))
    machine.settle()
    machine.end("app", 3)
    assert machine.status()["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 3
    machine.settle()
    machine.end("app", 4)
    status = machine.status()
    (app,) = status["containerStatuses"]
    assert app["state"]["waiting"]["reason"] == "CrashLoopBackOff"
    assert app["state"]["waiting"]["message"] == "back-off 10s restarting failed container=app pod=web_default(u1)"
    assert app["lastState"]["terminated"]["exitCode"] == 4
    assert (app["restartCount"], status["phase"]) == (1, "Running")


def test_status_after_a_signal():
    machine = PodMachine(make_pod("app", restartPolicy="Never"))
    machine.settle()
    machine.end("app", 137)
    machine.settle()
    terminated = machine.status()["containerStatuses"][0]["state"]["terminated"]
    assert (terminated["exitCode"], terminated["reason"]) == (137, "Error")


def test_phases_of_jobs():
    for codes, phase in (((0, 0), "Succeeded"), ((0, 1), "Failed")):
        machine = PodMachine(make_pod("a", "b", restartPolicy="Never"))
        machine.settle()
        machine.end("a", codes[0])
        assert machine.status()["phase"] == "Running"
        machine.end("b", codes[1])
        machine.settle()
        status = machine.status()
        assert status["phase"] == phase
        ready = next(c for c in status["conditions"] if c["type"] == "Ready")
        assert ready["reason"] == {"Succeeded": "PodCompleted", "Failed": "PodFailed"}[phase]


def test_status_without_an_image():
    report = Report(PodMachine(make_pod("app")).runtime, waiting={"app": Waiting("ErrImagePull", "no such host")})
    (app,) = build_pod_status(make_pod("app"), report, START)["containerStatuses"]
    assert app["state"] == {"waiting": {"reason": "ErrImagePull", "message": "no such host"}}


def test_status_of_containers_that_the_runtime_does_not_have():
    machine = PodMachine(make_pod("app"))
    machine.pod["spec"]["initContainers"] = [{"name": "init", "image": "x:1"}]
    machine.delete()
    machine.settle()
    status = machine.status()
    assert (status["phase"], status["containerStatuses"][0]["state"]) == (
        "Failed",
        {"waiting": {"reason": "PodInitializing"}},
    )
    machine.pod["status"] = {"containerStatuses": [{"name": "app", "state": {"running": {}}}]}
    assert machine.status()["containerStatuses"][0]["state"]["terminated"]["reason"] == "ContainerStatusUnknown"


def test_the_phase_becomes_failed_after_all_containers_have_ended():
    machine = PodMachine(make_pod("app"))
    machine.settle()
    ending = Ending("Evicted", "low on memory")
    machine.publish()
    assert build_pod_status(machine.pod, Report(machine.runtime, ending=ending), START)["phase"] == "Running"
    machine.end("app", 0)
    assert build_pod_status(machine.pod, Report(machine.runtime, ending=ending), START)["phase"] == "Running"
    failed = build_pod_status(machine.pod, Report(machine.runtime, ending=ending, ended=True), START)
    assert (failed["phase"], failed["reason"], failed["message"]) == ("Failed", "Evicted", "low on memory")


def test_transition_times_change_only_with_the_condition():
    machine = PodMachine(make_pod("app"))
    machine.settle()
    first = machine.publish()
    machine.sleep(60)
    assert machine.status()["conditions"] == first["conditions"]
    machine.health["app-0"] = Health(ready=False)
    changed = {c["type"]: c["lastTransitionTime"] for c in machine.status()["conditions"]}
    assert changed["Ready"] == "2026-01-02T03:05:05Z"
    assert changed["Initialized"] == "2026-01-02T03:04:05Z"


def test_init_containers_are_ready_after_success_and_sidecars_while_they_run():
    machine = PodMachine(make_pod("app", init=({"name": "side", "restartPolicy": "Always"}, "one")))
    machine.settle()
    machine.end("one")
    machine.settle()
    side, one = machine.status()["initContainerStatuses"]
    assert (side["ready"], side["started"], one["ready"], one["started"]) == (True, True, True, False)


def test_the_patch_contains_only_changes():
    machine = PodMachine(make_pod("app"))
    machine.settle()
    status = machine.status()
    machine.pod["status"] = {
        **status,
        "conditions": [*status["conditions"], {"type": "example.com/gate", "status": "True"}],
        "podIPs": [{"ip": "10.9.9.9"}],
        "startTime": status["startTime"],
    }
    assert build_status_patch(machine.pod, status) == {
        "status": {"podIPs": [{"$patch": "replace"}, {"ip": "10.1.0.2"}]}
    }
    machine.publish()
    assert build_status_patch(machine.pod, machine.status()) is None


def test_the_patch_ignores_fields_that_the_api_omits():
    machine = PodMachine(make_pod("app"))
    machine.settle()
    status = machine.publish()
    for entry in status["containerStatuses"]:
        entry.pop("lastState")
    assert build_status_patch(machine.pod, PodMachine.status(machine)) is None


def test_the_patch_does_not_revert_a_final_phase():
    """Another client has set the phase after the kubelet had built its status."""
    machine = PodMachine(make_pod("app"))
    machine.settle()
    status = machine.publish()
    machine.pod["status"] = {**status, "phase": "Failed"}
    assert build_status_patch(machine.pod, status) is None


def test_the_patch_removes_old_reasons_and_messages():
    machine = PodMachine(make_pod("app"))
    machine.publish()
    machine.settle()
    patch = build_status_patch(machine.pod, machine.status())
    ready = next(c for c in patch["status"]["conditions"] if c["type"] == "Ready")
    assert (ready["status"], ready["reason"], ready["message"]) == ("True", None, None)


def test_a_container_without_another_attempt_is_not_waiting():
    machine = PodMachine(make_pod("app", restartPolicy="Never"))
    machine.settle()
    machine.end("app", 128)
    report = Report(machine.runtime, waiting={"app": Waiting("RunContainerError", "no such program")})
    status = build_pod_status(machine.pod, report, START)
    assert list(status["containerStatuses"][0]["state"]) == ["terminated"]


def test_the_patch_keeps_the_stored_qos_class():
    machine = PodMachine(make_pod("app"))
    machine.settle()
    machine.publish()["qosClass"] = "Burstable"
    assert build_status_patch(machine.pod, machine.status()) is None


def test_a_pod_has_one_address_of_each_family():
    machine = PodMachine(make_pod("app"))
    machine.settle()
    sandbox = replace(machine.runtime.sandbox, ips=("10.1.0.2", "10.2.0.2", "fd00::2", "fd01::2"))
    machine.runtime = replace(machine.runtime, sandboxes=(sandbox,))
    assert machine.status()["podIPs"] == [{"ip": "10.1.0.2"}, {"ip": "fd00::2"}]
