"""The usage of pods that kubelets report."""

import asyncio
from datetime import timedelta

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.nodes.kubelet import NO_KUBELETS
from k8sfromscratch.components.apiserver.nodes.node_usage import NodeUsage
from k8sfromscratch.core.telemetry.metrics.usage import NodeReading, Reading
from tests.support.fakes.views import MemoryView
from tests.support.faults.virtual import run_virtual


def test_a_node_cannot_report_the_usage_of_other_pods(monkeypatch: pytest.MonkeyPatch) -> None:
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    view = MemoryView(
        *({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": ready} for name in ("n1", "n2")),
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "namespace": "a"}, "spec": {"nodeName": "n1"}},
    )

    async def main(env: Env) -> None:
        async def read_node(session: object, name: str) -> NodeReading:
            now = env.clock.now()
            container = Reading(now, 1.0, {"n1": 100, "n2": 999}[name], now - timedelta(minutes=1))
            return NodeReading(Reading(now), {("a", pod, "c"): container for pod in ("web", "unknown")})

        async with asyncio.TaskGroup() as tasks:
            started = []
            usage = NodeUsage(NO_KUBELETS, view, env, lambda run: started.append(tasks.create_task(run())))
            monkeypatch.setattr(usage, "_read_node", read_node)
            pods = (await usage.read()).pods
            started[0].cancel()
        assert {key: containers["c"].memory_bytes for key, containers in pods.items()} == {("a", "web"): 100}

    run_virtual(main)
