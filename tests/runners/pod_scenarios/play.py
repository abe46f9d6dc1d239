"""Plays one scenario of `scenarios.yaml`, whose first lines describe the steps."""

import asyncio
import copy
import errno
import json
import os
from collections.abc import Callable
from typing import Any

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.registry import CONFIG_MAPS, PODS
from k8sfromscratch.components.kubelet.pods.decisions.container_status import find_container_status
from k8sfromscratch.node_interfaces.cri.cri import CriRuntime
from tests.runners.pod_scenarios.node import PROBE_PORT, Node, until
from tests.support.programs.kubelet_files import NODE

STEP_TIMEOUT_S = 400.0
QUIET_S = 4.0
"""Upstream reports some changes in several parts. A step ends if nothing was reported for this time."""
SCRIPT = 'trap "${1-exit 0}" TERM; (read code </gate/$0; exit $code) & wait $!'
"""Runs until the step `exit` writes an exit code into a pipe. `$0` is the container's name."""


class Play:
    """One scenario on a node."""

    def __init__(self, node: Node, name: str, scenario: Object) -> None:
        self._node, self._name = node, name
        self._scenario = json.loads(json.dumps(scenario).replace("REGISTRY", node.registry))
        self._gate = node.directory / "gates" / name
        self._first = 0
        """The number of versions before the last action. Steps that wait ignore them."""
        self._checkpoints: list[tuple[str, Object | None]] = []

    async def run(self, starting: asyncio.Semaphore) -> Object:
        """Returns the pod after each step that waits, all its versions, and its events.

        The pod is None if the step has timed out. `starting` limits the pods that start at the same time.
        """
        for path, code in self._scenario.get("answers", {}).items():
            self._node.answers[f"/{self._name}/{path}"] = [code]
        self._gate.mkdir(parents=True)
        if self._scenario.get("has-config-map"):
            await self._do("create-config-map")
        first, *steps = self._scenario["steps"]
        try:
            async with starting:
                await self._node.client.create(PODS, self._build_pod())
                await self._wait(first)
            for step in steps:
                await self._do(step)
            if self._name not in self._node.gone:
                await self._do("delete")
                await self._wait("gone")
        except TimeoutError:
            print(f"{self._name}: timed out after the steps {[step for step, _ in self._checkpoints]}", flush=True)
        return {"checkpoints": self._checkpoints, "versions": self._versions, "events": self._events}

    @property
    def _versions(self) -> list[Object]:
        return self._node.versions.setdefault(self._name, [])

    @property
    def _events(self) -> list[Object]:
        return self._node.events.setdefault(self._name, [])

    def _build_pod(self) -> Object:
        defaults = {"containers": [{}], "terminationGracePeriodSeconds": 600, "automountServiceAccountToken": False}
        spec = {**defaults, **copy.deepcopy(self._scenario.get("spec", {})), "nodeName": NODE}
        spec["volumes"] = [*spec.get("volumes", ()), {"name": "gate", "hostPath": {"path": str(self._gate)}}]
        for key in ("initContainers", "containers"):
            spec[key] = [self._complete(container) for container in spec.get(key, ())]
        return {"metadata": {"name": self._name, "namespace": "default"}, "spec": spec}

    def _complete(self, container: Object) -> Object:
        name = container.get("name", "app")
        os.mkfifo(self._gate / name)
        (self._gate / name).chmod(0o666)
        probes = [body for key, body in container.items() if key.endswith("Probe")]
        for probe in probes:
            probe |= {"periodSeconds": 2, "timeoutSeconds": 60, "failureThreshold": 1, **probe}
        for handler in (*probes, *container.get("lifecycle", {}).values()):
            if request := handler.get("httpGet"):
                request |= {"host": "127.0.0.1", "port": PROBE_PORT, **request}
                request["path"] = f"/{self._name}/{request['path']}"
        mounts = [*container.get("volumeMounts", ()), {"name": "gate", "mountPath": "/gate"}]
        defaults = {"image": "busybox", "imagePullPolicy": "IfNotPresent", "command": ["sh", "-c", SCRIPT, name]}
        return {**defaults, **container, "name": name, "volumeMounts": mounts}

    async def _do(self, step: Any) -> None:
        node, name, versions = self._node, self._name, len(self._versions)
        match step if isinstance(step, dict) else step.split():
            case {"patch": patch}:
                subresource = step.get("subresource")
                await node.client.patch(PODS, name, patch, "default", patch_type="strategic", subresource=subresource)
            case ["exit", container, code]:
                await until(lambda: self._write_pipe(container, code), STEP_TIMEOUT_S)
            case ["delete", *grace_s]:
                await node.client.delete(PODS, name, "default", grace_period_s=int(grace_s[0]) if grace_s else None)
            case ["answer", path, *codes]:
                node.answers[f"/{name}/{path}"] = [int(code) for code in codes]
            case ["create-config-map"]:
                metadata = {"name": name, "namespace": "default"}
                await node.client.create(CONFIG_MAPS, {"metadata": metadata, "data": {"key": "value"}})
            case ["kill-sandbox"]:
                runtime = CriRuntime(node.containerd.endpoint)
                ((_, sandbox),) = await runtime.list_sandboxes(self._versions[0]["metadata"]["uid"])
                await runtime.close()
                await asyncio.to_thread(node.containerd.kill_sandbox, sandbox.id)
            case _:
                await self._wait(step)
                return
        self._first = max(versions - 1, 0)

    def _write_pipe(self, container: str, code: str) -> bool:
        """Returns false if the container does not read yet."""
        try:
            pipe = os.open(self._gate / container, os.O_WRONLY | os.O_NONBLOCK)
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise
            return False
        with open(pipe, "w") as stream:
            stream.write(f"{code}\n")
        return True

    async def _wait(self, step: str) -> None:
        """Waits for a condition, and notes the last version that fulfills it. Raises TimeoutError."""
        holds = self._parse_condition(step.split())
        self._checkpoints.append((step, None))
        await until(lambda: any(map(holds, self._versions[self._first :])), STEP_TIMEOUT_S)
        count = 0
        while count < (count := len(self._versions) + len(self._events)) and holds(self._versions[-1]):
            await asyncio.sleep(QUIET_S)
        self._checkpoints[-1] = step, next(filter(holds, reversed(self._versions)))

    def _parse_condition(self, words: list[str]) -> Callable[[Object], object]:
        match words:
            case ["gone"]:
                return lambda _: self._name in self._node.gone
            case ["phase", phase]:
                return lambda pod: status_of(pod).get("phase") == phase
            case ["is", condition]:
                return lambda pod: is_condition_true(pod, condition)
            case ["not", condition]:
                return lambda pod: status_of(pod).get("startTime") and not is_condition_true(pod, condition)
            case ["requests", name, cpu]:
                return lambda pod: find_container_status(pod, name).get("resources") == {"requests": {"cpu": cpu}}
            case ["event", reason]:
                return lambda pod: status_of(pod).get("startTime") and any(e["reason"] == reason for e in self._events)
            case [("running" | "terminated" | "waiting") as state, name, *wanted]:
                return lambda pod: _has_state(find_container_status(pod, name), state, wanted)
        raise ValueError(f"scenario {self._name}: unknown step {' '.join(words)!r}")


def _has_state(status: Object, state: str, wanted: list[str]) -> bool:
    """`wanted` can contain the reason, the restart count, and the words `ready` and `started`."""
    found = status.get("state", {}).get(state)
    flags = [flag for flag in ("ready", "started") if status.get(flag)]
    return found is not None and {*wanted} <= {found.get("reason"), str(status["restartCount"]), *flags}
