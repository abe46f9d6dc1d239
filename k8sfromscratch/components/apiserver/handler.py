"""Handles requests from their method and path to the response.

handle()       parses the path, converts errors to responses, writes metrics, the audit event and the log
_process()     authenticates the client, and waits for the body, for free seats, and for room in the budget of bytes
_dispatch()    authorizes the request, and passes it to a verb, a document or an extension apiserver
"""

import asyncio
import logging
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from k8sfromscratch.api import errors, warnings
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.http.budget import SMALL_BYTES, NoRoom
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade
from k8sfromscratch.component_base.telemetry.tracing import end_step, measure, recording
from k8sfromscratch.components.apiserver.aggregation.proxy import Aggregation
from k8sfromscratch.components.apiserver.published.paths import Paths
from k8sfromscratch.components.apiserver.requests import info as request_info
from k8sfromscratch.components.apiserver.requests import negotiation, responses
from k8sfromscratch.components.apiserver.requests.access import AccessControl, build_starting_error
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.deadlines import Deadlines, finish_within, read_timeout_s
from k8sfromscratch.components.apiserver.requests.flow_control import FlowControl
from k8sfromscratch.components.apiserver.requests.inflight import Streams, is_long_running, wait_for_room
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.components.apiserver.requests.metrics import Metrics
from k8sfromscratch.components.apiserver.requests.negotiation import PROTOBUF, Endpoint
from k8sfromscratch.components.apiserver.requests.open_requests import OpenRequests
from k8sfromscratch.components.apiserver.requests.owners import assign_owner, build_writer
from k8sfromscratch.components.apiserver.requests.renewals import Renewals, is_renewal
from k8sfromscratch.components.apiserver.requests.request_metrics import build_kind, waited_s
from k8sfromscratch.components.apiserver.requests.terminations import Overloaded, TimeLimitExceeded
from k8sfromscratch.components.apiserver.requests.tracer import RequestTracer
from k8sfromscratch.components.apiserver.requests.warning_header import format_warnings
from k8sfromscratch.components.apiserver.requests.work_size import estimate_work, is_heavy
from k8sfromscratch.components.apiserver.store.cache import CacheReplaced
from k8sfromscratch.components.apiserver.store.catalog import Catalog, Served
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.apiserver.store.scope import Scope, WholeStore
from k8sfromscratch.components.apiserver.verbs.routes import Routes
from k8sfromscratch.core.identity.access import UserInfo

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.audit.auditor import Auditor

log = logging.getLogger(__name__)
requests_log = logging.getLogger(f"{__name__}.requests")
"""Contains one line for each request, with level DEBUG."""

_REQUEST_TIMEOUT_S = 60.0
"""The time limit for requests, except for long-running ones. Upstream's --request-timeout has the same default."""
_CHANGING = frozenset({"create", "update", "patch", "delete", "deletecollection"})
_DISCOVERY_PATHS = ("/apis", "/openapi/")
"""The documents below these paths lack custom resources until the caches are filled."""


@dataclass
class RequestHandler:
    clock: Clock
    catalog: Catalog
    whole: WholeStore
    feed: Feed
    access: AccessControl
    flow_control: FlowControl
    streams: Streams
    routes: Routes
    paths: Paths
    aggregation: Aggregation
    metrics: Metrics
    auditor: "Auditor | None"
    tracer: RequestTracer
    open_requests: OpenRequests
    inflight: dict[str, int] = field(default_factory=lambda: {"readOnly": 0, "mutating": 0})
    """The number of requests that are being served, by kind."""
    deadlines: Deadlines = field(default_factory=lambda: Deadlines(_REQUEST_TIMEOUT_S))
    renewals: Renewals = field(default_factory=Renewals)
    _catalog_changes: int = 0

    async def handle(self, request: Request) -> Response | Upgrade:
        """Returns the response. Never raises an ordinary exception."""
        info = request_info.parse(request)
        recorded = self.tracer.begin(request)
        if recorded is None:
            return await self._handle(request, info)
        with recording(recorded):
            response = await self._handle(request, info)
        if isinstance(response, Response):
            self.tracer.end(recorded, info, response)
        return response

    async def _handle(self, request: Request, info: RequestInfo) -> Response | Upgrade:
        started_s = self.clock.monotonic()
        if self._catalog_changes != self.catalog.changes:
            self._catalog_changes = self.catalog.changes
            self.metrics.forget_deleted(self.catalog)
        is_served = not info.is_resource or self.catalog.is_served(
            info.group, info.version, info.resource, info.subresource
        )
        kind = build_kind(info, content_type=request.headers.get("content-type", ""), is_served=is_served)
        if waited_s.get():
            waited_s.set(0.0)  # an earlier request of the same connection has waited
        if self.auditor is not None:
            request.record = self.auditor.begin(request, info)
        try:
            try:
                timeout_s = None if is_long_running(info) else read_timeout_s(request)
                processing = self._process(request, info)
                response = await (processing if timeout_s is None else finish_within(timeout_s, processing))
            except errors.ApiError as error:
                if isinstance(error, Overloaded | TimeLimitExceeded | NoRoom):
                    self.metrics.requests.terminate(kind, error.http_code)
                response = await responses.finish(await responses.from_error(error, request), request)
            except Exception as error:
                # Only the log contains the details, because they can be confidential.
                log.exception("%s %s failed", request.method, request.path)
                if request.record is not None:
                    request.record.failed(error)
                unknown = errors.InternalError("an error on the server has prevented the request from succeeding")
                response = await responses.finish(await responses.from_error(unknown, request), request)
        except asyncio.CancelledError:  # also while a thread encodes an error
            if request.record is not None:
                request.record.canceled()
            raise
        finally:
            record, request.record = request.record, None  # the record refers to the request, which would be a cycle
        if isinstance(response, Response):
            response.headers.update(request.answer_headers)
            response.headers.setdefault("Cache-Control", responses.NOT_CACHED)
            duration_s = self.clock.monotonic() - started_s
            self.metrics.requests.observe(kind, request, response.status, None if is_long_running(info) else duration_s)
            if requests_log.isEnabledFor(logging.DEBUG):
                _log_request(request, response, duration_s)
        return response if record is None else record.answered(response)

    async def _process(self, request: Request, info: RequestInfo) -> Response | Upgrade:
        """Authenticates the client, applies the limits of its flow, and returns the response. Raises ApiError."""
        if is_renewal(info) and request.direct_user is None:  # requests in the same process would gain nothing
            await self.renewals.gather()
        was_synced = self.feed.is_synced  # the authentication needs the caches to find revoked certificates
        user = await self.access.authenticate(request, info)
        if not was_synced and (info.is_resource or info.path.startswith(_DISCOVERY_PATHS)):
            raise build_starting_error()
        end_step("authentication")
        assign_owner(request, user, self.access.decide)
        flow = self.flow_control.classify(info, user)
        request.answer_headers = flow.headers
        if request.receive_body is not None and (request.method != "GET" or info.subresource == "proxy"):
            # Before the request has a seat, which a slow client would keep.
            self.access.authorize(request, info, user)
            await self.open_requests.follow_upload(request, info)
        if is_long_running(info):
            self.streams.check(request, user, info)
            response = await self.open_requests.follow(request, info, partial(self._open_stream, request, info, user))
            if info.verb == "watch":
                return _convert_to_websocket(request, response)
            return self.streams.count_upgrade(response, user, info) if isinstance(response, Upgrade) else response
        while True:
            ticket = self.flow_control.enter(flow, request, info)
            if not ticket.is_running:
                with measure("queue"):
                    await self.flow_control.wait_for_seats(flow, ticket)
            kind = "mutating" if info.verb in _CHANGING else "readOnly"
            self.inflight[kind] += 1
            started_s = self.clock.monotonic()
            try:
                with self.deadlines.within():
                    return await self._dispatch(request, info, user)
            except NoRoom as error:
                missing_bytes = error.size_bytes
            finally:
                self.inflight[kind] -= 1
                self.flow_control.leave(flow, ticket, self.clock.monotonic() - started_s)
            await wait_for_room(request, user, missing_bytes)  # without a seat

    async def _open_stream(self, request: Request, info: RequestInfo, user: UserInfo) -> Response | Upgrade:
        """Dispatches a long-running request when the budget has room for it."""
        while True:
            try:
                return await self._dispatch(request, info, user)
            except NoRoom as error:
                missing_bytes = error.size_bytes
            await wait_for_room(request, user, missing_bytes)

    async def _dispatch(self, request: Request, info: RequestInfo, user: UserInfo) -> Response | Upgrade:
        """Authorizes a request and returns the response of the function that serves its path. Raises ApiError."""
        self.access.authorize(request, info, user)
        end_step("authorization")
        if request.body and request.record is not None and is_heavy(request):
            await request.record.add_heavy_request()
        if not info.is_resource:
            remote = self.aggregation.of_path(info.path)
            if remote is not None:
                return await self.aggregation.proxy(request, user, remote)
            # OpenAPI documents are never indented: they are large, and only programs read them.
            finish = responses.compress if info.path.startswith("/openapi/") else responses.finish
            return await finish(await self.paths.respond(request, user), request)
        while True:
            try:
                served = self.catalog.find(info.group, info.version, info.resource)
            except errors.NotFound:
                remote = self.aggregation.find(info.group, info.version)
                if remote is None:
                    raise
                return await self.aggregation.proxy(request, user, remote)
            try:
                return await self._call_verb(request, info, user, served)
            except CacheReplaced:
                continue  # The definition has changed while the request waited. It has had no effect yet.

    async def _call_verb(
        self, request: Request, info: RequestInfo, user: UserInfo, served: Served
    ) -> Response | Upgrade:
        """Calls the verb of a request, and adds all warnings to the response, even to that of a failed request."""
        if served.custom is not None:
            await self.feed.wait_until_filled(served.directory)
            served.cache.check_current()
        verb = self.routes.find(request.method, info, served.resource)
        endpoint = Endpoint.CUSTOM_RESOURCE
        if served.custom is None and "beta" not in served.resource.version:
            endpoint = Endpoint.COLLECTION if info.verb in ("list", "watch") else Endpoint.RESOURCE
        name = request_info.split_name(info.name)[1] if info.subresource == "proxy" else info.name
        scope = Scope(
            self.whole, served, info.namespace, name, info.subresource, build_writer(user), request.extend_room
        )
        call = Call(request, info, user, served, scope, negotiation.choose_output(request, endpoint))
        if info.verb in _CHANGING:
            call.work_bytes = estimate_work(call)
            if len(request.body) <= SMALL_BYTES:  # a larger one has its reservation
                request.require_room(min(call.work_bytes, negotiation.BODY_BYTES_MAX))
        deprecation = warnings.find_deprecation(served.resource) if served.custom is None else served.custom.deprecation
        if deprecation:
            call.warnings.append(deprecation)
        try:
            response = await verb(call)
        except errors.ApiError as error:
            if not call.warnings or isinstance(error, NoRoom):
                raise
            response = await responses.from_error(error, request)
        if isinstance(response, Upgrade):
            return response
        if call.warnings:
            response.headers["Warning"] = format_warnings(call.warnings)
        return await responses.finish(response, request)


def _log_request(request: Request, response: Response, duration_s: float) -> None:
    requests_log.debug(
        "%s %s %d %.1f ms, %s %s",
        request.method,
        request.raw_path,
        response.status,
        duration_s * 1e3,
        request.remote,
        request.headers.get("user-agent", ""),
    )


def _convert_to_websocket(request: Request, watch: Response | Upgrade) -> Response | Upgrade:
    """Returns the events of a watch as WebSocket messages, if the client has requested this protocol."""
    if isinstance(watch, Upgrade) or isinstance(watch.body, bytes) or not request.is_websocket:
        return watch
    from k8sfromscratch.components.apiserver.nodes.messages import send_events

    return send_events(request, watch.body, is_protobuf=watch.content_type.startswith(PROTOBUF))
