"""Maintains the ServiceCIDR `kubernetes`, which contains the ranges of --service-cluster-ip-range.

    missing                             create it, ready
    one range, but the flag has two     add the second one: the cluster becomes dual-stack
    other ranges than the flag          keep it and report it: Services have addresses of these ranges
    no condition Ready                  set Ready
    Ready is False                      report it

The apiserver sets Ready itself, since it needs an address for its own Service before any controller runs. The controller
manager does the rest, and all of it for the ServiceCIDRs of users
(`components.controller_manager.decisions.services.service_cidr`).

Source: pkg/controlplane/controller/defaultservicecidr.
"""

import asyncio
import logging
from typing import TYPE_CHECKING

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.errors import AlreadyExists, ApiError, Conflict, NotFound
from k8sfromscratch.api.objects import Object, is_deleting, spec_of
from k8sfromscratch.api.registry import SERVICE_CIDRS
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import EventRecorder
from k8sfromscratch.core.service_cidrs import DEFAULT_NAME, READY
from k8sfromscratch.storage.interface import StorageError

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.server import ApiServer

log = logging.getLogger(__name__)

HOOK = "start-kubernetes-service-cidr-controller"
_LOOK_AGAIN_S = 3600.0
_RETRY_S = 10.0
_START_ATTEMPTS = 5
"""One to create the ServiceCIDR, one to check it, and some more for changes by other apiservers. `run` does the rest."""


async def start(server: "ApiServer") -> None:
    """Returns when the ServiceCIDR exists and the cache contains it. This is a post-start hook."""
    controller = DefaultServiceCidr(server)
    for _ in range(_START_ATTEMPTS):
        if not await controller.correct():
            break
        await server.feed.caught_up()
    server.tasks.start("default ServiceCIDR", controller.run)


class DefaultServiceCidr:
    def __init__(self, server: "ApiServer") -> None:
        self._server = server
        self._cidrs = [str(network) for network in server.options.ranges.networks]
        """The first one has the cluster's default family."""
        self._events = EventRecorder(server.loopback, "kubernetes-service-cidr-controller", server.env)
        self._reported: set[str] = set()
        """The reasons of the events about states that only an administrator can correct. Each is reported once."""
        self._must_retry = False
        """Whether the last update has failed."""

    async def run(self) -> None:
        """Corrects the ServiceCIDR after each change, until it is canceled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._events.run(), name="events of the default ServiceCIDR")
            group.create_task(self._follow(), name="changes of ServiceCIDRs")

    async def _follow(self) -> None:
        view = self._server.view
        while True:
            seen = view.changes(SERVICE_CIDRS)
            try:
                await self.correct()
            except (ApiError, StorageError) as error:
                log.warning("cannot create the ServiceCIDR %s: %s", DEFAULT_NAME, error)
                self._must_retry = True
            if view.changes(SERVICE_CIDRS) == seen:
                await view.wait_for_change(SERVICE_CIDRS, _RETRY_S if self._must_retry else _LOOK_AGAIN_S)

    async def correct(self) -> bool:
        """Corrects the ServiceCIDR once. Returns whether it has changed. Raises ApiError if it cannot be created."""
        self._must_retry = False
        present = self._server.view.get(SERVICE_CIDRS, DEFAULT_NAME)
        if present is None:
            await self._create()
            return True
        if is_deleting(present):
            return False  # the controller manager sets its status
        cidrs, ready = spec_of(present).get("cidrs") or [], condition_of(present, READY)
        if len(self._cidrs) == 2 and cidrs == self._cidrs[:1]:
            return await self._write(present, {"spec": {"cidrs": self._cidrs}})
        if cidrs != self._cidrs:
            message = (
                f"The default ServiceCIDR {_format_list(cidrs)} does not match the controller flag configurations"
                f" {_format_list(self._cidrs)}"
            )
            self._report(present, "KubernetesDefaultServiceCIDRInconsistent", message)
        elif ready is None or ready["status"] not in ("True", "False"):
            return await self._write(present, {"status": {"conditions": [self._build_ready()]}}, "status")
        elif ready["status"] == "False":
            message = f"Configuration matches, but {ready.get('message', '')}"
            self._report(present, ready.get("reason") or "NotReady", message)
        return False

    async def _create(self) -> None:
        service_cidr: Object = {
            "apiVersion": SERVICE_CIDRS.api_version,
            "kind": SERVICE_CIDRS.kind,
            "metadata": {"name": DEFAULT_NAME},
            "spec": {"cidrs": self._cidrs},
            "status": {"conditions": [self._build_ready()]},
        }
        try:
            await self._server.create_default(SERVICE_CIDRS, service_cidr)
        except AlreadyExists:
            return  # another apiserver was faster

    async def _write(self, present: Object, patch: Object, subresource: str | None = None) -> bool:
        """Returns True also if the object has changed in the meantime. The caller then checks it again.

        Reports an error as an event: a webhook that needs this apiserver may reject the update until the start is over.
        """
        patch["metadata"] = {"resourceVersion": present["metadata"]["resourceVersion"]}
        try:
            await self._server.loopback.patch(
                SERVICE_CIDRS, DEFAULT_NAME, patch, patch_type="strategic", subresource=subresource
            )
        except (Conflict, NotFound):
            return True
        except ApiError as error:
            message = f"The default ServiceCIDR can not be updated: {error}"
            log.warning("%s", message)
            self._events.event(present, "Warning", "KubernetesDefaultServiceCIDRError", message)
            self._must_retry = True
            return False
        return True

    def _build_ready(self) -> Object:
        return {
            "type": READY,
            "status": "True",
            "reason": "",
            "message": "Kubernetes default Service CIDR is ready",
            "lastTransitionTime": format_time(self._server.env.clock.now()),
        }

    def _report(self, service_cidr: Object, reason: str, message: str) -> None:
        if reason not in self._reported:
            self._reported.add(reason)
            log.warning("%s", message)
            self._events.event(service_cidr, "Warning", reason, message)


def _format_list(cidrs: list[str]) -> str:
    return f"[{' '.join(cidrs)}]"
