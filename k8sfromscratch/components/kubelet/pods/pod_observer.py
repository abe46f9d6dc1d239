"""Reads the state of one pod from the runtime with few requests.

Listing returns the sandboxes and containers, but not addresses, exit codes and times. These need one request for each
object. The observer sends it only after the object's state has changed.
"""

import asyncio
import os
from dataclasses import replace
from pathlib import Path
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.spec import find_container
from k8sfromscratch.components.kubelet.decisions.logs import LogFilter, MalformedLog, tail_offset
from k8sfromscratch.components.kubelet.log_files import open_log
from k8sfromscratch.components.kubelet.pods.context import Context
from k8sfromscratch.components.kubelet.pods.decisions.container_status import find_container_status
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, PodRuntime, Sandbox
from k8sfromscratch.core.network.families import get_version, order_families
from k8sfromscratch.node_interfaces.cri.interface import NotInRuntime

FALLBACK_LINES, FALLBACK_BYTES = 80, 2048
"""Maximum size of the log's end that replaces a missing termination message, if the container requests this."""


class PodObserver:
    """Reads and caches the state of one pod."""

    def __init__(self, context: Context, uid: str) -> None:
        self._context = context
        self._uid = uid
        self._sandboxes: dict[str, Sandbox] = {}
        self._containers: dict[str, Container] = {}

    async def observe(self, pod: Object | None = None) -> PodRuntime:
        """Returns the current state.

        `pod` defines which containers use the end of their log as message. Its status contains the resources of
        containers that an earlier kubelet has resized. Raises RuntimeFailure.
        """
        runtime = self._context.runtime
        # The order of the two lists does not matter, because the pod's worker creates nothing while it waits for them.
        listed = await asyncio.gather(runtime.list_sandboxes(self._uid), runtime.list_containers(self._uid))
        sandboxes = [await self._sandbox(sandbox) for _, sandbox in listed[0]]
        containers = [await self._container(container, pod) for _, container in listed[1]]
        self._sandboxes = {s.id: s for s in sandboxes}
        self._containers = {c.id: c for c in containers}
        return PodRuntime(tuple(sandboxes), tuple(containers))

    def note(self, container_id: str, **changes: Any) -> None:
        """Sets `resources` or `must_restart` of a container, which the runtime does not return."""
        known = self._containers.get(container_id)
        if known is not None:
            self._containers[container_id] = replace(known, **changes)

    async def _sandbox(self, listed: Sandbox) -> Sandbox:
        known = self._sandboxes.get(listed.id)
        if known is not None and known.ready == listed.ready and (known.ips or not listed.ready):
            return known
        if not listed.ready:
            return listed
        try:
            ips = await self._context.runtime.sandbox_ips(listed.id)
            # The runtime sorts them by its own rules, but a pod's first address has the family of the node's first one.
            return replace(listed, ips=order_families(ips, get_version(next(iter(self._context.host_ips), ""))))
        except NotInRuntime:
            return replace(listed, ready=False)

    async def _container(self, listed: Container, pod: Object | None) -> Container:
        known = self._containers.get(listed.id)
        if known is not None and known.state is listed.state:
            return known
        try:
            found = await self._context.runtime.container(listed.id)
        except NotInRuntime:
            return listed
        found = replace(
            found,
            sandbox_id=listed.sandbox_id,
            spec_hash=listed.spec_hash,
            resources=_reported_resources(listed, pod) if known is None else known.resources,
            must_restart=known is not None and known.must_restart,
        )
        return (
            replace(found, message=found.message or self._message(found, pod))
            if found.state is ContainerState.EXITED
            else found
        )

    def _message(self, ended: Container, pod: Object | None) -> str:
        message = self._context.volumes.termination_message(self._uid, ended.name, ended.attempt)
        container = find_container(pod, ended.name) if pod is not None else None
        if (
            message
            or container is None
            or container.get("terminationMessagePolicy") != "FallbackToLogsOnError"
            or ended.exit_code == 0
        ):
            return message
        return _read_log_end(Path(ended.log_path))


def _reported_resources(container: Container, pod: Object | None) -> Object | None:
    """Returns the resources of a container that this kubelet sees for the first time."""
    status = find_container_status(pod or {}, container.name)
    if str(status.get("containerID", "")).endswith(f"//{container.id}") and status.get("resources"):
        return dict(status["resources"])
    return container.resources


def _read_log_end(path: Path) -> str:
    try:
        with open_log(path) as stream:
            stream.seek(max(os.fstat(stream.fileno()).st_size - 4 * FALLBACK_BYTES, 0))
            data = stream.read(4 * FALLBACK_BYTES)
    except FileNotFoundError:
        return ""
    except OSError as error:
        return f"the log was not read: {error.strerror}"
    if len(data) >= 4 * FALLBACK_BYTES:
        data = data[data.find(b"\n") + 1 :]
    try:
        text = LogFilter().feed(data[tail_offset(data, FALLBACK_LINES) :])
    except MalformedLog as error:
        return str(error)
    return text[-FALLBACK_BYTES:].decode(errors="replace")
