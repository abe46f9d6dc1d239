"""Reports the state of the Ingresses: problems in events, and addresses in the status. Only the leader does this."""

import asyncio
import contextlib
import logging
from collections.abc import Mapping, Sequence

from k8sfromscratch.api.errors import ApiError, Conflict, NotFound
from k8sfromscratch.api.objects import Object, key_of, status_of
from k8sfromscratch.api.registry import INGRESSES
from k8sfromscratch.client import Client, EventRecorder
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.ingress.decisions.ingresses.routes import REJECTED, Problem

log = logging.getLogger(__name__)

COMPONENT = "nginx-ingress-controller"
"""Source of the events."""
RETRY_S = 1.0


class IngressReporter:
    """Reports the state that `publish` has received last. A new leader reports all problems again."""

    def __init__(self, env: Env) -> None:
        self._env = env
        self._ingresses: Sequence[Object] = ()
        self._problems: Mapping[str, list[Problem]] = {}
        self._addresses: list[dict[str, str]] | None = None
        self._changed = asyncio.Event()

    def publish(
        self,
        ingresses: Sequence[Object],
        problems: Mapping[str, list[Problem]],
        addresses: list[dict[str, str]] | None,
    ) -> None:
        """`problems` are those of each Ingress, by `NAMESPACE/NAME`. If `addresses` is None, the statuses stay."""
        self._ingresses, self._problems, self._addresses = ingresses, problems, addresses
        self._changed.set()

    async def run(self, client: Client) -> None:
        """Reports each new state until canceled."""
        recorder = EventRecorder(client, COMPONENT, self._env)
        reported: dict[str, tuple[int, list[Problem]]] = {}
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(recorder.run())
            while True:
                self._changed.clear()
                reported = self._emit(recorder, reported)
                try:
                    await self._write_statuses(client)
                    await self._changed.wait()
                except (ApiError, TransportError) as error:
                    log.warning("cannot write the status of an Ingress: %s; retrying", error)
                    await asyncio.sleep(RETRY_S)

    def _emit(
        self, recorder: EventRecorder, before: Mapping[str, tuple[int, list[Problem]]]
    ) -> dict[str, tuple[int, list[Problem]]]:
        """Emits an event for each new problem. Returns the generation and the problems of each Ingress, by its uid."""
        reported = {}
        for ingress in self._ingresses:
            uid, version = identify(ingress)
            problems = self._problems.get(key_of(ingress), [])
            last = before.get(uid)
            reported[uid] = (version, problems)
            known = set(last[1]) if last and last[0] == version else ()
            for problem in problems:
                if problem not in known:
                    recorder.event(ingress, "Warning", problem.reason, problem.message)
            if not problems and (last is None or last != (version, [])):
                recorder.event(ingress, "Normal", "Sync", "Scheduled for sync")
        return reported

    async def _write_statuses(self, client: Client) -> None:
        """Writes the addresses of the controller into the status of each Ingress that is served."""
        if self._addresses is None:
            return
        for ingress in self._ingresses:
            is_rejected = any(problem.reason == REJECTED for problem in self._problems.get(key_of(ingress), ()))
            wanted = [] if is_rejected else self._addresses
            present = (status_of(ingress).get("loadBalancer") or {}).get("ingress") or []
            if present != wanted:
                meta, status = ingress["metadata"], {"loadBalancer": {"ingress": wanted or None}}
                patch = {"metadata": {"resourceVersion": meta["resourceVersion"]}, "status": status}
                with contextlib.suppress(NotFound, Conflict):  # the watch reports the change, and this runs again
                    await client.patch(INGRESSES, meta["name"], patch, meta["namespace"], subresource="status")


def list_addresses(service: Object | None) -> list[dict[str, str]]:
    """Returns the addresses of a Service of type LoadBalancer, as entries for the status of an Ingress."""
    listed = (status_of(service or {}).get("loadBalancer") or {}).get("ingress") or []
    return [{key: item[key] for key in ("ip", "hostname") if item.get(key)} for item in listed]


def identify(ingress: Object) -> tuple[str, int]:
    """Returns the uid and the generation, which changes with the specification."""
    return ingress["metadata"]["uid"], ingress["metadata"].get("generation") or 0
