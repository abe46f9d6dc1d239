"""Decides which webhooks receive a request, and in which version.

    rules              operation, group, version, resource/subresource and scope of the request. With matchPolicy
                       Equivalent, the rules can also match another version of the same objects.
    namespaceSelector  the labels of the request's namespace, or of the object if it is a namespace
    objectSelector     the labels of the new or the old object
    matchConditions    CEL expressions (`conditions`)

Configurations are parsed again after each change. Webhooks are sorted by the name of their configuration, then by their
position in it.

Source: apiserver/pkg/admission/plugin/webhook (generic, predicates, rules).
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import MUTATING_WEBHOOK_CONFIGURATIONS, NAMESPACES, VALIDATING_WEBHOOK_CONFIGURATIONS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.selectors.labels import EVERYTHING, Selector, parse_object
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.view import View

_ADMISSION_GROUP = "admissionregistration.k8s.io"
_NEVER_SENT = frozenset({
    "mutatingwebhookconfigurations", "validatingwebhookconfigurations", "validatingadmissionpolicies", "validatingadmissionpolicybindings",
    "mutatingadmissionpolicies", "mutatingadmissionpolicybindings",
})  # fmt: skip
"""Webhooks and policies never receive these resources, so that faulty ones can always be deleted."""

CONFIGURATIONS = (MUTATING_WEBHOOK_CONFIGURATIONS, VALIDATING_WEBHOOK_CONFIGURATIONS)
REVIEW_VERSIONS = ("v1", "v1beta1")
_TIMEOUT_S = 10


@dataclass(frozen=True, slots=True)
class Rule:
    operations: frozenset[str]
    groups: frozenset[str]
    versions: frozenset[str]
    resources: tuple[tuple[str, str], ...]
    """(resource, subresource). `*` matches any. An empty subresource matches only requests without one."""
    scope: str = "*"
    names: frozenset[str] = frozenset()
    """The names of matching objects, or empty for all. Only policies have names."""

    def matches(self, request: AdmissionRequest, resource: Resource) -> bool:
        """Returns whether the rule matches the request, if the object is sent in the version of `resource`."""
        if not ("*" in self.operations or request.operation in self.operations):
            return False
        if not ("*" in self.groups or resource.group in self.groups) or not (
            "*" in self.versions or resource.version in self.versions
        ):
            return False
        if self.names and request.name not in self.names:
            return False
        # Requests for namespaces are cluster-wide, although they contain the name of a namespace.
        if self.scope != "*" and (self.scope == "Namespaced") != (bool(request.namespace) and resource != NAMESPACES):
            return False
        return any(
            plural in ("*", resource.plural) and sub in ("*", request.subresource) for plural, sub in self.resources
        )


class Matching(Protocol):
    """The conditions of a webhook or a policy that `find_version` checks."""

    @property
    def rules(self) -> tuple[Rule, ...]: ...

    @property
    def equivalent(self) -> bool: ...

    @property
    def namespace_selector(self) -> Selector: ...

    @property
    def object_selector(self) -> Selector: ...


@dataclass(frozen=True, slots=True)
class Webhook:
    """A webhook of a configuration.

    `key` is unique, `client` is its clientConfig, and `is_fail_closed` means failurePolicy Fail.
    """

    key: str
    name: str
    client: Object
    rules: tuple[Rule, ...] = ()
    equivalent: bool = True
    namespace_selector: Selector = EVERYTHING
    object_selector: Selector = EVERYTHING
    conditions: tuple[tuple[str, str], ...] = ()
    """(name, expression)"""
    is_fail_closed: bool = True
    timeout_s: int = _TIMEOUT_S
    side_effects: str = "None"
    is_reinvoked: bool = False
    review_version: str = field(default="v1")

    @property
    def is_safe_to_dry_run(self) -> bool:
        return self.side_effects in ("None", "NoneOnDryRun")


def read(configurations: Iterable[Object]) -> list[Webhook]:
    """Returns all webhooks of one kind of configuration, in the order of their calls."""
    ordered = sorted(configurations, key=lambda configuration: str(configuration["metadata"]["name"]))
    return [
        _parse_webhook(configuration["metadata"]["name"], webhook)
        for configuration in ordered
        for webhook in configuration.get("webhooks") or ()
    ]


def _parse_webhook(configuration_name: str, webhook: Object) -> Webhook:
    return Webhook(
        f"{configuration_name}/{webhook['name']}",
        webhook["name"],
        webhook.get("clientConfig") or {},
        tuple(parse_rule(rule) for rule in webhook.get("rules") or ()),
        webhook.get("matchPolicy", "Equivalent") == "Equivalent",
        parse_object(webhook.get("namespaceSelector") or {}) or EVERYTHING,
        parse_object(webhook.get("objectSelector") or {}) or EVERYTHING,
        tuple((condition["name"], condition["expression"]) for condition in webhook.get("matchConditions") or ()),
        webhook.get("failurePolicy", "Fail") == "Fail",
        webhook.get("timeoutSeconds", _TIMEOUT_S),
        webhook.get("sideEffects", "Unknown"),
        webhook.get("reinvocationPolicy") == "IfNeeded",
        next((version for version in webhook.get("admissionReviewVersions") or () if version in REVIEW_VERSIONS), "v1"),
    )


def parse_rule(rule: Object) -> Rule:
    resources = []
    for text in rule.get("resources") or ():
        plural, _, sub = text.partition("/")
        resources.append((plural, sub))
    operations, groups, versions = (
        frozenset[str](rule.get(key) or ()) for key in ("operations", "apiGroups", "apiVersions")
    )
    return Rule(
        operations,
        groups,
        versions,
        tuple(resources),
        rule.get("scope") or "*",
        frozenset[str](rule.get("resourceNames") or ()),
    )


def is_sent(request: AdmissionRequest) -> bool:
    """Returns whether webhooks and policies can receive the request."""
    return not (request.resource.group == _ADMISSION_GROUP and request.resource.plural in _NEVER_SENT)


def find_version(
    webhook: Matching, request: AdmissionRequest, view: View, equivalents: Callable[[], Sequence[Resource]]
) -> Resource | None:
    """Returns the version of the resource that the webhook or policy receives, or None if the request does not match.

    `equivalents` returns the served versions of the same objects, including that of the request. Raises NotFound if the
    namespace does not exist but its labels are required.
    """
    if not _object_matches(webhook.object_selector, request):
        return None
    own = request.requested or request.resource
    sent = own if any(rule.matches(request, own) for rule in webhook.rules) else None
    if sent is None and webhook.equivalent:
        # The first matching rule has priority over the order of the versions.
        sent = next(
            (
                other
                for rule in webhook.rules
                for other in equivalents()
                if other != own and rule.matches(request, other)
            ),
            None,
        )
    if sent is None or not _namespace_matches(webhook.namespace_selector, request, view):
        return None
    return sent


def _object_matches(selector: Selector, request: AdmissionRequest) -> bool:
    return selector.is_empty or any(
        selector.matches(_read_labels(obj))
        for obj in (request.obj, request.old)
        if obj is not None and "metadata" in obj
    )


def _namespace_matches(selector: Selector, request: AdmissionRequest, view: View) -> bool:
    if selector.is_empty:
        return True
    if request.resource == NAMESPACES and request.operation in ("CREATE", "UPDATE") and not request.subresource:
        # The cache has no new namespace, and only the old version of a changed one.
        return selector.matches(_read_labels(request.obj or {}))
    name = request.name if request.resource == NAMESPACES else request.namespace
    if not name:
        return True
    namespace = view.get(NAMESPACES, name)
    if namespace is None:
        raise errors.not_found(NAMESPACES.plural, name)
    return selector.matches(_read_labels(namespace))


def _read_labels(obj: Mapping[str, Any]) -> Mapping[str, str]:
    metadata = obj.get("metadata")
    return (metadata.get("labels") or {}) if isinstance(metadata, dict) else {}


class Reinvocable(Protocol):
    """A mutating webhook or policy. `key` is unique."""

    @property
    def key(self) -> str: ...

    @property
    def is_reinvoked(self) -> bool: ...


class Reinvocation:
    """Finds the mutating webhooks or policies that must be called again.

    These have reinvocationPolicy IfNeeded (marked with *), and the object has changed after their call:

        called A*, B (changes), C* (changes)       A is called again, and also C if a plugin changes the object later
    """

    def __init__(self) -> None:
        self._called: set[str] = set()
        self.again: set[str] = set()
        self.changed = False

    def record_call(self, webhook: Reinvocable, *, changed: bool) -> None:
        """Records the call of a webhook."""
        if changed:
            self.changed = True
            self.record_change()
        if webhook.is_reinvoked:
            self._called.add(webhook.key)

    def record_change(self) -> None:
        """Records a change of the object by anything other than the last called webhook."""
        self.again |= self._called
        self._called = set()
