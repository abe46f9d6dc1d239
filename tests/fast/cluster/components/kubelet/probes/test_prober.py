"""When the probes of a container run, on virtual time."""

import asyncio
from typing import Any, cast

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.probes.handlers import HandlerResult, Handlers, Target
from k8sfromscratch.components.kubelet.probes.prober import Prober
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, Health
from tests.support.faults.virtual import run_virtual

CONTAINER: dict[str, Any] = {
    "name": "app",
    "startupProbe": {"exec": {"command": ["startup"]}, "periodSeconds": 4, "failureThreshold": 10},
    "livenessProbe": {"exec": {"command": ["liveness"]}},
    "readinessProbe": {"exec": {"command": ["readiness"]}, "periodSeconds": 60},
}


class SlowProgram:
    """A program that answers after its start, which takes 10 s. `calls` has the time and the name of each probe."""

    def __init__(self) -> None:
        self.calls: list[tuple[int, str]] = []

    async def run(self, handler: str, action: dict[str, Any], target: Target, timeout_s: float) -> HandlerResult:
        time_s = round(asyncio.get_running_loop().time())
        self.calls.append((time_s, action["command"][0]))
        return HandlerResult(time_s >= 10, "it starts", "redirected" if action["command"] == ["readiness"] else "")


def test_a_container_is_ready_as_soon_as_its_startup_probe_succeeds() -> None:
    async def main(env: Env) -> None:
        program, events = SlowProgram(), list[tuple[str, str]]()
        running = Container("1", "app", "2", 0, ContainerState.RUNNING, env.clock.now(), env.clock.now())
        prober = Prober(
            Target(CONTAINER, "1", "10.244.0.2"),
            running,
            cast(Handlers, program),
            env,
            known=None,
            changed=lambda: None,
            warn=lambda reason, message: events.append((reason, message)),
        )
        async with asyncio.TaskGroup() as tasks:
            prober.start(tasks)
            await asyncio.sleep(11)
            assert program.calls == [(0, "startup"), (4, "startup"), (8, "startup")]
            assert prober.health == Health(started=False, ready=False)
            await asyncio.sleep(2)
            assert sorted(program.calls[3:]) == [(12, "liveness"), (12, "readiness"), (12, "startup")]
            assert prober.health == Health(started=True, ready=True)
            failure = ("Unhealthy", "Startup probe failed: it starts")
            assert events == [*[failure] * 3, ("ProbeWarning", "Readiness probe warning: redirected")]
            await asyncio.sleep(60)
            prober.stop()
        assert [name for _, name in program.calls].count("startup") == 4

    run_virtual(main)


def test_a_probe_that_cannot_run_has_no_result() -> None:
    class MissingProgram:
        attempts = 0

        async def run(self, *_: object) -> HandlerResult:
            MissingProgram.attempts += 1
            return HandlerResult(False, "not found", is_error=True)

    async def main(env: Env) -> None:
        messages = list[str]()
        prober = Prober(
            Target({"name": "app", "livenessProbe": CONTAINER["livenessProbe"]}, "1", "10.244.0.2"),
            Container("1", "app", "2", 0, ContainerState.RUNNING, env.clock.now(), env.clock.now()),
            cast(Handlers, MissingProgram()),
            env,
            known=None,
            changed=lambda: None,
            warn=lambda _, message: messages.append(message),
        )
        async with asyncio.TaskGroup() as tasks:
            prober.start(tasks)
            await asyncio.sleep(45)
            prober.stop()
        assert messages == ["Liveness probe errored and resulted in unknown state: not found"] * 5
        assert MissingProgram.attempts == 3 * 5
        assert prober.health == Health()

    run_virtual(main)
