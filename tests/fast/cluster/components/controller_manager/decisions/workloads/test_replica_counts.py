"""ReplicaSets: a plan that uses only counts equals the plan that reads all pods, and its cost is constant."""

from functools import partial

import hypothesis.strategies as st
from hypothesis import given, settings

from k8sfromscratch.api.objects import controller_of
from k8sfromscratch.client.store import Store
from k8sfromscratch.components.controller_manager.decisions.workloads import replica_counts, replicaset
from k8sfromscratch.core import objects
from tests.support.checks.instructions import count_instructions
from tests.support.effort import choose


def store_of(pods):
    store = Store({"state": replica_counts.index_values})
    for pod in pods:
        store.set(pod)
    return store


def plan_by_counts(replica_set, store, orphans, now):
    counts = replica_counts.read_counts(replica_set, partial(store.count, "state"))
    return None if counts is None else replicaset.plan_by_counts(replica_set, counts, orphans, now)


pods_drawn = st.lists(
    st.tuples(
        st.sampled_from(["Running", "Running", "Pending", "Succeeded"]),
        st.booleans(),
        st.sampled_from(["mine", "mine", "mine", "nobody", "other", "going", "labeled", "renamed"]),
    ),
    max_size=8,
)


@settings(max_examples=choose(40, search=300))
@given(pods_drawn, st.integers(0, 6), st.sampled_from([0, 0, 30]), st.booleans())
def test_plans_from_counts_equal_plans_from_pods(make, drawn, replicas, min_ready_s, is_deleting):
    replica_set, other = make.replica_set(replicas=replicas), make.replica_set("other")
    replica_set["spec"]["minReadySeconds"] = min_ready_s
    if is_deleting:
        replica_set["metadata"]["deletionTimestamp"] = make.at(0)
    pods = []
    for number, (phase, ready, kind) in enumerate(drawn):
        labels = {"labeled": {"app": "web", "more": "x"}, "renamed": {"app": "db"}}.get(kind, {"app": "web"})
        owner = {"nobody": None, "other": other}.get(kind, replica_set)
        going = {"deletionTimestamp": make.at(0)} if kind == "going" else {}
        pods.append(make.pod(f"p{number}", phase=phase, ready=ready, owner=owner, labels=labels, **going))
    orphans = [pod for pod in pods if controller_of(pod) is None]
    quick = plan_by_counts(replica_set, store_of(pods), orphans, make.now)
    candidates = [pod for pod in pods if pod in orphans or objects.is_controlled_by(pod, replica_set)]
    full = replicaset.plan(replica_set, candidates, candidates, make.now)
    if quick is not None:
        assert (quick.steps, quick.requeue_after_s) == (full.steps, full.requeue_after_s)
        for failures in ((), ("refused",)):
            assert quick.conclude(failures) == full.conclude(failures)
    else:
        assert (
            min_ready_s
            or orphans
            or len(candidates) > replicas
            or any(kind in ("labeled", "renamed") for *_, kind in drawn)
        )


def test_the_cost_does_not_depend_on_the_number_of_pods(make):
    spent = set()
    for size in (10, 1000):
        replica_set = make.replica_set(replicas=size, status={"replicas": 0})
        store = store_of(
            make.pod(f"p{number}", ready=True, owner=replica_set, labels={"app": "web"}) for number in range(size)
        )
        plans = []
        spent.add(count_instructions(lambda: plans.append(plan_by_counts(replica_set, store, [], make.now))))  # noqa: B023
        (update,) = plans[0].conclude(())
        assert update.object["status"]["readyReplicas"] == size
    assert len(spent) == 1
