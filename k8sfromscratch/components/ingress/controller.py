"""Applies the cluster's Ingresses to nginx, and reports their state.

    Ingresses, IngressClasses, Services, EndpointSlices, Secrets ──► core.network.ingress ──► nginx
        status and events of the Ingresses ◄── reporter (only the leader) ◄──┘

If nginx rejects the configuration, the controller searches for the Ingresses that cause the error. It leaves them out,
and reports the error in their events.
"""

import asyncio
import contextlib
import logging
from collections.abc import Iterable, Iterator, Mapping, Sequence

import aiohttp
from prometheus_client import CollectorRegistry, Counter, Gauge

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.api.registry import ENDPOINT_SLICES, INGRESS_CLASSES, INGRESSES, NODES, SERVICES
from k8sfromscratch.client import Client, Informers
from k8sfromscratch.client.suspects import Suspects
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.long_work import call_on_loop, offload
from k8sfromscratch.component_base.supervision import run_supervised
from k8sfromscratch.components.ingress.config import IngressFlags
from k8sfromscratch.components.ingress.decisions.gateways.listeners import Sources
from k8sfromscratch.components.ingress.decisions.gateways.nginx_servers import build_extension
from k8sfromscratch.components.ingress.decisions.gateways.routing import GatewayRouting, build_gateway_routing
from k8sfromscratch.components.ingress.decisions.gateways.services import name_service
from k8sfromscratch.components.ingress.decisions.ingresses.cluster import EXTERNAL_NAME, MissingPort, ObjectLookup
from k8sfromscratch.components.ingress.decisions.ingresses.external import is_external, list_networks, shrink_node
from k8sfromscratch.components.ingress.decisions.ingresses.routes import REJECTED, Problem, Routing, build_routing
from k8sfromscratch.components.ingress.external_names import ExternalNames
from k8sfromscratch.components.ingress.gateway_api import ROUTES, GatewayApi
from k8sfromscratch.components.ingress.gateway_reporter import GatewayReporter, build_report
from k8sfromscratch.components.ingress.leader import run_elected
from k8sfromscratch.components.ingress.nginx import Nginx, Rejected
from k8sfromscratch.components.ingress.reporter import IngressReporter, identify, list_addresses
from k8sfromscratch.components.ingress.secrets import UsedSecrets
from k8sfromscratch.core.network.ingress.annotations import is_canary
from k8sfromscratch.core.network.ingress.classes import select_ingresses
from k8sfromscratch.core.network.ingress.references import GATEWAYS, GRANTS, OLD_GRANTS
from k8sfromscratch.core.network.ingress.secret_names import list_gateway_secrets, list_ingress_secrets
from k8sfromscratch.core.network.service_endpoints import find_service_keys
from k8sfromscratch.linux.command import CommandError

log = logging.getLogger(__name__)

COLLECT_S = 0.1
"""Time for which changes are collected, because nginx needs new workers for each configuration."""
RETRY_S = 1.0
"""Time until a failed update is repeated, and until the end of nginx is noticed."""


class IngressController:
    """Configures one nginx."""

    def __init__(
        self, client: Client, env: Env, flags: IngressFlags, nginx: Nginx, registry: CollectorRegistry
    ) -> None:
        self._client, self._env, self._flags, self._nginx = client, env, flags, nginx
        self.informers = Informers(client, env)
        self._ingresses = self.informers.get(INGRESSES)
        self._classes = self.informers.get(INGRESS_CLASSES)
        self._services = self.informers.get(SERVICES, indexers={"address": _cluster_ips_of})
        self._nodes = self.informers.get(NODES, transform=shrink_node)
        self._slices = self.informers.get(ENDPOINT_SLICES, indexers={"service": find_service_keys})
        self._changed = asyncio.Event()
        self._secrets = UsedSecrets(client, env, self._changed.set)
        for informer in (self._ingresses, self._classes, self._services, self._slices):
            informer.add_handler(lambda old, new: self._changed.set())
        self._external_names = ExternalNames(env, self._list_external_names, self._changed.set)
        self._services.add_handler(lambda old, new: self._external_names.refresh())
        self._suspects = Suspects(flags.node_ip, self._changed.set)
        self._cluster = ObjectLookup(
            service=lambda namespace, name: self._services.store.get(f"{namespace}/{name}"),
            slices=lambda namespace, name: call_on_loop(self._slices.store.by_index, "service", f"{namespace}/{name}"),
            secret=self._secrets.get,
            external=lambda name: call_on_loop(self._find_external, name),
            suspects=lambda: self._suspects.found,
        )
        self._api = GatewayApi(client, env, self._changed.set)
        self._gateways = GatewayRouting()
        self._reporter, self._gateway_reporter = IngressReporter(env), GatewayReporter(env)
        self._wanted: Mapping[str, bytes] = {}
        """The files for all Ingresses at the last search for rejected ones."""
        self._rejected: dict[str, str] = {}
        """uid of an Ingress or Gateway -> why nginx rejects it."""
        self._working: set[tuple[str, int]] = set()
        """uid and generation of the Ingresses and Gateways that nginx uses."""
        self.is_ready = False
        self._success = Gauge(
            "nginx_ingress_controller_config_last_reload_successful",
            "Whether nginx accepted the last configuration without leaving out an Ingress",
            registry=registry,
        )
        self._reloads = Counter("nginx_ingress_controller_success", "Configurations that nginx uses", registry=registry)

    async def run(self) -> None:
        """Updates nginx until canceled. Returns if nginx ends."""
        async with asyncio.TaskGroup() as tasks:
            helpers = [
                tasks.create_task(self.informers.run()),
                tasks.create_task(run_supervised(self._env, "ingress", self._api.run)),
                tasks.create_task(self._secrets.run()),
                tasks.create_task(
                    run_elected(
                        self._client,
                        self._env,
                        self._flags.election_id,
                        [self._reporter.run, self._gateway_reporter.run],
                    )
                ),
            ]
            if self._flags.node_ip:
                helpers.append(tasks.create_task(run_supervised(self._env, "ingress", self._suspects.run)))
            await self.informers.wait_synced()
            helpers.append(tasks.create_task(run_supervised(self._env, "ingress", self._external_names.run)))
            await self._external_names.wait_resolved()
            await self._api.wait_synced()  # a new pod gets requests only when it knows the Gateways
            while not self.is_ready or self._nginx.is_running:
                self._changed.clear()
                try:
                    await self._update()
                    await self._wait_for_change()
                except (ApiError, TransportError, CommandError, Rejected, aiohttp.ClientError, TimeoutError) as error:
                    log.warning("cannot apply the Ingresses: %s; retrying", error)
                    await asyncio.sleep(RETRY_S)
            log.error("nginx has ended")
            for helper in helpers:
                helper.cancel()

    async def _wait_for_change(self) -> None:
        """Returns some time after a change, or if nginx has ended."""
        while self._nginx.is_running and not self._changed.is_set():
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(RETRY_S):
                    await self._changed.wait()
        await asyncio.sleep(COLLECT_S)

    async def _update(self) -> None:
        objects = await self._select_objects()
        ingresses = [item for item in objects if item["kind"] == INGRESSES.kind]
        gateways = [item for item in objects if item["kind"] == GATEWAYS.kind]
        self._gateways = build_gateway_routing(gateways, self._api.list(*ROUTES.values()), self._sources())
        routing = await self._route(objects)
        wanted = await self._nginx.build_files(routing)
        if wanted != self._wanted:
            self._rejected = await self._find_rejected(objects, routing)
            self._wanted = wanted
        accepted = [item for item in objects if item["metadata"]["uid"] not in self._rejected]
        if self._rejected:
            routing = await self._route(accepted)
        if await self._nginx.load(routing):
            self._reloads.inc()
        self._success.set(not self._rejected)
        self._working = {identify(item) for item in accepted}
        self.is_ready = True
        problems = {key_of(item): [Problem(REJECTED, text)] for item, text in self._find_problems(ingresses)}
        front = self._services.store.get(self._flags.publish_service)
        addresses = list_addresses(front) if self._flags.publish_service else None
        self._reporter.publish(ingresses, routing.problems | problems, addresses)
        errors = {key_of(item): text for item, text in self._find_problems(gateways)}
        report = build_report(self._api, self._gateways, errors, self._services.store.list(), front)
        self._gateway_reporter.publish(report)

    async def _select_objects(self) -> list[Object]:
        """Returns the Ingresses and Gateways of this controller, in the states whose Secrets are known."""
        ingresses = select_ingresses(
            self._ingresses.store.list(), self._classes.store.list(), self._flags.controller_class
        )
        grants = self._api.list(GRANTS, OLD_GRANTS)
        return await self._secrets.select(
            [*ingresses, *self._api.list_own_gateways()],
            lambda item: (
                list_ingress_secrets(item) if item["kind"] == INGRESSES.kind else list_gateway_secrets(item, grants)
            ),
            is_start=not self.is_ready,
        )

    async def _find_rejected(self, objects: Sequence[Object], routing: Routing) -> dict[str, str]:
        """Returns the errors of the Ingresses and Gateways that nginx rejects, by their uids. Raises Rejected if it
        accepts no configuration.
        """
        try:
            await self._nginx.check(routing)
            return {}
        except Rejected:
            await self._nginx.check(await self._route([]))
        accepted: list[Object] = []
        rejected: dict[str, str] = {}

        async def search(group: Sequence[Object]) -> None:
            """Divides the group until each part is accepted or has one object."""
            try:
                await self._nginx.check(await self._route([*accepted, *group]))
                accepted.extend(group)
            except Rejected as error:
                if len(group) == 1:
                    rejected[group[0]["metadata"]["uid"]] = f"nginx rejects the configuration: {error}"
                    return
                middle = len(group) // 2
                await search(group[:middle])
                await search(group[middle:])

        def rank(item: Object) -> tuple[bool, bool]:
            """A canary has no effect without its main Ingress. A new object must not displace one that works."""
            return is_canary(annotations_of(item)), identify(item) not in self._working

        await search(sorted(objects, key=rank))
        return rejected

    def _find_problems(self, objects: Iterable[Object]) -> Iterator[tuple[Object, str]]:
        """Yields those of the objects that nginx rejects, with the errors."""
        for item in objects:
            if item["metadata"]["uid"] in self._rejected:
                yield item, self._rejected[item["metadata"]["uid"]]

    async def _route(self, objects: Sequence[Object]) -> Routing:
        """Returns the routing for these Ingresses and Gateways."""
        ingresses = [item for item in objects if item["kind"] == INGRESSES.kind]
        routing = await offload(build_routing, ingresses, self._cluster)
        gateways = [self._gateways.gateways[key_of(item)] for item in objects if item["kind"] == GATEWAYS.kind]
        routing.extension, files = build_extension(gateways, self._find_service)
        routing.files |= files
        routing.backends |= self._gateways.backends
        return routing

    def _list_external_names(self) -> set[str]:
        specs = (service["spec"] for service in self._services.store.list())
        return {spec["externalName"] for spec in specs if spec.get("type") == EXTERNAL_NAME}

    def _find_external(self, name: str) -> Iterable[str]:
        """Returns the addresses of an external name. Raises MissingPort if none is outside of the cluster."""
        found = self._external_names.find(name)
        if found == ():
            raise MissingPort(f'the external name "{name}" has no address')
        networks = list_networks(self._nodes.store.list())
        permitted = [
            address
            for address in found or ()
            if is_external(address, networks, lambda text: bool(self._services.store.by_index("address", text)))
        ]
        if found and not permitted:
            raise MissingPort(
                f'the external name "{name}" has the address {found[0]}, which is not outside of the cluster'
            )
        return permitted

    def _sources(self) -> Sources:
        return Sources(self._cluster, self._api.list(GRANTS, OLD_GRANTS), self._api.labels_of)

    def _find_service(self, gateway: Object) -> Object | None:
        """Returns the Service of a Gateway. It is in the namespace of the controller's own Service."""
        namespace = self._flags.publish_service.partition("/")[0]
        return self._services.store.get(f"{namespace}/{name_service(key_of(gateway))}")


def _cluster_ips_of(service: Object) -> Iterable[str]:
    return service["spec"].get("clusterIPs") or ()
