"""The annotation with the time for which kubelets may cache Secrets and ConfigMaps."""

import pytest

from k8sfromscratch.components.controller_manager.decisions.nodes import node_ttl


def annotated(make, seconds):
    node = make.node()
    node["metadata"]["annotations"] = {node_ttl.ANNOTATION: seconds}
    return node


@pytest.mark.parametrize(("count", "seconds"), [(1, 0), (100, 0), (101, 15), (1500, 60), (20000, 600)])
def test_a_new_node_gets_the_value_for_the_number_of_nodes(make, count, seconds):
    (patch,) = node_ttl.plan(make.node(), count).steps
    assert patch.patch["metadata"]["annotations"] == {"node.alpha.kubernetes.io/ttl": str(seconds)}


def test_the_value_is_stable_near_a_limit(make):
    assert node_ttl.plan(annotated(make, "15"), 95).steps == ()
    assert node_ttl.plan(annotated(make, "0"), 95).steps == ()
    (patch,) = node_ttl.plan(annotated(make, "15"), 89).steps
    assert patch.patch["metadata"]["annotations"] == {node_ttl.ANNOTATION: "0"}


def test_a_value_of_another_client_is_replaced(make):
    assert node_ttl.plan(annotated(make, "soon"), 1).steps != ()


def test_a_deleted_node_is_ignored(make):
    node = make.node()
    node["metadata"]["deletionTimestamp"] = make.at(0)
    assert node_ttl.plan(node, 1).steps == node_ttl.plan(None, 1).steps == ()
