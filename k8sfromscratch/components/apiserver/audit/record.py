"""The audit record of one request: collects the contents of its audit events, and logs one event for each stage.

request ─► authenticated(user) ─► RequestReceived
        ─► answered(response)  ─► ResponseStarted (watches and streams only) ─► last byte ─► ResponseComplete
        ─► failed(error)       ─► Panic
"""

import gzip
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Any, Protocol

import orjson

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.times import format_micro_time
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.http.messages import Connection, Request, Response, Upgrade
from k8sfromscratch.component_base.long_work import offload
from k8sfromscratch.components.apiserver.audit.decisions import event as parts
from k8sfromscratch.components.apiserver.audit.decisions.policy import CachedPolicy, Outcome, Stage
from k8sfromscratch.components.apiserver.requests.authorization import build_attributes
from k8sfromscratch.components.apiserver.requests.inflight import is_long_running
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.components.apiserver.requests.negotiation import (
    decode_body,
    decode_json,
    decode_yaml,
    read_media_type,
)
from k8sfromscratch.components.apiserver.requests.pieces import Pieces
from k8sfromscratch.components.apiserver.requests.work_size import is_heavy
from k8sfromscratch.core.identity.access import Decision, UserInfo

NOBODY = UserInfo("")
_PATCHES = frozenset(
    {"application/json-patch+json", "application/merge-patch+json", "application/strategic-merge-patch+json"}
)
_STATUS = b'{"kind":"Status"'


class Sink(Protocol):
    """The audit log, which receives the events of a record."""

    policy: CachedPolicy
    clock: Clock

    def new_id(self) -> str: ...

    def emit(self, event: dict[str, Any]) -> None: ...


class RequestAudit:
    def __init__(self, auditor: Sink, request: Request, info: RequestInfo) -> None:
        self._auditor, self._request, self._info = auditor, request, info
        self._received = auditor.clock.now()
        self._outcome: Outcome | None = None
        self._event: dict[str, Any] = {}
        self._has_request = False
        self.annotations: dict[str, str] = {}
        """The annotations of the next events. Admission policies add some."""
        self.id = request.headers.get("audit-id") or auditor.new_id()

    # -- what the server reports while it answers

    def authenticated(self, user: UserInfo) -> None:
        """Selects the audit level of the request for its user, and logs the event RequestReceived.

        If the user impersonates another one, `user` is the user who sent the credentials.
        """
        self._judge(user)
        self._emit("RequestReceived")

    def impersonated(self, user: UserInfo, constraint: str) -> None:
        """Adds the impersonated user to the events. `constraint` is the verb that allowed the impersonation.

        It is empty for unconstrained impersonation.
        """
        self._event["impersonatedUser"] = parts.build_user_info(user)
        if constraint:
            self._event["authenticationMetadata"] = {"impersonationConstraint": constraint}

    def authorized(self, decision: Decision) -> None:
        self.annotations["authorization.k8s.io/decision"] = "allow" if decision.allowed else "forbid"
        self.annotations["authorization.k8s.io/reason"] = decision.reason

    async def add_heavy_request(self) -> None:
        """Decodes a heavy body in a thread. The event of a request that is refused earlier lacks such a body."""
        if not self._has_request and self._outcome is not None and self._outcome.level != "None":
            self._has_request = True
            await offload(self._add_request)

    def canceled(self) -> None:
        """Logs a request whose client has left. Its write can still take effect."""
        if self._outcome is not None:
            self.answered(Response(504))

    def failed(self, error: Exception) -> None:
        """Logs the event Panic after an unexpected exception in the apiserver."""
        if self._outcome is None:
            self._judge(NOBODY)
        status = {
            "metadata": {},
            "status": "Failure",
            "message": f"APIServer panic'd: {error}",
            "reason": "InternalError",
            "code": 500,
        }
        self._emit("Panic", responseStatus=status)
        self._outcome = Outcome("None")

    def answered(self, response: Response | Upgrade) -> Response | Upgrade:
        """Logs the events of the response. Returns the response that must be sent instead.

        Its bytes are the same, but the record notices when the last one is sent.
        """
        if self._outcome is None:
            self._judge(NOBODY)
            message = parts.describe_authentication_failure(
                self._request.headers, self._request.peer_certificate is not None
            )
            self._event["responseStatus"] = {"metadata": {}, "status": "Failure", "message": message, "code": 401}
            self._emit("ResponseStarted")
        elif self._outcome.level != "None":
            response = self._followed(response)
        if isinstance(response, Response):
            response.headers["Audit-Id"] = self.id
        return response

    # -- events

    def _judge(self, user: UserInfo) -> None:
        attributes = build_attributes(user, self._info)
        self._outcome = self._auditor.policy.evaluate(attributes)
        if self._outcome.level == "None":
            return
        request = self._request
        self._event = {
            "kind": "Event",
            "apiVersion": "audit.k8s.io/v1",
            "level": self._outcome.level,
            "auditID": self.id,
            "stage": "",
            "requestURI": request.raw_path or request.path,
            "verb": self._info.verb,
            "user": parts.build_user_info(user),
            "sourceIPs": parts.list_source_ips(request.headers, request.remote),
            "userAgent": request.headers.get("user-agent", ""),
        }
        if self._info.is_resource:
            self._event["objectRef"] = parts.build_reference(attributes)

    def _emit(self, stage: Stage, **more: Any) -> None:
        outcome = self._outcome
        if outcome is None or outcome.level == "None" or stage in outcome.omit_stages:
            return
        now = self._received if stage == "RequestReceived" else self._auditor.clock.now()
        times = {
            "requestReceivedTimestamp": format_micro_time(self._received),
            "stageTimestamp": format_micro_time(now),
        }
        annotations = {"annotations": self.annotations} if self.annotations else {}
        self._auditor.emit({**self._event, **more, "stage": stage, **times, **annotations})

    def _followed(self, response: Response | Upgrade) -> Response | Upgrade:
        if self._request.body and not is_heavy(self._request):
            self._add_request()
        if isinstance(response, Upgrade):
            self._event["responseStatus"] = parts.build_response_status(101, None)
            self._emit("ResponseStarted")
            return Upgrade(self._until_closed(response))
        if isinstance(response.body, bytes):
            self._add_answer(response)
            if is_long_running(self._info):
                self._emit("ResponseStarted")
            self._emit("ResponseComplete")
            return response
        self._event["responseStatus"] = parts.build_response_status(response.status, None)
        if is_long_running(self._info):
            self._emit("ResponseStarted")
        elif isinstance(response.body, Pieces) and self._outcome is not None and self._outcome.logs_response:
            self.annotations["audit.k8s.io/truncated"] = "true"  # the apiserver never has the whole body
        response.body = _Followed(response.body, self)
        return response

    def completed(self) -> None:
        self._emit("ResponseComplete")

    def _until_closed(self, upgrade: Upgrade) -> Any:
        async def run(connection: Connection) -> None:
            try:
                await upgrade.run(connection)
            finally:
                self.completed()

        return run

    # -- objects

    def _add_request(self) -> None:
        """Adds the request's body to the events if the audit level is Request or higher.

        Always adds the name of a new object, because the path of a create request does not contain it.
        """
        request, outcome = self._request, self._outcome
        assert outcome is not None
        if not self._info.is_resource or not request.body or not (outcome.logs_request or self._info.verb == "create"):
            return
        sent = _decode_body(request)
        if self._info.verb in ("create", "update", "patch"):  # other verbs ignore the metadata of a body
            self._event["objectRef"] = parts.complete_reference(self._event["objectRef"], sent)
        if outcome.logs_request and sent is not None:
            logged = parts.remove_managed_fields(sent) if outcome.omit_managed_fields else sent
            with suppress(orjson.JSONEncodeError):  # nested too deeply, which the verb rejects too
                self._event["requestObject"] = orjson.Fragment(orjson.dumps(logged))

    def _add_answer(self, response: Response) -> None:
        outcome, body = self._outcome, response.body
        assert outcome is not None and isinstance(body, bytes)
        if response.headers.get("Content-Encoding") == "gzip" and outcome.logs_response:
            body = gzip.decompress(body)
        is_json = response.content_type == "application/json"
        is_logged = outcome.logs_response and self._info.is_resource
        answer = orjson.loads(body) if is_json and body and (is_logged or body.startswith(_STATUS)) else None
        self._event["responseStatus"] = parts.build_response_status(response.status, answer)
        if is_logged and answer is not None:
            self._event["responseObject"] = (
                parts.remove_managed_fields(answer) if outcome.omit_managed_fields else answer
            )


class _Followed:
    """A response body in chunks, which reports its end to the record once.

    The end is the last chunk, an error, or the disconnection of the client.
    """

    def __init__(self, chunks: AsyncIterator[bytes], record: RequestAudit) -> None:
        self._chunks = chunks
        self._record: RequestAudit | None = record

    def __aiter__(self) -> "_Followed":
        return self

    async def __anext__(self) -> bytes:
        try:
            return await anext(self._chunks)
        except BaseException:
            self._end()
            raise

    async def aclose(self) -> None:
        try:
            close = getattr(self._chunks, "aclose", None)
            if close is not None:
                await close()
        finally:
            self._end()

    def _end(self) -> None:
        record, self._record = self._record, None
        if record is not None:
            record.completed()


def _decode_body(request: Request) -> Any:
    """Returns the decoded body, or None if it is malformed. The client receives the error from the verb."""
    try:
        if read_media_type(request) in _PATCHES:
            return decode_json(request.body)
        if read_media_type(request) == "application/apply-patch+yaml":
            return decode_yaml(request.body)[0]
        return decode_body(request)
    except ApiError:
        return None
