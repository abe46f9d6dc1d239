"""A pod that ends during its start, and the pods that the runtime has. Upstream's specs of 1.36 check both."""

import asyncio
import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, MagicMock

from prometheus_client import CollectorRegistry

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.kubelet.pods.decisions.actions import StartContainer
from k8sfromscratch.components.kubelet.pods.pod_actions import PodActions
from k8sfromscratch.components.kubelet.server.http_api import KubeletApi
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, PodRuntime, Sandbox
from k8sfromscratch.node_interfaces.cri.interface import PodIdentity
from tests.support.fakes.pod_machine import make_pod
from tests.support.faults.virtual import run_virtual

NOW = datetime(2026, 1, 1, tzinfo=UTC)


def test_the_runtime_finishes_a_start_that_has_begun(tmp_path: Path) -> None:
    started = []

    async def start(container_id: str) -> None:
        await asyncio.sleep(2)
        started.append(container_id)

    async def main(env: Env) -> None:
        runtime = AsyncMock(start_container=start, create_container=AsyncMock(return_value="id"))
        actions: Any = PodActions(MagicMock(runtime=runtime))
        actions._image = actions._config = AsyncMock()
        actions._sandbox_config = lambda *_: MagicMock(log_directory=str(tmp_path))
        found = PodRuntime((Sandbox("sandbox", 0, True, NOW),))
        starting = actions.start_container(make_pod({"name": "app"}), found, StartContainer("app", "regular", 0))
        task = asyncio.create_task(starting)
        await asyncio.sleep(1)
        task.cancel()
        await asyncio.wait([task])
        assert task.cancelled()

    run_virtual(main)
    assert started == ["id"]


def test_only_pods_that_run_are_listed_as_running() -> None:
    web, ended = (PodIdentity(uid=f"{name}-1", name=name, namespace="a") for name in ("web", "ended"))
    runtime = AsyncMock()
    runtime.list_sandboxes.return_value = [(web, Sandbox("1", 0, True, NOW)), (ended, Sandbox("2", 0, False, NOW))]
    runtime.list_containers.return_value = [
        (web, Container("3", "init", "1", 0, ContainerState.EXITED, NOW)),
        (web, Container("4", "app", "1", 0, ContainerState.RUNNING, NOW, image="nginx")),
    ]
    parts: Any = (None, runtime, None, AsyncMock(), Env(), CollectorRegistry(), {}, None)
    response: Any = asyncio.run(KubeletApi(*parts).handle(Request("GET", "/runningpods/")))
    (pod,) = json.loads(response.body)["items"]
    assert pod["metadata"] == {"name": "web", "namespace": "a", "uid": "web-1"}
    assert pod["spec"]["containers"] == [{"name": "app", "image": "nginx", "resources": {}}]
