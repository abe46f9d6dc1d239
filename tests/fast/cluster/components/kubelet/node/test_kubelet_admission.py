"""Concurrency of pod admission. `components.kubelet.decisions.admission` defines the reasons of rejections."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from prometheus_client import CollectorRegistry

from k8sfromscratch.components.kubelet.decisions.admission import NodePolicy
from k8sfromscratch.components.kubelet.devices.manager import DeviceManager
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.node.admission import Admission
from k8sfromscratch.components.kubelet.node_resources.managers import NodeResources
from tests.support.fakes.pod_machine import make_pod


def make_resources() -> NodeResources:
    measurements = Measurements(CollectorRegistry())
    return NodeResources(DeviceManager(Path(), "", measurements), measurements)


def test_a_running_pod_does_not_wait_for_the_admission_of_another():
    """After a restart of the kubelet, an admission may wait for an apiserver that is not available."""

    async def main() -> None:
        reporter: Any = SimpleNamespace(node=None, current_node=asyncio.Event().wait)
        events: Any = None
        pods: Any = SimpleNamespace(list=list)
        admission = Admission(pods, reporter, NodePolicy(), events, make_resources())
        judged = asyncio.create_task(admission.judge(make_pod(), has_sandbox=False))
        await asyncio.sleep(0)
        assert await asyncio.wait_for(admission.judge(make_pod(), has_sandbox=True), 60) is None
        assert not judged.done()
        judged.cancel()

    asyncio.run(main())


def test_the_oldest_of_several_new_pods_is_judged_first():
    """Only one of them fits. Their workers ask in any order, because each first waits for the runtime."""

    async def main() -> None:
        node = {"metadata": {"name": "node-1"}, "status": {"allocatable": {"cpu": "8", "memory": "8Gi", "pods": "1"}}}

        async def current_node() -> Any:
            return node

        known: list[Any] = []
        reporter: Any = SimpleNamespace(node=node, current_node=current_node, pressure=frozenset(), is_stopping=False)
        events: Any = None
        pods: Any = SimpleNamespace(list=lambda: known)
        admission = Admission(pods, reporter, NodePolicy(), events, make_resources())
        for number in range(4):
            pod = make_pod()
            pod["metadata"] = {**pod["metadata"], "name": f"pod-{number}", "uid": f"uid-{number}"}
            pod["metadata"]["creationTimestamp"] = f"2026-01-01T00:00:0{9 - number // 2}Z"
            known.append(pod)
            admission.expect(pod)
        # The creation time has seconds. Pods 2 and 3 were created in the same one, and 2 arrived earlier.
        judged = [asyncio.create_task(admission.judge(pod, has_sandbox=False)) for pod in known[:2]]
        await asyncio.sleep(0)
        assert not any(task.done() for task in judged)
        last = asyncio.create_task(admission.judge(known[3], has_sandbox=False))
        await asyncio.sleep(0)
        assert not last.done()
        assert await asyncio.wait_for(admission.judge(known[2], has_sandbox=False), 60) is None
        endings = await asyncio.wait_for(asyncio.gather(last, *judged), 60)
        assert [ending and ending.reason for ending in endings] == ["OutOfpods"] * 3

    asyncio.run(main())


def test_a_pod_without_a_decision_does_not_stop_younger_ones():
    async def main() -> None:
        node = {"metadata": {"name": "node-1"}, "status": {"allocatable": {"cpu": "8", "memory": "8Gi", "pods": "9"}}}
        reporter: Any = SimpleNamespace(node=node, pressure=frozenset(), is_stopping=False)
        events: Any = None
        pods: Any = SimpleNamespace(list=list)
        admission = Admission(pods, reporter, NodePolicy(), events, make_resources())
        old, young = make_pod(), make_pod()
        old["metadata"], young["metadata"] = {**old["metadata"], "uid": "old"}, {**young["metadata"], "uid": "young"}
        admission.expect(old)
        admission.expect(young)
        judged = asyncio.create_task(admission.judge(young, has_sandbox=False))
        await asyncio.sleep(0)
        assert not judged.done()
        admission.skip("old")
        assert await asyncio.wait_for(judged, 60) is None

    asyncio.run(main())
