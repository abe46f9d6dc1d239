"""The interface of admission plugins.

A plugin is a pure function of the request and of a `View` of the cached cluster. It changes `request.obj` in place
(mutating phase) or raises an ApiError (both phases). `components.apiserver.admission.decisions.chain` defines the order
of the plugins.
"""

from collections.abc import Callable, Collection
from dataclasses import field
from typing import Literal, Protocol

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema.decode import FieldValidation
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.view import View

Monotonic = Callable[[], float]
"""Returns a time in seconds that never decreases."""


@mutable_record
class AdmissionRequest:
    """A write or CONNECT request. CONNECT is exec, attach, portforward and proxy.

    `obj` is None for DELETE, and `old` for CREATE. `warnings` are returned to the client as Warning headers, and
    `audit_annotations` are written to the audit log.
    `verb` is that of the client's request, such as `update` or `patch`, if the operation is UPDATE.
    `requested` is the client's version if it differs from the stored one. `options` builds the CreateOptions,
    UpdateOptions or DeleteOptions. `retype` converts an object that a webhook has patched into a stored object with
    types and defaults. `size_bytes` estimates the size of the objects. `sent_spec` is the client's spec in an UPDATE. For
    the subresource `status`, `obj` has the stored spec instead.
    """

    operation: Literal["CREATE", "UPDATE", "DELETE", "CONNECT"]
    resource: Resource
    subresource: str
    namespace: str
    name: str
    user: UserInfo
    obj: Object | None
    old: Object | None
    dry_run: bool = False
    warnings: list[str] = field(default_factory=list)
    audit_annotations: dict[str, str] = field(default_factory=dict)
    verb: str = ""
    requested: Resource | None = None
    options: Callable[[], Object] = dict
    retype: Callable[[Object, FieldValidation], Object] | None = None
    size_bytes: int = 0
    sent_spec: Object | None = None

    def forbidden(self, reason: str) -> errors.Forbidden:
        """Builds the error for a plugin to raise: `pods "x" is forbidden: REASON`."""
        metadata = metadata_of(self.obj or {})
        name = self.name or metadata.get("name") or metadata.get("generateName") or ""
        return errors.forbidden(self.resource.plural, name, self.resource.group, reason)

    def warn(self, text: str) -> None:
        """Adds a warning if it is missing. If a write is repeated because of a conflict, the plugins run again."""
        if text not in self.warnings:
            self.warnings.append(text)

    def creates(self, resource: Resource) -> bool:
        """Returns whether the request creates an object of this resource."""
        return (
            self.operation == "CREATE" and self.resource == resource and not self.subresource and self.obj is not None
        )


class Plugin(Protocol):
    """An admission plugin. `name` is its name in upstream's flags. A subclass defines only the phases that it uses."""

    name: str
    resources: Collection[Resource] = ()
    """If it is not empty, the chain skips the plugin for all other resources. This saves 6 µs for each write."""
    is_thread_safe: bool = False
    """If true, the plugin runs in a thread for a large object. Set it if it reads all of it, and uses no authorizer."""

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        return

    def validate(self, request: AdmissionRequest, view: View) -> None:
        return
