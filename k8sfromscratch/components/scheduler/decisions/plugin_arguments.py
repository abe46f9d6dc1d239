"""The arguments of the scheduler's plugins, as in `pluginConfig` of a KubeSchedulerConfiguration.

Each model converts its arguments to fields of `Profile`. Names, defaults and limits are upstream's.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from itertools import pairwise
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BeforeValidator, ConfigDict, Field, model_validator
from pydantic.alias_generators import to_camel

from k8sfromscratch.api.times import parse_duration_s
from k8sfromscratch.api.validation.selectors import validate_node_selector, validate_node_selector_term
from k8sfromscratch.core.configuration_model import ConfigurationModel
from k8sfromscratch.core.scheduling.profile import FitStrategy

_SCORE_MAX = 10
"""The highest score in a shape. It stands for 100."""


def _read_duration(value: object) -> float:
    if not isinstance(value, str):
        raise ValueError("not a text such as 1m30s")
    return parse_duration_s(value)


Duration = Annotated[float, BeforeValidator(_read_duration)]
"""Seconds. The file contains a text such as 1m30s."""


class _Model(ConfigurationModel):
    model_config = ConfigDict(alias_generator=to_camel)


class Arguments(_Model, ABC):
    """The arguments of one plugin. They may name their own type."""

    api_version: Literal["kubescheduler.config.k8s.io/v1"] = "kubescheduler.config.k8s.io/v1"
    kind: str = ""

    @model_validator(mode="after")
    def _check_kind(self) -> "Arguments":
        if self.kind not in ("", type(self).__name__):
            raise ValueError(f"kind must be {type(self).__name__}")
        return self

    @abstractmethod
    def settings(self) -> Mapping[str, Any]:
        """Returns fields of `Profile`."""


class ResourceSpec(_Model):
    name: str = Field(min_length=1)
    weight: int = Field(1, ge=0, le=100)
    """0 stands for 1."""


class UtilizationShapePoint(_Model):
    utilization: int = Field(ge=0, le=100)
    score: int = Field(ge=0, le=_SCORE_MAX)


def _check_shape(shape: list[UtilizationShapePoint]) -> list[UtilizationShapePoint]:
    if any(after.utilization <= before.utilization for before, after in pairwise(shape)):
        raise ValueError("the values of utilization must increase")
    return shape


Shape = Annotated[list[UtilizationShapePoint], AfterValidator(_check_shape)]
"""A score for some utilizations. Between two points, the score is linear."""


def tabulate(shape: Shape) -> tuple[int, ...]:
    """Returns the score from 0 to 100 for each utilization from 0 to 100. The shape has at least one point."""
    points = [(point.utilization, point.score * 100 // _SCORE_MAX) for point in shape]
    scores = [points[0][1]] * (points[0][0] + 1)
    for (start, low), (end, high) in pairwise(points):
        # Upstream divides integers and drops the fraction, also that of a negative number.
        scores += [low + int((high - low) * (used - start) / (end - start)) for used in range(start + 1, end + 1)]
    return tuple(scores + [points[-1][1]] * (100 - points[-1][0]))


class RequestedToCapacityRatio(_Model):
    shape: Shape = Field(min_length=1)


class ScoringStrategy(_Model):
    type: Literal["LeastAllocated", "MostAllocated", "RequestedToCapacityRatio"] = "LeastAllocated"
    resources: list[ResourceSpec] = []
    requested_to_capacity_ratio: RequestedToCapacityRatio | None = None

    @model_validator(mode="after")
    def _check(self) -> "ScoringStrategy":
        if (self.type == "RequestedToCapacityRatio") != (self.requested_to_capacity_ratio is not None):
            raise ValueError(
                "requestedToCapacityRatio must be set for the type RequestedToCapacityRatio, and only for it"
            )
        return self


class NodeResourcesFitArgs(Arguments):
    ignored_resources: list[str] = []
    ignored_resource_groups: list[str] = []
    scoring_strategy: ScoringStrategy = ScoringStrategy()

    @model_validator(mode="after")
    def _check(self) -> "NodeResourcesFitArgs":
        if any("/" in group for group in self.ignored_resource_groups):
            raise ValueError("ignoredResourceGroups: the name of a group cannot contain '/'")
        return self

    def settings(self) -> Mapping[str, Any]:
        strategy = self.scoring_strategy
        ratio = strategy.requested_to_capacity_ratio
        resources = tuple((each.name, each.weight or 1) for each in strategy.resources)
        return {
            "ignored_resources": frozenset(
                [*self.ignored_resources, *(f"{group}/" for group in self.ignored_resource_groups)]
            ),
            "strategy": FitStrategy(
                strategy.type, resources or FitStrategy().resources, tabulate(ratio.shape) if ratio is not None else ()
            ),
        }


class NodeResourcesBalancedAllocationArgs(Arguments):
    resources: list[ResourceSpec] = []

    @model_validator(mode="after")
    def _check(self) -> "NodeResourcesBalancedAllocationArgs":
        if any(each.weight > 1 for each in self.resources):
            raise ValueError("resources: the weight must be 1")
        return self

    def settings(self) -> Mapping[str, Any]:
        names = tuple(each.name for each in self.resources)
        return {"balanced_resources": names} if names else {}


class DefaultConstraint(_Model):
    """A topology spread constraint without a selector, which each pod gets from its Service or workload."""

    max_skew: int = Field(gt=0)
    topology_key: str = Field(min_length=1)
    when_unsatisfiable: Literal["DoNotSchedule", "ScheduleAnyway"]
    min_domains: int | None = Field(None, gt=0)
    node_affinity_policy: Literal["Honor", "Ignore"] | None = None
    node_taints_policy: Literal["Honor", "Ignore"] | None = None


class PodTopologySpreadArgs(Arguments):
    default_constraints: list[DefaultConstraint] = []
    defaulting_type: Literal["System", "List"] = "System"

    @model_validator(mode="after")
    def _check(self) -> "PodTopologySpreadArgs":
        if self.default_constraints and self.defaulting_type == "System":
            raise ValueError("defaultConstraints need the defaultingType List")
        kinds = [(each.topology_key, each.when_unsatisfiable) for each in self.default_constraints]
        if len(set(kinds)) < len(kinds):
            raise ValueError("defaultConstraints: two have the same topologyKey and whenUnsatisfiable")
        return self

    def settings(self) -> Mapping[str, Any]:
        if self.defaulting_type == "System":
            return {}
        listed = [each.model_dump(by_alias=True, exclude_none=True) for each in self.default_constraints]
        return {"default_spread": tuple(listed)}


class InterPodAffinityArgs(Arguments):
    hard_pod_affinity_weight: int = Field(1, ge=0, le=100)
    ignore_preferred_terms_of_existing_pods: bool = False

    def settings(self) -> Mapping[str, Any]:
        return {
            "required_affinity_weight": self.hard_pod_affinity_weight,
            "ignores_running_preferences": self.ignore_preferred_terms_of_existing_pods,
        }


class PreferredTerm(_Model):
    weight: int = Field(ge=1, le=100)
    preference: dict[str, Any]


class AddedAffinity(_Model):
    required: dict[str, Any] | None = Field(None, alias="requiredDuringSchedulingIgnoredDuringExecution")
    preferred: list[PreferredTerm] = Field([], alias="preferredDuringSchedulingIgnoredDuringExecution")

    @model_validator(mode="after")
    def _check(self) -> "AddedAffinity":
        causes = validate_node_selector(self.required, "required") if self.required is not None else []
        for term in self.preferred:
            causes += validate_node_selector_term(term.preference, "preference")
        if causes:
            raise ValueError("; ".join(f"{cause.field}: {cause.message}" for cause in causes))
        return self


class NodeAffinityArgs(Arguments):
    added_affinity: AddedAffinity = AddedAffinity()

    def settings(self) -> Mapping[str, Any]:
        required, preferred = self.added_affinity.required, self.added_affinity.preferred
        return {
            "added_node_terms": tuple(required["nodeSelectorTerms"]) if required is not None else None,
            "preferred_node_terms": tuple(term.model_dump() for term in preferred),
        }


class DefaultPreemptionArgs(Arguments):
    min_candidate_nodes_percentage: int = Field(10, ge=0, le=100)
    min_candidate_nodes_absolute: int = Field(100, ge=0)

    @model_validator(mode="after")
    def _check(self) -> "DefaultPreemptionArgs":
        if not self.min_candidate_nodes_percentage and not self.min_candidate_nodes_absolute:
            raise ValueError("minCandidateNodesPercentage and minCandidateNodesAbsolute cannot both be 0")
        return self

    def settings(self) -> Mapping[str, Any]:
        return {
            "candidates_percent": self.min_candidate_nodes_percentage,
            "candidates_min": self.min_candidate_nodes_absolute,
        }


class DynamicResourcesArgs(Arguments):
    filter_timeout: Duration = Field(10.0, ge=0)
    """Has no effect."""
    binding_timeout: Duration = Field(600.0, ge=1)

    def settings(self) -> Mapping[str, Any]:
        return {"device_timeout_s": self.binding_timeout}


class VolumeBindingArgs(Arguments):
    bind_timeout_seconds: int = Field(600, ge=0)
    shape: Shape = []
    """The score for each used percentage of a storage. If empty, nodes with more free storage have a higher score."""

    def settings(self) -> Mapping[str, Any]:
        settings: dict[str, Any] = {"bind_timeout_s": float(self.bind_timeout_seconds)}
        return settings | {"storage_scores": tabulate(self.shape)} if self.shape else settings


ARGUMENTS: Mapping[str, type[Arguments]] = {
    each.__name__.removesuffix("Args"): each
    for each in (
        DefaultPreemptionArgs,
        DynamicResourcesArgs,
        InterPodAffinityArgs,
        NodeAffinityArgs,
        NodeResourcesBalancedAllocationArgs,
        NodeResourcesFitArgs,
        PodTopologySpreadArgs,
        VolumeBindingArgs,
    )
}
