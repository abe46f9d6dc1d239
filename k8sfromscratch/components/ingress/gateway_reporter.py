"""Writes the Services and statuses of Gateways, and the statuses of their routes. Only the leader does this."""

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from k8sfromscratch.api.errors import AlreadyExists, ApiError, Conflict, NotFound
from k8sfromscratch.api.objects import Object, labels_of, status_of
from k8sfromscratch.api.registry import SERVICES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.ingress.decisions.gateways.routing import GatewayRouting
from k8sfromscratch.components.ingress.decisions.gateways.services import LABELS, name_service, plan_services
from k8sfromscratch.components.ingress.decisions.gateways.statuses import (
    build_class_status,
    build_gateway_status,
    build_route_status,
)
from k8sfromscratch.components.ingress.gateway_api import ROUTES, GatewayApi
from k8sfromscratch.core.network.ingress.references import CONTROLLER, DEFAULT_CLASS, GATEWAY_CLASSES, GATEWAYS

log = logging.getLogger(__name__)

RETRY_S = 1.0
Write = Callable[[], Awaitable[object]]


@dataclass(frozen=True, slots=True)
class GatewayReport:
    """The present state of the Gateway API."""

    classes: Sequence[Object] = ()
    """Our GatewayClasses."""
    all_class_names: frozenset[str] = frozenset()
    routing: GatewayRouting = field(default_factory=GatewayRouting)
    problems: Mapping[str, str] = field(default_factory=dict)
    """`NAMESPACE/NAME` of a Gateway that nginx rejects -> its error."""
    services: Mapping[str, Object] = field(default_factory=dict)
    """Services of Gateways, by name."""
    front: Object | None = None
    """The Service that selects the pods of nginx."""


def build_report(
    api: GatewayApi,
    routing: GatewayRouting,
    problems: Mapping[str, str],
    services: Iterable[Object],
    front: Object | None,
) -> GatewayReport | None:
    """Returns None if the Gateway API is not installed. `services` are all Services of the cluster."""
    if not api.is_installed:
        return None
    namespace = front["metadata"]["namespace"] if front else None
    return GatewayReport(
        classes=api.list_own_classes(),
        all_class_names=frozenset(item["metadata"]["name"] for item in api.list(GATEWAY_CLASSES)),
        routing=routing,
        problems=problems,
        services={
            item["metadata"]["name"]: item
            for item in services
            if item["metadata"]["namespace"] == namespace and LABELS.items() <= labels_of(item).items()
        },
        front=front,
    )


class GatewayReporter:
    """Writes the state that `publish` has received last."""

    def __init__(self, env: Env) -> None:
        self._env = env
        self._report: GatewayReport | None = None
        self._changed = asyncio.Event()

    def publish(self, report: GatewayReport | None) -> None:
        """`report` is None if the Gateway API is not installed."""
        self._report = report
        self._changed.set()

    async def run(self, client: Client) -> None:
        """Writes each new state until canceled."""
        has_class = False
        while True:
            self._changed.clear()
            try:
                if self._report is None:
                    has_class = False
                else:
                    if not has_class:
                        await _create_class(client, self._report)
                        has_class = True
                    await self._write(client, self._report)
                await self._changed.wait()
            except (ApiError, TransportError) as error:
                log.warning("cannot write the state of the Gateways: %s; retrying", error)
                await asyncio.sleep(RETRY_S)

    async def _write(self, client: Client, report: GatewayReport) -> None:
        """Raises the first error after all writes, so that an object that cannot be written does not affect others."""
        now = format_time(self._env.clock.now())
        writes: list[Write] = []
        if report.front is not None:
            writes.append(partial(_write_services, client, report, report.front))
        for found in report.classes:
            writes.append(partial(_write_status, client, GATEWAY_CLASSES, found, build_class_status(found, now)))
        for key, state in report.routing.gateways.items():
            service, problem = report.services.get(name_service(key)), report.problems.get(key, "")
            status = build_gateway_status(state, service, problem, now)
            writes.append(partial(_write_status, client, GATEWAYS, state.gateway, status))
        for route, parents in report.routing.routes:
            status = build_route_status(route, parents, now)
            writes.append(partial(_write_status, client, ROUTES[route["kind"]], route, status))
        await _run_all(writes)


async def _run_all(writes: Iterable[Write]) -> None:
    """Runs the writes in their order. Raises the first ApiError after the last one."""
    errors = []
    for write in writes:
        try:
            await write()
        except (NotFound, Conflict):
            log.debug("an object has changed; its next version will be reported")
        except ApiError as error:
            errors.append(error)
    if errors:
        raise errors[0]


async def _create_class(client: Client, report: GatewayReport) -> None:
    """Creates the class `nginx`, if there is no class of ours and the name is free."""
    if report.classes or DEFAULT_CLASS in report.all_class_names:
        return
    created = {"metadata": {"name": DEFAULT_CLASS}, "spec": {"controllerName": CONTROLLER}}
    with contextlib.suppress(AlreadyExists):
        await client.create(
            GATEWAY_CLASSES, {"apiVersion": GATEWAY_CLASSES.api_version, "kind": GATEWAY_CLASSES.kind, **created}
        )


async def _write_services(client: Client, report: GatewayReport, front: Object) -> None:
    """Plans with the present Services of the apiserver, so that no port of nginx is assigned twice."""
    namespace, selector = front["metadata"]["namespace"], front["spec"].get("selector") or {}
    if plan_services(report.routing.gateways, report.services.values(), selector) == ([], []):
        return
    labels = ",".join(f"{key}={value}" for key, value in LABELS.items())
    present = (await client.list(SERVICES, namespace, label_selector=labels))["items"]
    changed, removed = plan_services(report.routing.gateways, present, selector)
    writes: list[Write] = [partial(client.delete, SERVICES, name, namespace) for name in removed]
    for service in changed:
        is_new = "uid" not in service["metadata"]
        create = partial(client.create, SERVICES, service, namespace=namespace)
        writes.append(create if is_new else partial(client.update, SERVICES, service))
    await _run_all(writes)


async def _write_status(client: Client, resource: Resource, obj: Object, status: Object) -> None:
    """Writes the status if it differs. Raises Conflict if the object has changed."""
    present = status_of(obj)
    if all(present.get(key) == value for key, value in status.items()):
        return
    meta = obj["metadata"]
    patch = {"metadata": {"resourceVersion": meta["resourceVersion"]}, "status": status}
    await client.patch(resource, meta["name"], patch, meta.get("namespace"), subresource="status")
