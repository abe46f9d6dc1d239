"""A scheduler profile: which plugins filter and score the nodes for a pod, with which weights and arguments.

A pod selects a profile with `spec.schedulerName`. All profiles share one queue and one view of the cluster. Names and
defaults are upstream's. `components.scheduler.decisions.configuration` reads profiles from a file.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from k8sfromscratch.api.pods.resources import is_extended

DEFAULT_NAME = "default-scheduler"
FILTERS = (
    "NodeUnschedulable",
    "NodeName",
    "TaintToleration",
    "NodeAffinity",
    "NodePorts",
    "NodeResourcesFit",
    "VolumeRestrictions",
    "NodeVolumeLimits",
    "VolumeBinding",
    "VolumeZone",
    "PodTopologySpread",
    "InterPodAffinity",
    "DynamicResources",
)
"""All plugins that filter nodes."""


@dataclass(frozen=True, slots=True)
class Weights:
    """The weights of the scores. A plugin with the weight 0 is off."""

    taint_toleration: int = 3
    node_affinity: int = 2
    topology_spread: int = 2
    pod_affinity: int = 2
    resources_fit: int = 1
    balanced_allocation: int = 1
    image_locality: int = 1
    volume_binding: int = 1
    dynamic_resources: int = 2


@dataclass(frozen=True, slots=True)
class FitStrategy:
    """How the plugin NodeResourcesFit scores nodes."""

    kind: Literal["LeastAllocated", "MostAllocated", "RequestedToCapacityRatio"] = "LeastAllocated"
    resources: tuple[tuple[str, int], ...] = (("cpu", 1), ("memory", 1))
    """Name and weight of each resource."""
    scores: tuple[int, ...] = ()
    """For RequestedToCapacityRatio: the score from 0 to 100 for each used percentage from 0 to 100."""


@dataclass(frozen=True, slots=True)
class Profile:
    name: str = DEFAULT_NAME
    weights: Weights = Weights()
    unused_filters: frozenset[str] = frozenset()
    """The plugins whose filters are off."""
    can_preempt: bool = True
    candidates_min: int = 100
    """Preemption checks at least this number of nodes, if there are so many."""
    candidates_percent: int = 0
    """Preemption checks at least this part of the nodes. Upstream's default is 10."""
    strategy: FitStrategy = FitStrategy()
    balanced_resources: tuple[str, ...] = ("cpu", "memory")
    ignored_resources: frozenset[str] = frozenset()
    """Extended resources that no node needs to have. An entry like `example.com/` stands for the whole group."""
    added_node_terms: Sequence[Mapping[str, Any]] | None = None
    """Node selector terms of which each pod's node must match one, in addition to those of the pod."""
    preferred_node_terms: Sequence[Mapping[str, Any]] = ()
    """Preferred node affinity of all pods, in addition to that of the pod."""
    required_affinity_weight: int = 1
    """Weight of a running pod's required affinity for the score of another pod's nodes."""
    ignores_running_preferences: bool = False
    """Whether affinities of running pods count only for pods that have preferred affinities too."""
    storage_scores: tuple[int, ...] = tuple(range(100, -1, -1))
    """The score of a node from 0 to 100 for each percentage from 0 to 100 of its free storage that the pod requests."""
    bind_timeout_s: float = 600.0
    """Time limit for the volumes of a pod, after which it is scheduled again."""
    device_timeout_s: float = 600.0
    """Time limit for devices that a driver attaches to the node, after which the pod is scheduled again."""
    default_spread: Sequence[Mapping[str, Any]] | None = None
    """Topology spread constraints without selectors, for pods that define none. None stands for upstream's."""

    def ignores(self, resource: str) -> bool:
        """Returns whether a node needs no free amount of the resource."""
        if not self.ignored_resources or not is_extended(resource):
            return False
        return resource in self.ignored_resources or f"{resource.partition('/')[0]}/" in self.ignored_resources


DEFAULT_PROFILE = Profile()
