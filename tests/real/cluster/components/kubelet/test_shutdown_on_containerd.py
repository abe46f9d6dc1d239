"""Pods end before the machine stops. tests/search/provisioner/lab/nodes/test_lab_shutdown.py does the same with a machine that really stops."""

from dataclasses import replace

import pytest

from k8sfromscratch.api.registry import NODES
from k8sfromscratch.components.kubelet import shutdown
from k8sfromscratch.components.kubelet.pressure.decisions.shutdown import ShutdownPeriods

SLOW_END = "trap 'sleep 0.5; exit 0' TERM; sleep 1000 & wait"


def test_pods_end_before_the_machine_stops(run_story, monkeypatch: pytest.MonkeyPatch):
    machine = {"stops": False}

    async def is_stopping() -> bool:
        return machine["stops"]

    monkeypatch.setattr(shutdown, "is_machine_stopping", is_stopping)

    async def story(made):
        await made.stop_kubelet()
        made.options = replace(made.options, shutdown=ShutdownPeriods(60, 20))
        await made.start_kubelet()
        await made.create("web", {"name": "app", "command": ["sh", "-c", SLOW_END]}, terminationGracePeriodSeconds=30)
        await made.running("web")
        await made.stop_kubelet()
        await made.start_kubelet()
        await made.create("late")
        await made.running("late")
        web = await made.pod("web")
        assert web["status"]["containerStatuses"][0]["restartCount"] == 0, "a restart of the kubelet ends no pod"

        machine["stops"] = True
        await made.stop_kubelet()
        assert (await made.pod("late"))["status"]["phase"] == "Failed"
        status = (await made.pod("web"))["status"]
        assert (status["phase"], status["reason"]) == ("Failed", "Terminated")
        assert status["message"] == "Pod was terminated in response to imminent node shutdown."
        assert status["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 0
        assert {"DisruptionTarget"} <= {c["type"] for c in status["conditions"] if c["status"] == "True"}
        conditions = (await made.client.get(NODES, "n1"))["status"]["conditions"]
        (ready,) = (c for c in conditions if c["type"] == "Ready")
        assert (ready["status"], ready["message"]) == ("False", "node is shutting down")
        machine["stops"] = False
        await made.start_kubelet()  # removes the pods

    run_story(story)
