"""Sandboxes wait for the network plugin."""

from types import SimpleNamespace
from typing import Any

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.pods.pod_network import wait_for_network
from k8sfromscratch.node_interfaces.cri.interface import RuntimeReadiness
from tests.support.faults.virtual import run_virtual


@pytest.mark.parametrize(("is_on_host", "earliest_s", "reasons"), [(True, 0, []), (False, 300, ["NetworkNotReady"])])
def test_a_pod_starts_within_a_second_after_the_plugin(is_on_host: bool, earliest_s: int, reasons: list[str]) -> None:
    async def scenario(env: Env) -> None:
        began_s, events = env.clock.monotonic(), []

        async def readiness() -> RuntimeReadiness:
            return RuntimeReadiness(True, env.clock.monotonic() - began_s >= 300)

        context: Any = SimpleNamespace(
            env=env,
            runtime=SimpleNamespace(readiness=readiness),
            events=SimpleNamespace(event=lambda _pod, _kind, reason, _message: events.append(reason)),
        )
        await wait_for_network(context, {"spec": {"hostNetwork": is_on_host}})
        assert 0 <= env.clock.monotonic() - began_s - earliest_s <= 1 and events == reasons

    run_virtual(scenario)
