"""Profiles of a KubeSchedulerConfiguration: which nodes pods get with them, and which files are refused."""

from typing import Any

import pytest
import yaml

from k8sfromscratch.components.scheduler.decisions.algorithm import Placed, schedule
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.configuration import KubeSchedulerConfiguration
from k8sfromscratch.components.scheduler.decisions.preemption import preempt
from k8sfromscratch.components.scheduler.decisions.scores import balanced_allocation, fit_score
from k8sfromscratch.components.scheduler.decisions.topology_spread import find_default_constraints
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.core.scheduling.pod import PodInfo, read_pod
from k8sfromscratch.core.scheduling.profile import DEFAULT_PROFILE, Profile

HEAD = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
BOTH = slice(0, 2)
"""The rows of the first two nodes."""


def build(text: str) -> Profile:
    """Returns the profile that the YAML text describes."""
    (profile,) = KubeSchedulerConfiguration.parse({**HEAD, "profiles": [yaml.safe_load(text)]}).build_profiles()
    return profile


def node(name: str, cpu: str = "4", labels: dict | None = None, **more: Any) -> dict:
    allocatable = {"cpu": cpu, "memory": "8Gi", "pods": "110", **more.pop("resources", {})}
    return {"metadata": {"name": name, "labels": labels or {}}, "spec": more, "status": {"allocatable": allocatable}}


def pod(name: str, profile: Profile = DEFAULT_PROFILE, labels: dict | None = None, **requests: str) -> PodInfo:
    requests = {key.replace("__", "/").replace("_", "."): amount for key, amount in requests.items()}
    priority = int(requests.pop("priority", 0))
    containers = [{"name": "c", "image": "app", "resources": {"requests": requests}}]
    metadata = {"name": name, "namespace": "default", "uid": name, "labels": labels or {}}
    return read_pod({"metadata": metadata, "spec": {"containers": containers, "priority": priority}}, profile)


def cluster(*nodes: dict) -> ClusterState:
    made = ClusterState()
    for each in nodes:
        made.set_node(each)
    return made


def place(cluster: ClusterState, pod: PodInfo) -> str:
    """Returns the pod's node, or the message that explains why it has none."""
    result = schedule(pod, cluster, tie=lambda n: 0)
    if not isinstance(result, Placed):
        return result.message()
    cluster.add_pod(pod, result.node)
    return result.node


def test_an_empty_profile_equals_the_default() -> None:
    assert build("{}") == DEFAULT_PROFILE
    assert KubeSchedulerConfiguration.parse(HEAD).build_profiles() == (DEFAULT_PROFILE,)


def test_pods_fill_one_node_after_the_other_with_most_allocated() -> None:
    full_first = build("""
        schedulerName: full-first
        pluginConfig:
        - name: NodeResourcesFit
          args: {scoringStrategy: {type: MostAllocated}}
    """)
    nodes = cluster(node("a"), node("b"))
    assert [place(nodes, pod(f"p{i}", full_first, cpu="1", memory="2Gi")) for i in range(5)] == ["a"] * 4 + ["b"]
    assert place(nodes, pod("q", cpu="1", memory="2Gi")) == "b", "the other profile prefers free nodes"


def test_a_shape_scores_the_used_part_of_chosen_resources() -> None:
    """The expected values follow from upstream's documented formula for RequestedToCapacityRatio."""
    profile = build("""
        pluginConfig:
        - name: NodeResourcesFit
          args:
            scoringStrategy:
              type: RequestedToCapacityRatio
              resources: [{name: example.com/gpu, weight: 3}, {name: cpu}]
              requestedToCapacityRatio: {shape: [{utilization: 0, score: 0}, {utilization: 100, score: 10}]}
    """)
    nodes = cluster(node("a", resources={"example.com/gpu": "4"}), node("b"))
    # 2 of 4 GPUs and 1 of 4 CPUs: (3 * 50 + 1 * 25) / 4 = 43.75
    assert fit_score(pod("p", profile, cpu="1", example_com__gpu="2"), nodes, BOTH).tolist() == [44, 25]
    assert fit_score(pod("q", profile, cpu="1"), nodes, BOTH).tolist() == [25, 25], "no GPUs are requested"


def test_a_falling_shape_is_linear_between_its_points() -> None:
    shape = "[{utilization: 10, score: 9}, {utilization: 40, score: 2}]"
    strategy = f"{{type: RequestedToCapacityRatio, requestedToCapacityRatio: {{shape: {shape}}}}}"
    profile = build(f"pluginConfig: [{{name: NodeResourcesFit, args: {{scoringStrategy: {strategy}}}}}]")
    scores = profile.strategy.scores
    assert len(scores) == 101
    assert [scores[used] for used in (0, 10, 11, 25, 39, 40, 100)] == [90, 90, 88, 55, 23, 20, 20]


def test_balanced_allocation_scores_the_change() -> None:
    """75 if nothing changes, and more if the pod makes the shares of CPU and memory more similar."""
    nodes = cluster(node("empty"), node("busy"))
    nodes.add_pod(pod("running", cpu="2"), "busy")
    assert balanced_allocation(pod("p", memory="4Gi"), nodes, BOTH).tolist() == [62, 87]
    assert balanced_allocation(pod("p", cpu="1", memory="2Gi"), nodes, BOTH).tolist() == [75, 75]
    assert balanced_allocation(pod("p"), nodes, BOTH).tolist() == [0, 0], "nothing is requested"


def test_scores_can_be_off_or_have_other_weights() -> None:
    off = build("plugins: {preScore: {disabled: [{name: '*'}]}, score: {disabled: [{name: '*'}]}}")
    assert not any(getattr(off.weights, name) for name in off.weights.__slots__)
    nodes = cluster(node("a"), node("b"))
    assert [place(nodes, pod(f"p{i}", off, cpu="1")) for i in range(2)] == ["a", "a"], "all nodes are equal"
    changed = build("""
        plugins:
          multiPoint: {enabled: [{name: ImageLocality, weight: 7}, {name: NodeAffinity}]}
          score: {enabled: [{name: TaintToleration, weight: 5}], disabled: [{name: InterPodAffinity}]}
    """).weights
    assert (changed.image_locality, changed.node_affinity, changed.taint_toleration) == (7, 1, 5)
    assert (changed.pod_affinity, changed.topology_spread) == (0, 2)


def test_filters_can_be_off() -> None:
    tainted = node("a", cpu="1", taints=[{"key": "k", "effect": "NoSchedule"}])
    brave = build("plugins: {filter: {disabled: [{name: TaintToleration}]}}")
    crowding = build("plugins: {multiPoint: {disabled: [{name: TaintToleration}, {name: NodeResourcesFit}]}}")
    nodes = cluster(tainted)
    assert "untolerated taint" in place(nodes, pod("p"))
    assert place(nodes, pod("p", brave, cpu="1")) == "a"
    assert "Insufficient cpu" in place(nodes, pod("q", brave, cpu="1"))
    assert place(nodes, pod("q", crowding, cpu="1")) == "a"


def test_ignored_resources() -> None:
    profile = build("""
        pluginConfig:
        - name: NodeResourcesFit
          args: {ignoredResources: [example.com/a, cpu], ignoredResourceGroups: [group.example]}
    """)
    nodes = cluster(node("a"))
    assert place(nodes, pod("p", profile, example_com__a="1", group_example__x="5")) == "a"
    assert "Insufficient example.com/b" in place(nodes, pod("q", profile, example_com__b="1"))
    assert "Insufficient cpu" in place(nodes, pod("r", profile, cpu="9")), "only extended resources can be ignored"


def test_added_affinity_applies_to_all_pods() -> None:
    profile = build("""
        pluginConfig:
        - name: NodeAffinity
          args:
            addedAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: In, values: [batch, spare]}]}]
              preferredDuringSchedulingIgnoredDuringExecution:
              - {weight: 1, preference: {matchExpressions: [{key: pool, operator: In, values: [spare]}]}}
    """)
    nodes = cluster(node("a"), node("b", labels={"pool": "batch"}), node("c", labels={"pool": "spare"}))
    assert place(nodes, pod("p", profile)) == "c"
    assert "didn't match scheduler-enforced node affinity" in place(cluster(node("a")), pod("p", profile))


def test_default_constraints_of_a_list_can_be_hard() -> None:
    profile = build("""
        pluginConfig:
        - name: PodTopologySpread
          args:
            defaultingType: List
            defaultConstraints: [{maxSkew: 1, topologyKey: rack, whenUnsatisfiable: DoNotSchedule}]
    """)
    service = {"spec": {"selector": {"app": "web"}}}
    (found,) = find_default_constraints(pod("p", profile, {"app": "web"}), [service])
    assert (found.topology_key, found.hard, found.selector) == ("rack", True, {"matchLabels": {"app": "web"}})
    assert not find_default_constraints(pod("p", profile, {"app": "other"}), [service])


def test_the_default_configuration_can_be_written_out() -> None:
    """`kube-scheduler --write-config-to` writes these settings."""
    default = build("""
        pluginConfig:
        - name: DynamicResources
          args: {kind: DynamicResourcesArgs, filterTimeout: 10s, bindingTimeout: 10m0s}
        - name: VolumeBinding
          args:
            kind: VolumeBindingArgs
            bindTimeoutSeconds: 600
            shape: [{utilization: 0, score: 10}, {utilization: 100, score: 0}]
    """)
    assert default == DEFAULT_PROFILE
    profiles = {"enableProfiling": True, "enableContentionProfiling": True, "profiles": None}
    assert KubeSchedulerConfiguration.parse({**HEAD, **profiles}).enable_profiling is True


def test_preemption_can_be_off() -> None:
    calm = build("plugins: {postFilter: {disabled: [{name: DefaultPreemption}]}}")
    nodes = cluster(node("a", cpu="1"))
    nodes.add_pod(pod("low", cpu="1"), "a")
    for profile, evicts in ((DEFAULT_PROFILE, True), (calm, False)):
        urgent = pod("urgent", profile, cpu="1", priority="5")
        failure = schedule(urgent, nodes, tie=lambda n: 0)
        assert not isinstance(failure, Placed)
        assert (preempt(urgent, nodes, failure, tie=lambda n: 0) is not None) is evicts


@pytest.mark.parametrize(
    ("profile", "message"),
    [
        ("{plugins: {score: {enabled: [{name: Coscheduling}]}}}", "score: there is no plugin 'Coscheduling'"),
        ("{plugins: {filter: {enabled: [{name: ImageLocality}]}}}", "filter: there is no plugin 'ImageLocality'"),
        (
            "{plugins: {score: {enabled: [{name: NodeAffinity, weight: '5'}]}}}",
            "weight: Input should be a valid integer",
        ),
        ("{pluginConfig: [{name: InterPodAffinity, args: {hardPodAffinityWeight: '5'}}]}", "be a valid integer"),
        ("{pluginConfig: [{name: VolumeBinding, args: {shape: [{utilization: 0, score: 11}]}}]}", "score"),
        ("{plugins: {bind: {disabled: [{name: '*'}]}}}", "bind: this scheduler does not work without DefaultBinder"),
        ("{plugins: {multiPoint: {disabled: [{name: '*'}]}}}", "does not work without SchedulingGates"),
        ("{plugins: {preScore: {disabled: [{name: '*'}]}}}", "cannot be off, because score needs the results"),
        ("{pluginConfig: [{name: NodeName}]}", "the plugin 'NodeName' has no arguments"),
        ("{pluginConfig: [{name: NodeAffinity}, {name: NodeAffinity}]}", "contains a plugin twice"),
        ("{pluginConfig: [{name: NodeResourcesFit, args: {scoringStrategy: {type: X}}}]}", "scoringStrategy.type"),
        ("{pluginConfig: [{name: InterPodAffinity, args: {hardPodAffinityWeight: 101}}]}", "hardPodAffinityWeight"),
        ("{pluginConfig: [{name: NodeAffinity, args: {kind: VolumeBindingArgs}}]}", "kind must be NodeAffinityArgs"),
        (
            "{pluginConfig: [{name: NodeAffinity, args: {addedAffinity:"
            " {requiredDuringSchedulingIgnoredDuringExecution: {}}}}]}",
            "must have at least one node selector term",
        ),
    ],
)
def test_wrong_profiles(profile: str, message: str) -> None:
    with pytest.raises(ConfigurationError) as raised:
        build(profile)
    assert message in str(raised.value)
    assert str(raised.value).startswith("profiles[0]")


@pytest.mark.parametrize(
    ("field", "message"),
    [
        ({"extenders": [{"urlPrefix": "http://x"}]}, "extenders: this scheduler does not support extenders"),
        ({"podInitialBackoffSeconds": 20}, "podMaxBackoffSeconds must not be less"),
        ({"profiles": [{}, {"schedulerName": "b"}]}, "each of several profiles needs a schedulerName"),
        ({"profiles": [{"schedulerName": "b"}, {"schedulerName": "b"}]}, "each schedulerName must be different"),
        ({"apiVersion": "kubescheduler.config.k8s.io/v1beta3"}, "apiVersion: "),
        ({"parallelism": "16"}, "^parallelism: Input should be a valid integer$"),
        ({"enableProfiling": "true"}, "^enableProfiling: Input should be a valid boolean$"),
        ({"clientConnection": {"qps": "50"}}, "^clientConnection.qps: Input should be a valid number$"),
        ({"clientConnection": {"kubeconfig": 5}}, "^clientConnection.kubeconfig: Input should be a valid string$"),
        ({"leaderElection": {"leaseDuration": 15}}, "^leaderElection.leaseDuration: not a text such as 1m30s$"),
        ({"profiles": [{"plugin": {}}]}, r'^unknown field "profiles\[0\].plugin"$'),
    ],
)
def test_wrong_configurations(field: dict, message: str) -> None:
    with pytest.raises(ConfigurationError, match=message):
        KubeSchedulerConfiguration.parse({**HEAD, **field})
