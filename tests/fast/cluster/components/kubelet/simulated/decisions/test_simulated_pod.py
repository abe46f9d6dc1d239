"""What simulated pods do, by their annotations: the status over time, without a cluster."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from k8sfromscratch.components.kubelet.pods.decisions.status import build_pod_status
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import (
    PREFIX,
    ExecAnswer,
    InvalidBehavior,
    behavior_of,
)
from k8sfromscratch.components.kubelet.simulated.decisions.pod import SimulatedPod

START = datetime(2026, 1, 1, tzinfo=UTC)


def make_pod(settings: dict[str, str], policy: str = "Always", **spec: Any) -> dict[str, Any]:
    return {
        "metadata": {
            "name": "p",
            "namespace": "default",
            "uid": "u",
            "annotations": {f"{PREFIX}{name}": value for name, value in settings.items()},
        },
        "spec": {"restartPolicy": policy, "containers": [{"name": "c", "image": "i"}], **spec},
    }


class Timeline:
    """Steps a pod at each moment that it asks for, as a node does."""

    def __init__(self, pod: dict[str, Any]) -> None:
        self.pod, self.now = pod, START
        self.simulated = SimulatedPod(pod, ("10.0.0.2",), ("172.18.0.2",))
        self.problems: set[str] = set()
        self._step()

    def _step(self) -> None:
        step = self.simulated.step(self.pod, self.now)
        self.pod = {**self.pod, "status": build_pod_status(self.pod, step.report, self.now)}
        self.wake_at = step.wake_at
        self.problems |= set(step.problems)
        assert step.wake_at is None or step.wake_at > self.now

    def at(self, seconds: float) -> "Timeline":
        end = START + timedelta(seconds=seconds)
        while self.wake_at is not None and self.wake_at <= end:
            self.now = self.wake_at
            self._step()
        self.now = end
        self._step()
        return self

    @property
    def state(self) -> str:
        """The phase, the state of the container, whether it is ready, and its restarts."""
        status = self.pod["status"]
        (container,) = status["containerStatuses"]
        ((kind, details),) = container["state"].items()
        ready = " ready" if container["ready"] else ""
        return f"{status['phase']} {details.get('reason', kind)}{ready} {container['restartCount']}"


@pytest.mark.parametrize(
    ("settings", "policy", "states"),
    [
        ({}, "Always", {0: "Running running ready 0", 9999: "Running running ready 0"}),
        ({}, "Never", {0: "Running running ready 0", 0.9: "Running running ready 0", 1: "Succeeded Completed 0"}),
        ({}, "OnFailure", {1: "Succeeded Completed 0"}),
        ({"run-s": "never"}, "Never", {9999: "Running running ready 0"}),
        ({"start-s": "5"}, "Always", {0: "Pending ContainerCreating 0", 5: "Running running ready 0"}),
        ({"ready-s": "3"}, "Always", {2: "Running running 0", 3: "Running running ready 0"}),
        ({"ready-s": "never"}, "Always", {9999: "Running running 0"}),
        ({"start-error": "ImagePullBackOff"}, "Never", {0: "Pending ImagePullBackOff 0", 99: "Pending ImagePullBackOff 0"}),
        ({"exit-code": "3"}, "Never", {0: "Running running ready 0", 1: "Failed Error 0"}),
        ({"exit-code": "137", "exit-reason": "OOMKilled"}, "Never", {1: "Failed OOMKilled 0"}),
        # The first restart is immediate; the next ones wait 10 s and 20 s.
        (
            {"exit-code": "1", "run-s": "2"},
            "Always",
            {
                2: "Running running ready 1",
                4: "Running CrashLoopBackOff 1",
                14: "Running running ready 2",
                16: "Running CrashLoopBackOff 2",
                36: "Running running ready 3",
            },
        ),
        ({"failures": "1"}, "Always", {1: "Running running ready 1", 9999: "Running running ready 1"}),
        ({"failures": "1"}, "OnFailure", {1: "Running running ready 1", 2: "Succeeded Completed 1"}),
        ({"failures": "1", "failures.c": "0"}, "Never", {1: "Succeeded Completed 0"}),
    ],
)  # fmt: skip
def test_annotations_define_the_states_of_a_pod(settings, policy, states):
    timeline = Timeline(make_pod(settings, policy))
    assert {seconds: timeline.at(seconds).state for seconds in states} == states


def test_init_containers_end_in_order_before_the_others_start():
    init = [{"name": "first", "image": "i"}, {"name": "second", "image": "i"}]
    timeline = Timeline(make_pod({"run-s.second": "4"}, initContainers=init))
    assert timeline.state == "Pending PodInitializing 0"
    first, second = timeline.pod["status"]["initContainerStatuses"]
    assert (*first["state"], *second["state"]) == ("terminated", "running")
    assert timeline.at(4).state == "Running running ready 0"


def test_a_deleted_pod_ends_after_the_time_of_its_annotation():
    for settings, exit_code, seconds in (({"stop-s": "7"}, 143, 7), ({"stop-s": "60"}, 137, 30), ({}, 143, 0)):
        timeline = Timeline(make_pod(settings)).at(10)
        timeline.pod["metadata"] |= {"deletionTimestamp": "2026-01-01T00:00:40Z", "deletionGracePeriodSeconds": 30}
        timeline.at(10)
        if seconds:
            assert timeline.at(10 + seconds - 1).state.startswith("Running running")
        timeline.at(10 + seconds)
        (container,) = timeline.pod["status"]["containerStatuses"]
        assert container["state"]["terminated"]["exitCode"] == exit_code, settings


def test_a_pod_that_exceeds_its_deadline_fails():
    timeline = Timeline(make_pod({"run-s": "never"}, "Never", activeDeadlineSeconds=60)).at(61)
    assert timeline.pod["status"]["reason"] == "DeadlineExceeded" and timeline.problems == {"DeadlineExceeded"}


def test_a_changed_annotation_takes_effect_on_the_running_pod():
    timeline = Timeline(make_pod({})).at(5)
    timeline.pod["metadata"]["annotations"][f"{PREFIX}ready-s"] = "never"
    assert timeline.at(6).state == "Running running 0"


def test_a_pod_continues_after_a_restart_of_the_process():
    timeline = Timeline(make_pod({"run-s": "30"})).at(40)
    before = timeline.pod["status"]
    timeline.simulated = SimulatedPod(timeline.pod, ("10.0.0.2",), ("172.18.0.2",))
    assert timeline.at(41).pod["status"] == before
    assert timeline.at(60).state == "Running running ready 2"


def test_an_invalid_annotation_is_shown_by_the_pod():
    timeline = Timeline(make_pod({"run-s": "soon"}))
    waiting = timeline.pod["status"]["containerStatuses"][0]["state"]["waiting"]
    assert waiting["reason"] == "CreateContainerConfigError"
    assert waiting["message"] == f"annotation {PREFIX}run-s: 'soon' is not a number of seconds"
    assert timeline.problems == {"Failed"}
    del timeline.pod["metadata"]["annotations"][f"{PREFIX}run-s"]
    assert timeline.at(1).state == "Running running ready 0"


@pytest.mark.parametrize(
    ("name", "value", "problem"),
    [
        ("run", "1", "unknown name; known names are start-s"),
        ("run-s.d", "1", "no container 'd'"),
        ("run-s", "nan", "number of seconds"),
        ("run-s", "-1", "number of seconds"),
        ("exit-code", "256", "whole number from 0 to 255"),
        ("cpu", "much", "quantity"),
        ("memory", "-1Gi", "quantity"),
        ("start-error", "no space", "reason"),
        ("exec", "- a", "mapping"),
        ("exec", "a: {b", "mapping"),
        ("exec", "ls 'a: b", "quotation mark"),
        ("exec", "ls: {output: a}", "unknown fields for 'ls': output"),
        ("exec", "ls: {exit-code: -1}", "from 0 to 255"),
    ],
)
def test_invalid_annotations_are_rejected(name, value, problem):
    pod = make_pod({name: value})
    with pytest.raises(InvalidBehavior, match=problem) as caught:
        behavior_of(pod, pod["spec"]["containers"][0])
    assert f"annotation {PREFIX}{name}" in str(caught.value)


def test_exec_answers_are_selected_by_the_first_words():
    text = "ls: a\nls -l: {stdout: long, exit-code: 2}\nsh -c 'echo a b': {stderr: x}\ntrue:"
    pod = make_pod({"exec": text})
    behavior = behavior_of(pod, pod["spec"]["containers"][0])
    assert behavior.answer(["ls", "/"]) == ExecAnswer("a\n")
    assert behavior.answer(["ls", "-l", "/"]) == ExecAnswer("long\n", exit_code=2)
    assert behavior.answer(["sh", "-c", "echo a b"]) == ExecAnswer(stderr="x\n")
    assert behavior.answer(["lsof"]) is None


def test_an_ephemeral_container_ends_by_itself() -> None:
    pod = make_pod({}, ephemeralContainers=[{"name": "debug", "image": "i"}])
    states = [Timeline(pod).at(s).pod["status"]["ephemeralContainerStatuses"][0]["state"] for s in (0.5, 2)]
    assert [list(state) for state in states] == [["running"], ["terminated"]]
