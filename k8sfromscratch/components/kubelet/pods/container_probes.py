"""Starts and stops the probes of a pod's running containers, with one `Prober` per container."""

import asyncio
from collections.abc import Callable, Iterator
from functools import partial

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.components.kubelet.pods.context import Context
from k8sfromscratch.components.kubelet.pods.decisions.container_status import list_container_statuses
from k8sfromscratch.components.kubelet.probes.decisions.probes import Kind
from k8sfromscratch.components.kubelet.probes.handlers import Target
from k8sfromscratch.components.kubelet.probes.prober import Prober
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, Health, PodRuntime


class ContainerProbes:
    """The probes of one pod."""

    def __init__(self, context: Context, changed: Callable[[], None]) -> None:
        self._context = context
        self._on_change = changed
        self._probers: dict[str, Prober] = {}

    def follow(self, pod: Object, runtime: PodRuntime, tasks: asyncio.TaskGroup, *, ending: bool) -> None:
        """Starts probes for new containers, and stops those of ended containers.

        `ending` is true if the pod's containers are being stopped. Then only readiness probes continue until each
        container has ended, since Services may still send clients to the pod.
        """
        running = {c.id: c for c in runtime.containers if c.state is ContainerState.RUNNING}
        for container_id in [i for i in self._probers if i not in running]:
            self._probers.pop(container_id).stop()
        for container_id, container in running.items():
            body = spec.find_container(pod, container.name)
            if (
                container_id not in self._probers
                and body is not None
                and any(body.get(f"{kind}Probe") for kind in ("startup", "liveness", "readiness"))
            ):
                self._probers[container_id] = self._start(pod, body, container, runtime, tasks)
        if ending:
            for prober in self._probers.values():
                prober.stop(("startup", "liveness"))

    def health(self) -> dict[str, Health]:
        return {container_id: prober.health for container_id, prober in self._probers.items()}

    def results(self) -> Iterator[tuple[str, Kind, bool, int]]:
        """Yields (name of the container, kind, success, number of results) for the running containers."""
        for prober in self._probers.values():
            for (kind, is_successful), count in prober.results.items():
                yield prober.container_name, kind, is_successful, count

    def stop_all(self) -> None:
        for prober in self._probers.values():
            prober.stop()
        self._probers.clear()

    def _start(
        self, pod: Object, body: Object, container: Container, runtime: PodRuntime, tasks: asyncio.TaskGroup
    ) -> Prober:
        sandbox = runtime.sandbox
        ips = self._context.host_ips if spec.is_on_host_network(pod) else sandbox.ips if sandbox is not None else ()
        prober = Prober(
            Target(body, container.id, ips[0] if ips else ""),
            container,
            self._context.handlers,
            self._context.env,
            known=_known_health(pod, container.id),
            changed=self._on_change,
            warn=partial(self._context.events.event, pod, "Warning", field_path=spec.field_path(pod, container.name)),
        )
        prober.start(tasks)
        return prober


def _known_health(pod: Object, container_id: str) -> Health | None:
    """Returns the container's health from the API, if an earlier kubelet has reported it."""
    for entry in list_container_statuses(pod):
        if str(entry.get("containerID", "")).endswith(container_id):
            return Health(bool(entry.get("started")), bool(entry.get("ready")))
    return None
