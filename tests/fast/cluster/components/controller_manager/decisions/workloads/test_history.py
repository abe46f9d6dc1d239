"""ControllerRevisions: which revision stands for the current template if several could."""

import pytest

from k8sfromscratch.api.registry import STATEFUL_SETS
from k8sfromscratch.components.controller_manager.decisions.workloads import history
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Confirm, Create, Patch


def stateful_set(make, image="i:1", collisions=0):
    spec = make.replica_set(image=image)["spec"]
    status = {"collisionCount": collisions}
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": make.meta("db"), "spec": spec, "status": status}


def revision_of(make, owner, number=1, **metadata):
    built = history.build_history(STATEFUL_SETS, owner, [], {}, []).update
    return {**built, "metadata": {**make.meta(""), **built["metadata"], **metadata}, "revision": number}


def build(owner, revisions, pods=()):
    return history.build_history(STATEFUL_SETS, owner, revisions, {objects.name(r): r for r in revisions}, pods)


def test_a_namesake_with_the_same_template_is_used_while_it_has_another_owner(make):
    revision = revision_of(make, stateful_set(make))
    result = build(stateful_set(make), [revision])
    assert (result.update, result.steps, result.collided) == (revision, (), False)


def test_a_namesake_with_another_template_is_a_collision(make):
    owner = stateful_set(make)
    revision = revision_of(make, stateful_set(make, "i:2"), name=objects.name(revision_of(make, owner)))
    assert build(owner, [revision]).collided


def test_only_orphans_that_match_the_selector_are_adopted(make):
    old = revision_of(make, stateful_set(make, "i:0"), 7, ownerReferences=[])
    foreign = revision_of(make, stateful_set(make, "other"), 9, ownerReferences=[], labels={"app": "other"})
    result = build(stateful_set(make), [old, foreign])
    assert [type(step) for step in result.steps] == [Confirm, Patch, Create]
    assert result.others == [old] and result.update["revision"] == 8


@pytest.mark.parametrize("label_of", [objects.name, history.revision_hash])
@pytest.mark.parametrize("used", ["orphan", "own", "both"])
def test_the_adoption_of_an_equal_revision_replaces_no_pod_of_the_owner(make, label_of, used):
    """Earlier versions left an orphaned revision alone and created an equal one with another name."""
    owner = stateful_set(make, collisions=1)
    orphan, own = revision_of(make, stateful_set(make), 5, ownerReferences=[]), revision_of(make, owner, 1)
    in_use = {"orphan": [orphan], "own": [own], "both": [own, orphan]}[used]
    pods = [make.pod("db", labels={history.REVISION_HASH: label_of(revision)}) for revision in in_use]
    assert objects.name(build(owner, [orphan, own], pods).update) == objects.name(in_use[0])
