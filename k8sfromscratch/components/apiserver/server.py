"""The apiserver without its network connections: creates the parts, connects them, and starts and stops their tasks.

    request ─► authentication ─► priority and fairness ─► authorization ─► route ─► admission ─► verb ─► store

`app` serves `ApiServer.handle` by HTTPS. Clients in the same process call it directly.

The clock, the random source and the store are arguments, so that a cluster can run with virtual time.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import field
from ipaddress import IPv4Network
from typing import TYPE_CHECKING

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import (
    MUTATING_ADMISSION_POLICIES,
    MUTATING_ADMISSION_POLICY_BINDINGS,
    MUTATING_WEBHOOK_CONFIGURATIONS,
    RESOURCES,
    VALIDATING_ADMISSION_POLICIES,
    VALIDATING_ADMISSION_POLICY_BINDINGS,
    VALIDATING_WEBHOOK_CONFIGURATIONS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.client.component_metrics import ClientMetrics, MeasuredTransport
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.component_base.telemetry.metric_source import MetricSource
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.components.apiserver.admission.decisions.chain import Chain
from k8sfromscratch.components.apiserver.admission.on_demand import OnDemand
from k8sfromscratch.components.apiserver.admission.phases import Admission, AsyncValidator
from k8sfromscratch.components.apiserver.admission.webhook_client import WebhookClient
from k8sfromscratch.components.apiserver.aggregation import controller
from k8sfromscratch.components.apiserver.aggregation.controller import AggregationController
from k8sfromscratch.components.apiserver.aggregation.proxy import Aggregation
from k8sfromscratch.components.apiserver.aggregation.service_resolver import ServiceResolver
from k8sfromscratch.components.apiserver.custom.controller import CustomController
from k8sfromscratch.components.apiserver.custom.definitions import CustomDefinitions
from k8sfromscratch.components.apiserver.decisions.authz.chain import Authorizer
from k8sfromscratch.components.apiserver.handler import RequestHandler
from k8sfromscratch.components.apiserver.published.discovery import Discovery
from k8sfromscratch.components.apiserver.published.health import Health
from k8sfromscratch.components.apiserver.published.openapi_documents import OpenApiDocuments
from k8sfromscratch.components.apiserver.published.paths import PathHandler, Paths
from k8sfromscratch.components.apiserver.requests.access import AccessControl, Authenticator
from k8sfromscratch.components.apiserver.requests.call import Route, Verb
from k8sfromscratch.components.apiserver.requests.flow_control import FlowControl
from k8sfromscratch.components.apiserver.requests.front_proxy import FrontProxy
from k8sfromscratch.components.apiserver.requests.inflight import Streams
from k8sfromscratch.components.apiserver.requests.metrics import Metrics
from k8sfromscratch.components.apiserver.requests.open_requests import OpenRequests
from k8sfromscratch.components.apiserver.requests.tracer import RequestTracer
from k8sfromscratch.components.apiserver.requests.transforms import Transformer
from k8sfromscratch.components.apiserver.services.allocation import Allocations, Ranges
from k8sfromscratch.components.apiserver.services.allocation_loop import AllocationLoop
from k8sfromscratch.components.apiserver.services.kubernetes_service import KubernetesService
from k8sfromscratch.components.apiserver.store import compaction, heavy_writers
from k8sfromscratch.components.apiserver.store.catalog import CacheView, Catalog
from k8sfromscratch.components.apiserver.store.event_leases import EventLeases
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.apiserver.store.objects import Store
from k8sfromscratch.components.apiserver.store.scope import WholeStore
from k8sfromscratch.components.apiserver.store.space import Space
from k8sfromscratch.components.apiserver.store.upkeep import Upkeep
from k8sfromscratch.components.apiserver.verbs.component_statuses import ComponentStatuses, FindProblem
from k8sfromscratch.components.apiserver.verbs.default_objects import DefaultObjects
from k8sfromscratch.components.apiserver.verbs.deletes import COLLECTION_WORKERS, Deletes
from k8sfromscratch.components.apiserver.verbs.object_decoder import ObjectDecoder
from k8sfromscratch.components.apiserver.verbs.reads import Reads
from k8sfromscratch.components.apiserver.verbs.routes import Routes, Verbs
from k8sfromscratch.components.apiserver.verbs.subresources import Subresources
from k8sfromscratch.components.apiserver.verbs.watches import Watches
from k8sfromscratch.components.apiserver.verbs.writes import Writes
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.storage.interface import Storage, StorageError

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry

    from k8sfromscratch.components.apiserver.admission.mutating_policies import MutatingPolicies
    from k8sfromscratch.components.apiserver.admission.policies import AdmissionPolicies
    from k8sfromscratch.components.apiserver.admission.policy_targets import PolicyTargets
    from k8sfromscratch.components.apiserver.admission.versions import Versions
    from k8sfromscratch.components.apiserver.admission.webhooks import Webhooks
    from k8sfromscratch.components.apiserver.audit.auditor import MakeAuditor
    from k8sfromscratch.components.apiserver.encryption.service import EncryptionService
    from k8sfromscratch.components.apiserver.published.other_workers import OtherWorkers
    from k8sfromscratch.core.telemetry.tracing.configuration import TracingConfiguration

log = logging.getLogger(__name__)

_HOOK_RETRY_S = 1.0

_WEBHOOKS = (MUTATING_WEBHOOK_CONFIGURATIONS, VALIDATING_WEBHOOK_CONFIGURATIONS)
_POLICIES = (VALIDATING_ADMISSION_POLICIES, VALIDATING_ADMISSION_POLICY_BINDINGS, MUTATING_ADMISSION_POLICIES)
"""This part also checks the expressions of mutating policies that clients write."""
_MUTATING_POLICIES = (MUTATING_ADMISSION_POLICIES, MUTATING_ADMISSION_POLICY_BINDINGS)

Hook = Callable[["ApiServer"], Awaitable[None]]

_AGENT = "kube-apiserver"
"""The name of the apiserver as a client of itself."""


@mutable_record
class ApiServerOptions:
    """The settings of an apiserver, and the parts that other packages create.

    `requests.access` describes `authenticator` and `authorizer`.
    """

    authenticator: Authenticator | None = None
    authorizer: Authorizer | None = None
    admission: Chain = field(default_factory=lambda: Chain(()))
    last_validators: Callable[["ApiServer"], Sequence[AsyncValidator]] = lambda server: ()
    """Validators that run after all others, for example quotas. They count only objects that no other validator rejects."""
    disabled_plugins: Collection[str] = ()
    """The names of admission plugins. Those for webhooks and policies among them do not run."""
    components: Mapping[str, FindProblem] = field(default_factory=dict)
    """The checks of the ComponentStatuses other than etcd's, by their names."""
    routes: Callable[["ApiServer"], Mapping[Route, Verb]] = lambda server: {}
    """Returns additional routes of resources, for example for tokens, access reviews and exec."""
    paths: Mapping[str, PathHandler] = field(default_factory=dict)
    """The handlers of additional paths that are not resources, for example for the keys of tokens."""
    hooks: Sequence[tuple[str, Hook]] = ()
    """Post-start hooks with their names. They run in this order after the caches are filled. /readyz waits for them."""
    ranges: Ranges = field(default_factory=Ranges)
    advertise: tuple[str, int] | None = None
    """The address and port for clients, which the apiserver adds to the endpoints of the Service `kubernetes`.

    If it is None, the apiserver does not change this Service.
    """
    route_by_endpoint: bool = False
    """Connects to webhooks and extension apiservers at an endpoint of their Service instead of its cluster IP.

    This is the flag --enable-aggregator-routing.
    """
    simulated_pods: IPv4Network | None = None
    """The addresses of simulated pods, which have no containers. Connections to them fail immediately."""
    front_proxy: FrontProxy | None = None
    """The names of the headers that contain the user in requests to extension apiservers.

    The apiserver removes these headers from the requests of clients.
    """
    proxy_client: TlsFiles | None = None
    """The client certificate for extension apiservers. They trust the user headers of its owner."""
    extensions: Callable[["ApiServer"], Mapping[str, Handler]] = lambda server: {}
    """Returns extension apiservers in the same process, by the names of their APIServices."""
    encryption: "Callable[[Storage], EncryptionService] | None" = None
    """Creates encryption at rest for a store. Raises ConfigurationError."""
    tracing: "TracingConfiguration | None" = None
    metric_sources: Sequence[MetricSource] = ()
    """Metrics of parts that exist before the apiserver, for example of the authentication."""
    auditor: "MakeAuditor | None" = None
    """Creates the audit log. Its argument is the registry for metrics.

    The caller must close the audit log after the last request, which can end after `ApiServer.stop`.
    """
    betas: Sequence[Resource] = ()
    """The served resources of `api.schema.beta_versions`."""
    other_workers: "OtherWorkers | None" = None
    event_ttl_s: int = 3600
    compaction_interval_s: float = compaction.INTERVAL_S
    max_requests_inflight: int = 400
    max_mutating_requests_inflight: int = 200
    delete_collection_workers: int = COLLECTION_WORKERS


class ApiServer:
    """The parts of the apiserver, and their start and stop."""

    def __init__(self, storage: Storage, env: Env, options: ApiServerOptions | None = None) -> None:
        self.options = options = options or ApiServerOptions()
        self.env = env
        self.tasks = Supervisor(env, "kube-apiserver")
        self.metrics = Metrics(options.metric_sources)
        self.tracer = RequestTracer(env, options.tracing)
        self.auditor = None if options.auditor is None else options.auditor(self.metrics.registry)
        requests = ClientMetrics()
        self.metrics.add(requests)
        transport = MeasuredTransport(DirectTransport(self.handle, LOOPBACK), requests, "loopback")
        self.loopback = Client(transport, user_agent=_AGENT)
        """A client of this apiserver, as a member of system:masters. Its requests pass through all filters."""

        self.encryption = None if options.encryption is None else options.encryption(storage)
        self.storage = storage if self.encryption is None else self.encryption.storage
        self.catalog = Catalog((*RESOURCES, *options.betas))
        self.view = CacheView(self.catalog)
        self.feed = Feed(self.storage, self.catalog.caches)
        is_stale = None if self.encryption is None else self.encryption.storage.is_stale
        self.space = Space(self.feed, env.clock)
        event_leases = EventLeases(self.storage, env.clock, options.event_ttl_s)
        self.store = Store(self.storage, self.feed, self.space, event_leases, is_stale)
        self.whole = WholeStore(self.storage, self.store, self.catalog, self.view)
        # The audit log contains only requests.
        creator = self.loopback if self.auditor else DefaultObjects(self.catalog, self.store, env, _AGENT)
        self.create_default: Callable[[Resource, Object], Awaitable[object]] = creator.create
        """Creates a default object, which must contain the default values of its fields. Raises AlreadyExists."""
        self.allocations = Allocations(self.catalog, options.ranges, env)

        services = ServiceResolver(
            self.view, env.rng, by_endpoint=options.route_by_endpoint, simulated_pods=options.simulated_pods
        )
        self._webhook_client = WebhookClient(services)
        self.aggregation = Aggregation(
            self.view, services, options.proxy_client, options.front_proxy, options.extensions(self)
        )
        self._aggregation_controller = AggregationController(
            self.aggregation, self.catalog, self.view, self.loopback, env.clock, self.create_default
        )
        self.metrics.add(self._aggregation_controller.metrics)
        self._hooks = (*options.hooks, (controller.HOOK, lambda _: self._aggregation_controller.register_local()))
        kms_problem = None if self.encryption is None else self.encryption.problem
        self.health = Health(env, self.feed, (name for name, _ in self._hooks), kms_problem)

        self.access = AccessControl(options.authenticator, options.authorizer, self.view)
        self.admission = self._create_admission()
        self._streams = Streams(self.metrics)
        self.verbs = self._create_verbs()
        self._custom = CustomController(
            self.whole,
            self.feed,
            self.verbs.deletes.delete_object,
            CustomDefinitions(self.catalog, self.feed, self._webhook_client, env.uid),
            env,
        )
        self.handler = self._create_handler()

    def _create_admission(self) -> Admission:
        def create_versions() -> "Versions":
            from k8sfromscratch.components.apiserver.admission.versions import Versions

            return Versions(self.catalog, self.access.decide)

        def create_targets() -> "PolicyTargets":
            from k8sfromscratch.components.apiserver.admission.policy_targets import PolicyTargets

            return PolicyTargets(self.catalog, self.view, create_versions(), self.feed.wait_until_filled)

        def create_webhooks() -> "Webhooks":
            from k8sfromscratch.components.apiserver.admission.webhooks import Webhooks

            return Webhooks(create_versions(), self.view, self.env, self._webhook_client)

        def create_policies() -> "AdmissionPolicies":
            from k8sfromscratch.components.apiserver.admission.policies import AdmissionPolicies

            return AdmissionPolicies(create_targets())

        def create_mutating_policies() -> "MutatingPolicies":
            from k8sfromscratch.components.apiserver.admission.mutating_policies import MutatingPolicies

            return MutatingPolicies(self.catalog, create_targets())

        view, options = self.view, self.options
        return Admission(
            options.admission,
            view,
            self.feed,
            OnDemand(view, _WEBHOOKS, create_webhooks),
            OnDemand(view, _POLICIES, create_policies),
            OnDemand(view, _MUTATING_POLICIES, create_mutating_policies),
            disabled=options.disabled_plugins,
            last=options.last_validators(self),
        )

    def _create_verbs(self) -> Verbs:
        env, admission, allocations = self.env, self.admission, self.allocations
        transformer, decoder = Transformer(env.clock), ObjectDecoder()
        reads = Reads(self.feed, transformer)
        watches = Watches(self._streams, self.feed, transformer, env.rng)
        writes = Writes(self.feed, decoder, admission, allocations, reads, env, self.access.authorize_create)
        workers = self.options.delete_collection_workers
        deletes = Deletes(self.feed, admission, allocations, reads, env, workers)
        subresources = Subresources(self.feed, decoder, writes, deletes, admission, transformer, env)
        statuses = ComponentStatuses({**self.options.components, "etcd-0": self.health.find_store_problem}, reads)
        return Verbs(reads, watches, writes, deletes, subresources, statuses)

    def _create_handler(self) -> RequestHandler:
        limits = self.options.max_requests_inflight, self.options.max_mutating_requests_inflight
        flow_control = FlowControl(sum(limits) if all(limits) else 0, self.catalog, self.metrics.flows, self.env.clock)
        paths = Paths(
            self.catalog,
            Discovery(self.catalog, self.aggregation),
            OpenApiDocuments(self.catalog, self.aggregation),
            self.health.checks,
            self.collect_metrics,
            self.options.paths,
            self.options.other_workers,
            flow_control,
        )
        return RequestHandler(
            clock=self.env.clock,
            catalog=self.catalog,
            whole=self.whole,
            feed=self.feed,
            access=self.access,
            flow_control=flow_control,
            streams=self._streams,
            routes=Routes(self.verbs, self.options.routes(self)),
            paths=paths,
            aggregation=self.aggregation,
            metrics=self.metrics,
            auditor=self.auditor,
            tracer=self.tracer,
            open_requests=OpenRequests(self.options.authenticator, self.access, self.view),
        )

    def handle(self, request: Request) -> Awaitable[Response | Upgrade]:
        """Returns the response to a request. Servers and clients in the same process call this."""
        return self.handler.handle(request)

    async def start(self) -> None:
        """Starts all tasks. Returns when the caches are filled, and all hooks have run or have failed once."""
        if self.encryption is not None:
            await self.encryption.start()
        for backend in self.auditor.backends if self.auditor is not None else ():
            self.tasks.start(f"audit {backend.name}", backend.run)
        if self.tracer.exporter is not None:
            self.tasks.start("span exporter", self.tracer.exporter.run)
        await self.feed.start(self.env)
        self.tasks.start("upkeep of etcd", Upkeep(self.storage.maintenance, self.space, self.feed, self.env).run)
        self.tasks.start("heavy writers", lambda: heavy_writers.run(self.space, self.loopback, self.env.clock))
        self.tasks.start("checks of open requests", self.handler.open_requests.run)
        self.tasks.start("custom resource definitions", self._custom.run)
        for name, hook in self._hooks:
            await self._run_hook(name, hook)
        self.access.is_starting = False
        if self.options.compaction_interval_s:
            interval_s = self.options.compaction_interval_s
            self.tasks.start("compaction", lambda: compaction.run(self.storage, self.env.clock, interval_s))
        self.tasks.start(
            "allocations", AllocationLoop(self.storage, self.catalog, self.allocations, self.loopback, self.env).run
        )
        self.tasks.start("aggregation", self._aggregation_controller.run)
        if self.options.advertise is not None:
            service = KubernetesService(
                self.storage,
                self.view,
                self.loopback,
                self.env.clock,
                str(self.options.ranges.kubernetes_ip),
                *self.options.advertise,
            )
            await service.keep()
            self.tasks.start("kubernetes service", service.run)
            self.tasks.start("master leases", service.follow)

    async def _run_hook(self, name: str, hook: Hook) -> None:
        """Runs a post-start hook.

        Components may start in any order, so this retries until the store is reachable. After any other error, a task
        repeats the hook, and /readyz reports it. Faulty objects in the store therefore do not prevent the start.
        """

        async def finish() -> None:
            await hook(self)
            self.health.hooks_pending.remove(name)
            await asyncio.get_running_loop().create_future()

        while True:
            try:
                await hook(self)
            except (errors.ServiceUnavailable, errors.Timeout, StorageError) as error:
                log.warning("post-start hook %s failed, trying again: %s", name, error)
                await asyncio.sleep(_HOOK_RETRY_S)
            except Exception:
                log.exception("post-start hook %s failed", name)
                self.tasks.start(f"post-start hook {name}", finish)
                return
            else:
                self.health.hooks_pending.remove(name)
                return

    async def stop(self) -> None:
        """Lets /readyz fail, ends all watches, removes this apiserver from the Service `kubernetes`, and ends all tasks."""
        self.health.is_stopping = True
        self.verbs.watches.stop(cache.listeners for cache in self.catalog.caches.values())
        await self.tasks.stop()
        await self._webhook_client.close()
        await self.feed.stop()
        if self.encryption is not None:
            await self.encryption.stop()

    def collect_metrics(self) -> "CollectorRegistry":
        """Returns the metrics, with the current numbers of requests and objects."""
        for kind, count in self.handler.inflight.items():
            self.metrics.set_inflight(kind, count)
        stored = (served for served in self.catalog if served.resource is served.stored)
        self.metrics.set_objects({served.resource.group_resource: len(served.cache) for served in stored})
        self.metrics.forget_deleted(self.catalog)
        return self.metrics.registry
