"""The comparison of our kubelet with upstream's finds differences, and its record is complete."""

import json

import yaml

from tests.runners.pod_scenarios.__main__ import DIFFERENCES, RECORD, SCENARIOS
from tests.runners.pod_scenarios.summary import list_differences, summarize
from tests.support.fakes.pod_machine import PodMachine, make_pod


def test_each_scenario_has_a_record_without_a_timeout() -> None:
    recorded = json.loads(RECORD.read_text())["scenarios"]
    assert recorded.keys() == {"node", *yaml.safe_load(SCENARIOS.read_text())}
    assert not [name for name, lines in recorded.items() if any("result=timeout" in line for line in lines)]


def test_another_exit_code_is_a_difference_and_another_time_is_none() -> None:
    def play(exit_code: int, after_s: float) -> list[str]:
        machine = PodMachine(make_pod(restartPolicy="Never"))
        machine.settle()
        machine.sleep(after_s)
        machine.end("app", exit_code)
        machine.settle()
        machine.publish()
        return summarize({"checkpoints": [("gone", machine.pod)], "versions": [machine.pod], "events": []})

    rules = yaml.safe_load(DIFFERENCES.read_text())
    assert list_differences(play(1, 0), play(1, 60), rules, "test") == []
    assert [line[:17] for line in list_differences(play(1, 0), play(2, 0), rules, "test")] == [
        "-gone: app.state=",
        "+gone: app.state=",
    ]
