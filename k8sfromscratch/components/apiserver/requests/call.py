"""The argument of all verbs: an authorized request for a resource."""

import json
from collections.abc import Awaitable, Callable
from dataclasses import field
from typing import ParamSpec, TypeVar

from k8sfromscratch.api.errors import BadRequest, Cause, invalid_options
from k8sfromscratch.api.schema.decode import FieldValidation
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.components.apiserver.requests.negotiation import JSON, Output
from k8sfromscratch.components.apiserver.store.catalog import Served
from k8sfromscratch.components.apiserver.store.scope import Scope
from k8sfromscratch.core.identity.access import UserInfo

T = TypeVar("T")
P = ParamSpec("P")

_OPTIONS = {
    "update": "UpdateOptions",
    "patch": "PatchOptions",
    "delete": "DeleteOptions",
    "deletecollection": "DeleteOptions",
}
_FIELD_VALIDATIONS: dict[str, FieldValidation] = {"Strict": "Strict", "Warn": "Warn", "Ignore": "Ignore"}


@mutable_record
class Call:
    """An authorized request for a resource. The response contains `warnings` in its Warning header."""

    request: Request
    info: RequestInfo
    user: UserInfo
    served: Served
    objects: Scope
    """The stored objects that the verb may use."""
    output: Output
    warnings: list[str] = field(default_factory=list)
    work_bytes: int = 0
    """The size of the data that a write processes, from `work_size.estimate_work`."""

    def run(self, function: Callable[P, T], /, *arguments: P.args, **named: P.kwargs) -> Awaitable[T]:
        """Runs a step of a write, in a thread if the write is large. The step must not use the server's state."""
        return run_sized(self.work_bytes, function, *arguments, **named)

    @property
    def is_stored_form(self) -> bool:
        """Whether the client receives the JSON of the cache's entries unchanged."""
        output = self.output
        return output.media_type == JSON and not output.transform and self.served.resource is self.served.stored

    @property
    def namespace(self) -> str:
        """The object's namespace. It is empty for cluster-scoped objects, including Namespaces."""
        return self.info.namespace if self.served.resource.namespaced else ""

    @property
    def key(self) -> str:
        return self.served.key(self.info.name, self.namespace)

    @property
    def audit_annotations(self) -> dict[str, str]:
        """The annotations of the request's audit event. They have no effect if the request is not audited."""
        return {} if self.request.record is None else self.request.record.annotations

    @property
    def dry_run(self) -> bool:
        """Whether the parameter `dryRun` is set. Raises Invalid for an unknown value."""
        values = [value for value in self.request.query.get("dryRun", []) if value]
        if any(value != "All" for value in values):
            cause = Cause(
                "FieldValueNotSupported", f'Unsupported value: {json.dumps(values)}: supported values: "All"', "dryRun"
            )
            raise invalid_options(_OPTIONS.get(self.info.verb, "CreateOptions"), cause)
        return bool(values)

    @property
    def field_validation(self) -> FieldValidation:
        """The parameter `fieldValidation`. Raises BadRequest for an unknown value."""
        value = self.request.arg("fieldValidation") or "Warn"
        if value not in _FIELD_VALIDATIONS:
            raise BadRequest(
                f'fieldValidation: Unsupported value: "{value}": supported values: "Ignore", "Strict", "Warn"'
            )
        return _FIELD_VALIDATIONS[value]

    @property
    def field_manager(self) -> str:
        """The parameter `fieldManager`, or by default the first part of the User-Agent header."""
        given = self.request.arg("fieldManager")
        return given or self.request.headers.get("user-agent", "").partition("/")[0][:128] or "unknown"


Verb = Callable[[Call], Awaitable[Response | Upgrade]]
Route = tuple[str, str, str]
"""(resource, subresource, verb). The resource is for example `pods`, `deployments.apps`, or `*` for all of them."""
