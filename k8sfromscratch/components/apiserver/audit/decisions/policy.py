"""The audit Policy file (audit.k8s.io/v1). It defines how much of each request is logged.

    rules:                                                    # the first rule that matches applies; without one, nothing is logged
    - level: Metadata                                         # None, Metadata, Request (with its object), RequestResponse
      resources: [{group: "", resources: [secrets]}]          # also "pods/log", "pods/*", "*/scale", "*"
    - level: None
      users: ["system:kube-proxy"]
      verbs: [watch]

Source: staging/src/k8s.io/apiserver/pkg/audit/policy/checker.go and pkg/apis/audit/validation/validation.go.
"""

from typing import Literal, NamedTuple

from pydantic import Field, field_validator, model_validator

from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.core.configuration_model import ConfigurationModel
from k8sfromscratch.core.identity.access import Attributes

Level = Literal["None", "Metadata", "Request", "RequestResponse"]
Stage = Literal["RequestReceived", "ResponseStarted", "ResponseComplete", "Panic"]


class GroupResources(ConfigurationModel):
    group: str = ""
    resources: list[str] = []
    resource_names: list[str] = Field([], alias="resourceNames")

    @model_validator(mode="after")
    def _check(self) -> "GroupResources":
        if "/" in self.group:
            raise ValueError(f"{self.group!r} is not a group: omit its version")
        if self.resource_names and not self.resources:
            raise ValueError("using resourceNames requires at least one resource")
        return self

    def matches(self, a: Attributes) -> bool:
        if self.group != a.group:
            return False
        if not self.resources:
            return True
        if self.resource_names and a.name not in self.resource_names:
            return False
        names = {"*", f"{a.resource}/{a.subresource}" if a.subresource else a.resource, f"{a.resource}/*"}
        if a.subresource:
            names.add(f"*/{a.subresource}")
        return not names.isdisjoint(self.resources)


class Rule(ConfigurationModel):
    level: Level
    users: list[str] = []
    user_groups: list[str] = Field([], alias="userGroups")
    verbs: list[str] = []
    resources: list[GroupResources] = []
    namespaces: list[str] = []
    non_resource_urls: list[str] = Field([], alias="nonResourceURLs")
    omit_stages: list[Stage] = Field([], alias="omitStages")
    omit_managed_fields: bool | None = Field(None, alias="omitManagedFields")

    @field_validator("non_resource_urls")
    @classmethod
    def _check_urls(cls, urls: list[str]) -> list[str]:
        for url in urls:
            if url != "*" and not url.startswith("/"):
                raise ValueError("non-resource URL rules must begin with a '/' character")
            if "*" in url[:-1]:
                raise ValueError("non-resource URL wildcards '*' must be the final character of the rule")
        return urls

    @model_validator(mode="after")
    def _check(self) -> "Rule":
        if self.non_resource_urls and (self.resources or self.namespaces):
            raise ValueError("rules cannot apply to both regular resources and non-resource URLs")
        return self

    def matches(self, a: Attributes) -> bool:
        if self.users and a.user.name not in self.users:
            return False
        if self.user_groups and not set(self.user_groups).intersection(a.user.groups):
            return False
        if self.verbs and a.verb not in self.verbs:
            return False
        if self.resources or self.namespaces:
            return a.is_resource and self._matches_resource(a)
        if self.non_resource_urls:
            return not a.is_resource and any(_matches_path(a.path, url) for url in self.non_resource_urls)
        return True

    def _matches_resource(self, a: Attributes) -> bool:
        if self.namespaces and a.namespace not in self.namespaces:
            return False
        return not self.resources or any(selection.matches(a) for selection in self.resources)


class Outcome(NamedTuple):
    """The level of one request, and the parts that its events omit."""

    level: Level
    omit_stages: frozenset[Stage] = frozenset()
    omit_managed_fields: bool = False

    @property
    def logs_request(self) -> bool:
        return self.level in ("Request", "RequestResponse")

    @property
    def logs_response(self) -> bool:
        return self.level == "RequestResponse"


class Policy(ConfigurationModel):
    api_version: Literal["audit.k8s.io/v1"] = Field(alias="apiVersion")
    kind: Literal["Policy"]
    metadata: dict[str, object] = {}
    rules: list[Rule] = Field(min_length=1)
    omit_stages: list[Stage] = Field([], alias="omitStages")
    omit_managed_fields: bool = Field(False, alias="omitManagedFields")

    def evaluate(self, a: Attributes) -> Outcome:
        for rule in self.rules:
            if rule.matches(a):
                omit_managed_fields = (
                    self.omit_managed_fields if rule.omit_managed_fields is None else rule.omit_managed_fields
                )
                return Outcome(rule.level, frozenset((*self.omit_stages, *rule.omit_stages)), omit_managed_fields)
        return Outcome("None")


class CachedPolicy:
    """Evaluates a policy once for all requests that are equal in the fields that its rules use."""

    def __init__(self, policy: Policy) -> None:
        self._policy = policy
        self._outcomes = BoundedCache[tuple[str | None, ...], Outcome]()
        self._names = {name for rule in policy.rules for each in rule.resources for name in each.resource_names}

    def evaluate(self, a: Attributes) -> Outcome:
        name = a.name if a.name in self._names else None
        path = "" if a.is_resource else a.path
        key = (a.verb, a.namespace, a.group, a.resource, a.subresource, name, path, a.user.name, *a.user.groups)
        outcome = self._outcomes.get(key)
        if outcome is None:
            outcome = self._policy.evaluate(a)
            self._outcomes.put(key, outcome)
        return outcome


def _matches_path(path: str, pattern: str) -> bool:
    return pattern in ("*", path) or (pattern.endswith("*") and path.startswith(pattern[:-1]))
