"""Creates the APIServices of local group versions, and updates the condition Available of all APIServices.

    local     The apiserver serves the group version itself. Its APIService is created at the start, or when a
              CustomResourceDefinition adds the group version, and deleted with it.
    remote    An extension apiserver serves it. The controller reads its discovery document every RECHECK_S, and
              immediately after its APIService, Service or endpoints have changed.

Clients get the resources of remote group versions through the discovery of this apiserver. With several apiservers, each
runs this controller and writes what it has found.

Source: kube-aggregator/pkg/controllers/{autoregister,status}.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from k8sfromscratch.api.errors import AlreadyExists, ApiError, Conflict, NotFound
from k8sfromscratch.api.objects import Object, labels_of
from k8sfromscratch.api.registry import API_SERVICES, CUSTOM_RESOURCE_DEFINITIONS, ENDPOINT_SLICES, RESOURCES, SERVICES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.http.messages import Handler, Request, Response
from k8sfromscratch.components.apiserver.aggregation.availability_metrics import AvailabilityMetrics
from k8sfromscratch.components.apiserver.aggregation.decisions import api_services
from k8sfromscratch.components.apiserver.aggregation.decisions.api_services import (
    AUTOMANAGED,
    FOR_CRD,
    LOCAL,
    OWN_GROUP,
    PASSED,
    Remote,
)
from k8sfromscratch.components.apiserver.aggregation.proxy import Aggregation, identity_headers
from k8sfromscratch.components.apiserver.store.catalog import CacheView, Catalog
from k8sfromscratch.core.identity.access import UserInfo

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.nodes.fetching import Fetched

log = logging.getLogger(__name__)

HOOK = "apiservice-registration-controller"
RECHECK_S = 30.0
IDLE_S = 3600.0
"""The time between checks if there are no remote APIServices. Changes of objects still start a check immediately."""
CHECK_TIMEOUT_S = 5.0
DOCUMENT_BYTES_MAX = 4 * 1024 * 1024
_CHECKER = UserInfo("system:kube-aggregator", ("system:masters",))
_BUILT_IN = frozenset(resource.group for resource in RESOURCES)


class AggregationController:
    def __init__(
        self,
        aggregation: Aggregation,
        catalog: Catalog,
        view: CacheView,
        client: Client,
        clock: Clock,
        create: Callable[[Resource, Object], Awaitable[object]],
    ) -> None:
        """`client` changes APIServices. It must be a member of system:masters. `create` creates them."""
        self._aggregation, self._catalog, self._view = aggregation, catalog, view
        self._client, self._clock, self._create_default = client, clock, create
        self.metrics = AvailabilityMetrics(view)

    async def run(self) -> None:
        """Updates the APIServices until it is canceled."""
        while True:
            seen = self._changes()
            try:
                await self.register_local()
                await self._check_remotes()
            except ApiError as error:
                log.warning("could not update APIServices, trying again: %s", error.message)
            is_any_away = any(self._aggregation.extension(remote) is None for remote in self._aggregation.remotes)
            await self._wait_for_change(seen, RECHECK_S if is_any_away else IDLE_S)

    def _watched(self) -> list[Resource]:
        return [
            API_SERVICES,
            CUSTOM_RESOURCE_DEFINITIONS,
            *([SERVICES, ENDPOINT_SLICES] if self._aggregation.remotes else []),
        ]

    def _changes(self) -> list[int]:
        return [self._view.changes(resource) for resource in self._watched()]

    async def _wait_for_change(self, seen: list[int], timeout_s: float) -> None:
        """Returns when a watched resource differs from the state `seen`, or after the timeout."""
        waits = [asyncio.create_task(self._view.wait_for_change(resource, timeout_s)) for resource in self._watched()]
        try:
            # The tasks notice changes only after their first step. The counters show changes before that.
            await asyncio.sleep(0)
            if self._changes() == seen:
                await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for wait in waits:
                wait.cancel()
            await asyncio.gather(*waits, return_exceptions=True)

    # Local APIServices

    async def register_local(self) -> None:
        """Creates the missing APIServices of local group versions and deletes those that are no longer served.

        This is also a post-start hook, so that `kubectl get apiservices` is complete when the apiserver is ready.
        """
        present = {obj["metadata"]["name"]: obj for obj in self._view.list(API_SERVICES)}
        wanted = {obj["metadata"]["name"]: obj for obj in self._build_local()}
        missing = [obj for name, obj in wanted.items() if name not in present]
        await asyncio.gather(*(self._create(obj) for obj in missing))
        for name, obj in present.items():
            if name not in wanted and labels_of(obj).get(AUTOMANAGED) == FOR_CRD:
                await self._remove(name)
            elif not obj["spec"].get("service"):
                await self._write_availability(obj, LOCAL)

    def _build_local(self) -> list[dict[str, Any]]:
        found = dict.fromkeys((served.resource.group, served.resource.version) for served in self._catalog)
        return [
            api_services.build_local(group, version, custom=group not in _BUILT_IN)
            for group, version in found
            if group != OWN_GROUP
        ]

    async def _create(self, obj: dict[str, Any]) -> None:
        made = api_services.set_availability(obj, *LOCAL, self._now())
        assert made is not None
        try:
            await self._create_default(API_SERVICES, made)
        except AlreadyExists:
            return  # another apiserver has created it in the meantime

    async def _remove(self, name: str) -> None:
        try:
            await self._client.delete(API_SERVICES, name)
        except NotFound:
            return

    # Remote APIServices

    async def _check_remotes(self) -> None:
        aggregation = self._aggregation
        aggregation.delete_documents({remote.name for remote in aggregation.remotes})
        await asyncio.gather(*(self._check(remote) for remote in aggregation.remotes))

    async def _check(self, remote: Remote) -> None:
        if extension := self._aggregation.extension(remote):
            verdict = await self._check_extension(remote, extension)
        else:
            fault = api_services.find_service_fault(remote, self._view)
            verdict = ("False", *fault) if fault is not None else await self._check_discovery(remote)
        obj = self._view.get(API_SERVICES, remote.name)
        if obj is not None:
            await self._write_availability(obj, verdict)

    async def _check_extension(self, remote: Remote, extension: Handler) -> tuple[str, str, str]:
        response = await extension(Request("GET", remote.path))
        assert isinstance(response, Response) and isinstance(response.body, bytes)
        try:
            self._aggregation.store_documents(remote, response.body, None)
        except ValueError as error:
            return "False", "FailedDiscoveryCheck", f"failing or missing response from {remote.path}: {error}"
        return PASSED

    async def _check_discovery(self, remote: Remote) -> tuple[str, str, str]:
        url = f"https://{remote.server_name}:{remote.port}{remote.path}"
        try:
            async with asyncio.timeout(CHECK_TIMEOUT_S):
                status, document = await self._get(remote, remote.path)
                if not 200 <= status < 300:
                    return (
                        "False",
                        "FailedDiscoveryCheck",
                        f"failing or missing response from {url}: bad status from {url}: {status}",
                    )
                openapi_status, openapi = await self._get(remote, "/openapi/v3")
            self._aggregation.store_documents(remote, document, openapi if openapi_status == 200 else None)
        except TimeoutError:
            return (
                "False",
                "FailedDiscoveryCheck",
                f"failing or missing response from {url}: no response within {CHECK_TIMEOUT_S:g}s",
            )
        except ApiError as error:
            return "False", "FailedDiscoveryCheck", f"failing or missing response from {url}: {error.message}"
        except (ValueError, ConnectionError) as error:
            return "False", "FailedDiscoveryCheck", f"failing or missing response from {url}: {error}"
        return PASSED

    async def _get(self, remote: Remote, target: str) -> tuple[int, bytes]:
        """Returns status and body of a GET request.

        Raises ServiceUnavailable, ConnectionError, and ValueError if the body is too large.
        """
        aggregation = self._aggregation
        headers = {
            "Host": f"{remote.server_name}:{remote.port}",
            "Accept": "application/json",
            **dict(identity_headers(_CHECKER)),
        }
        fetched = await aggregation.fetch(aggregation.endpoint(remote), "GET", target, headers)
        try:
            return fetched.status, await _read_body(fetched)
        finally:
            await fetched.aclose()

    # All APIServices

    async def _write_availability(self, obj: dict[str, Any], verdict: tuple[str, str, str]) -> None:
        changed = api_services.set_availability(obj, *verdict, self._now())
        if changed is None:
            return
        self.metrics.record(obj, changed)
        try:
            await self._client.update(API_SERVICES, changed, subresource="status")
        except (Conflict, NotFound):
            return  # the APIService has changed, which starts the next check

    def _now(self) -> str:
        return format_time(self._clock.now())


async def _read_body(fetched: "Fetched") -> bytes:
    body = bytearray()
    async for chunk in fetched:
        body += chunk
        if len(body) > DOCUMENT_BYTES_MAX:
            raise ValueError(f"the response is larger than {DOCUMENT_BYTES_MAX} bytes")
    return bytes(body)
