"""A custom resource can have nearly as many levels as a stored object. Its managedFields have as many again."""

from typing import Any

from k8sfromscratch import Cluster

DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: trees.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Tree, plural: trees}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""


def test_a_deep_object_is_applied_and_changed() -> None:
    with Cluster(nodes=0) as cluster:
        cluster.apply(DEFINITION)
        for leaf in ("a", "b"):
            spec: Any = {leaf: 1}
            for _ in range(230):
                spec = {"branch": spec}
            cluster.apply({"apiVersion": "example.com/v1", "kind": "Tree", "metadata": {"name": "t"}, "spec": spec})
            assert cluster.patch("tree/t", {"metadata": {"labels": {"leaf": leaf}}})["spec"] == spec
