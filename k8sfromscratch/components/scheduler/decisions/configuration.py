"""Reads scheduler profiles from a KubeSchedulerConfiguration (kubescheduler.config.k8s.io/v1), the file of --config.

    profiles:
    - schedulerName: full-nodes-first
      pluginConfig:
      - name: NodeResourcesFit
        args: {scoringStrategy: {type: MostAllocated}}
      plugins:
        score: {disabled: [{name: NodeResourcesBalancedAllocation}]}

A plugin works at several extension points, such as `filter` and `score`. A profile turns plugins off and on at one
point, or with `multiPoint` at all. `*` turns all off. The rules for `plugins` are in
pkg/scheduler/apis/config/v1/default_plugins.go, those for the arguments in validation_pluginargs.go.

These settings are accepted without effect: `parallelism`, `percentageOfNodesToScore` and the `filterTimeout` for one
node, because a decision always compares all nodes at once; the limits of `clientConnection`; and
`enableContentionProfiling`, because a process with one thread has no threads that wait for a lock.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, ConfigDict, Field, model_validator
from pydantic.alias_generators import to_camel

from k8sfromscratch.components.scheduler.decisions.plugin_arguments import ARGUMENTS, Arguments, Duration
from k8sfromscratch.core.configuration_model import ConfigurationModel
from k8sfromscratch.core.scheduling.profile import DEFAULT_NAME, DEFAULT_PROFILE, FILTERS, Profile, Weights

_SCORES = {
    "TaintToleration": "taint_toleration",
    "NodeAffinity": "node_affinity",
    "PodTopologySpread": "topology_spread",
    "InterPodAffinity": "pod_affinity",
    "NodeResourcesFit": "resources_fit",
    "NodeResourcesBalancedAllocation": "balanced_allocation",
    "ImageLocality": "image_locality",
    "VolumeBinding": "volume_binding",
    "DynamicResources": "dynamic_resources",
}
"""Plugin -> its field in `Weights`."""
_PREPARED_FILTERS = tuple(
    plugin for plugin in FILTERS if plugin not in ("NodeUnschedulable", "NodeName", "TaintToleration")
)
_RESERVING = ("VolumeBinding", "DynamicResources")
_PLUGINS: Mapping[str, Collection[str]] = {
    "pre_enqueue": ("SchedulingGates",),
    "queue_sort": ("PrioritySort",),
    "pre_filter": _PREPARED_FILTERS,
    "filter": FILTERS,
    "post_filter": ("DefaultPreemption",),
    "pre_score": tuple(plugin for plugin in _SCORES if plugin not in ("ImageLocality", "DynamicResources")),
    "score": _SCORES,
    "reserve": _RESERVING,
    "permit": (),
    "pre_bind": _RESERVING,
    "bind": ("DefaultBinder",),
    "post_bind": (),
}
"""Extension point -> the plugins that work there."""
_NECESSARY = {"SchedulingGates", "PrioritySort", "DefaultBinder", *_RESERVING}
"""The scheduler has no replacement for these plugins. Their scores can be off."""


class _Model(ConfigurationModel):
    model_config = ConfigDict(alias_generator=to_camel)


class Plugin(_Model):
    name: str = Field(min_length=1)
    weight: int = Field(0, ge=0)


class PluginSet(_Model):
    enabled: list[Plugin] = []
    disabled: list[Plugin] = []

    @property
    def off(self) -> set[str]:
        return {plugin.name for plugin in self.disabled}

    @property
    def weights(self) -> dict[str, int]:
        """Returns the enabled plugins. A weight of 0 stands for 1."""
        return {plugin.name: plugin.weight or 1 for plugin in self.enabled}


class Plugins(_Model):
    pre_enqueue: PluginSet = PluginSet()
    queue_sort: PluginSet = PluginSet()
    pre_filter: PluginSet = PluginSet()
    filter: PluginSet = PluginSet()
    post_filter: PluginSet = PluginSet()
    pre_score: PluginSet = PluginSet()
    score: PluginSet = PluginSet()
    reserve: PluginSet = PluginSet()
    permit: PluginSet = PluginSet()
    pre_bind: PluginSet = PluginSet()
    bind: PluginSet = PluginSet()
    post_bind: PluginSet = PluginSet()
    multi_point: PluginSet = PluginSet()

    @model_validator(mode="after")
    def _check(self) -> "Plugins":
        everywhere = {name for names in _PLUGINS.values() for name in names}
        for point, names in {**_PLUGINS, "multi_point": everywhere}.items():
            for name in getattr(self, point).weights.keys() - set(names):
                raise ValueError(f"{to_camel(point)}: there is no plugin {name!r} for this extension point")
        for point, names in _PLUGINS.items():
            if point in ("pre_score", "score"):
                continue
            if missing := sorted(_NECESSARY & (set(names) - self.find(point).keys())):
                raise ValueError(f"{to_camel(point)}: this scheduler does not work without {', '.join(missing)}")
        for before, point in (("pre_filter", "filter"), ("pre_score", "score")):
            needed = self.find(point).keys() & set(_PLUGINS[before])
            if missing := sorted(needed - self.find(before).keys()):
                raise ValueError(
                    f"{to_camel(before)}: {', '.join(missing)} cannot be off, because {point} needs the results"
                )
        return self

    def find(self, point: str) -> dict[str, int]:
        """Returns the plugins that work at an extension point, with their weights."""
        own: PluginSet = getattr(self, point)
        off = own.off | self.multi_point.off
        usual = {} if "*" in off else {name: _default_weight(name) for name in _PLUGINS[point] if name not in off}
        if "*" not in own.off:
            chosen = self.multi_point.weights.items()
            usual |= {name: weight for name, weight in chosen if name in _PLUGINS[point] and name not in own.off}
        return usual | own.weights


def _default_weight(plugin: str) -> int:
    return getattr(DEFAULT_PROFILE.weights, _SCORES[plugin]) if plugin in _SCORES else 1


class PluginConfig(_Model):
    """The arguments of one plugin."""

    name: str
    args: dict[str, Any] = {}

    @model_validator(mode="after")
    def _check(self) -> "PluginConfig":
        self.read()
        return self

    def read(self) -> Arguments:
        if self.name not in ARGUMENTS:
            raise ValueError(f"the plugin {self.name!r} has no arguments; these have: {', '.join(sorted(ARGUMENTS))}")
        return ARGUMENTS[self.name].parse(self.args)


class ProfileEntry(_Model):
    scheduler_name: str = ""
    percentage_of_nodes_to_score: int | None = Field(None, ge=0, le=100)
    plugins: Plugins = Plugins()
    plugin_config: list[PluginConfig] = []

    @model_validator(mode="after")
    def _check(self) -> "ProfileEntry":
        names = [config.name for config in self.plugin_config]
        if len(set(names)) < len(names):
            raise ValueError("pluginConfig contains a plugin twice")
        return self

    def build(self) -> Profile:
        scores = self.plugins.find("score")
        settings: dict[str, Any] = {}
        for config in self.plugin_config:
            settings |= config.read().settings()
        return Profile(
            name=self.scheduler_name or DEFAULT_NAME,
            weights=Weights(**{field: scores.get(plugin, 0) for plugin, field in _SCORES.items()}),
            unused_filters=frozenset(FILTERS) - self.plugins.find("filter").keys(),
            can_preempt="DefaultPreemption" in self.plugins.find("post_filter"),
            **settings,
        )


_Duration = Annotated[Duration, Field(gt=0)]


def _reject_extenders(extenders: list[Any]) -> list[Any]:
    if extenders:
        raise ValueError("this scheduler does not support extenders")
    return extenders


class LeaderElection(_Model):
    """The settings that have flags of the same name (`--leader-elect-…`). None stands for the flag's value."""

    leader_elect: bool | None = None
    lease_duration: _Duration | None = None
    renew_deadline: _Duration | None = None
    retry_period: _Duration | None = None
    resource_lock: Literal["leases"] = "leases"
    resource_name: str | None = None
    resource_namespace: str | None = None


class ClientConnection(_Model):
    kubeconfig: str = ""
    accept_content_types: str = ""
    content_type: str = ""
    qps: float = 0
    burst: int = 0


class KubeSchedulerConfiguration(_Model):
    api_version: Literal["kubescheduler.config.k8s.io/v1"]
    kind: Literal["KubeSchedulerConfiguration"]
    parallelism: int = Field(16, gt=0)
    leader_election: LeaderElection = LeaderElection()
    client_connection: ClientConnection = ClientConnection()
    enable_profiling: bool | None = None
    """The setting of the flag `--profiling`. None stands for the flag's value."""
    enable_contention_profiling: bool = False
    percentage_of_nodes_to_score: int | None = Field(None, ge=0, le=100)
    pod_initial_backoff_seconds: int = Field(1, gt=0)
    pod_max_backoff_seconds: int = Field(10, gt=0)
    profiles: list[ProfileEntry] = []
    extenders: Annotated[list[Any], AfterValidator(_reject_extenders)] = []
    delay_cache_until_active: bool = False

    @model_validator(mode="after")
    def _check(self) -> "KubeSchedulerConfiguration":
        if self.pod_max_backoff_seconds < self.pod_initial_backoff_seconds:
            raise ValueError("podMaxBackoffSeconds must not be less than podInitialBackoffSeconds")
        names = [profile.scheduler_name for profile in self.profiles]
        if len(names) > 1 and "" in names:
            raise ValueError("each of several profiles needs a schedulerName")
        if len(set(names)) < len(names):
            raise ValueError("profiles: each schedulerName must be different")
        return self

    def build_profiles(self) -> Sequence[Profile]:
        return tuple(profile.build() for profile in self.profiles) or (DEFAULT_PROFILE,)
