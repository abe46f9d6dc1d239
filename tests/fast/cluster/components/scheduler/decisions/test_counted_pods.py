"""Which running pods count for topology spread and affinity, and which nodes a pod's affinity names."""

from k8sfromscratch.api.pods.label_keys import apply_label_keys, read_selector
from k8sfromscratch.components.scheduler.decisions import topology_spread
from k8sfromscratch.components.scheduler.decisions.algorithm import diagnose, feasible_rows
from tests.support.cluster.scheduler.objects import Objects


def two_zones(objects: Objects):
    cluster = objects.cluster(objects.node("a", zone="za"), objects.node("b", zone="zb"))
    cluster.add_pod(objects.pod("old", app="web"), "a")
    return cluster


def test_a_terminating_pod_counts_for_affinity_but_not_for_spread(objects: Objects) -> None:
    cluster = two_zones(objects)
    spread = objects.pod("new", app="web", topologySpreadConstraints=[objects.spread("web")])
    apart = objects.pod("new", affinity=objects.apart("web"))
    for is_deleting in (False, True, False):
        cluster.mark_deleting("default/old", is_deleting)
        assert feasible_rows(spread, cluster).tolist() == [is_deleting, True]
        assert feasible_rows(apart, cluster).tolist() == [False, True]


def test_an_empty_selector_counts_no_pods(objects: Objects) -> None:
    pod = objects.pod("new", topologySpreadConstraints=[{**objects.spread("web"), "labelSelector": {}}])
    assert feasible_rows(pod, two_zones(objects)).all()


def test_a_soft_constraint_ignores_pods_on_nodes_that_the_pod_does_not_select(objects: Objects) -> None:
    cluster, constraints = two_zones(objects), [objects.spread("web", "ScheduleAnyway")]
    for selector, count in (({}, 1), ({"kubernetes.io/hostname": "b"}, 0)):
        pod = objects.pod("new", topologySpreadConstraints=constraints, nodeSelector=selector)
        assert topology_spread.matching(pod, cluster, pod.spread[0]).sum() == count


def test_default_constraints_combine_the_selectors_of_service_and_workload(objects: Objects) -> None:
    expressions = [{"key": "app", "operator": "Exists"}]
    owners = [{"spec": {"selector": {"app": "web"}}}, {"spec": {"selector": {"matchExpressions": expressions}}}]
    constraint, _ = topology_spread.find_default_constraints(objects.pod("new", app="web"), owners)
    assert constraint.selector == {"matchLabels": {"app": "web"}, "matchExpressions": expressions}


def test_label_keys_keep_the_values_of_the_creation(objects: Objects) -> None:
    constraint = {**objects.spread("web"), "matchLabelKeys": ["version", "absent"]}
    sent = dict(constraint)
    apply_label_keys({"metadata": {"labels": {"version": "2"}}, "spec": {"topologySpreadConstraints": [constraint]}})
    assert constraint["labelSelector"]["matchExpressions"] == [{"key": "version", "operator": "In", "values": ["2"]}]
    assert read_selector(constraint, {"version": "3"}) == constraint["labelSelector"]
    assert read_selector(sent, {"version": "2"}) == constraint["labelSelector"]


def test_nodes_that_a_pod_does_not_name_have_their_own_reason(objects: Objects) -> None:
    terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a"]}]}]
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    assert diagnose(objects.pod("new", "9", affinity=affinity), two_zones(objects)).message() == (
        "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn't satisfy plugin(s) [NodeAffinity]."
    )
