"""The machine tool applies the add-ons to a real apiserver, and deletes nothing that has data or belongs to a user."""

from k8sfromscratch.core.volumes.provisioning import build_node_affinity
from k8sfromscratch.machine_tool import objects
from k8sfromscratch.machine_tool.api import Api, Object, read_manifests
from k8sfromscratch.provisioning.files import render
from tests.support.folder_machine.machine import FolderMachine
from tests.support.programs.etcd_cluster import until

DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: routes.example.com}
spec:
  group: example.com
  scope: Cluster
  names: {kind: Route, plural: routes}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
"""
DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: dns}
spec:
  replicas: 1
  selector: {matchLabels: {app: dns}}
  template:
    metadata: {labels: {app: dns}}
    spec: {containers: [{name: dns, image: old}]}
"""


def apply(master: FolderMachine, *manifests: Object, is_dry: bool = False) -> list[str]:
    return master.remote.apply_objects(manifests, ["absent"], is_dry=is_dry)


def test_going_back_deletes_only_the_policies_of_the_later_addons(api: Api) -> None:
    def list_policies(name: str) -> list[Object]:
        manifests = read_manifests(render(f"manifests/{name}.yaml.j2", image="addons"))
        return [manifest for manifest in manifests if manifest["kind"] in objects.POLICIES]

    kept = list_policies("ingress")
    later = list_policies("local-path")[-2:]
    copied = {objects.ANNOTATION: "0123", objects.LAST_APPLIED: "{}"}
    users = [kept[0] | {"metadata": found} for found in ({"name": "own"}, {"name": "copied", "annotations": copied})]
    assert len(list(objects.converge(api, [*kept, *later], is_dry=False))) == 6
    for policy in users:
        api.request("POST", str(api.collection(policy)), policy)
    objects.remove_policies(api, kept)
    assert [policy for policy in (*kept, *later, *users) if api.get(policy) is None] == later


def test_a_definition_that_has_objects_is_not_deleted(master: FolderMachine, api: Api) -> None:
    (definition,) = read_manifests(DEFINITION)
    route = {"apiVersion": "example.com/v1", "kind": "Route", "metadata": {"name": "shop"}}
    assert len(apply(master, definition, route)) == 2
    definition["metadata"]["annotations"] = {objects.REMOVED: "true"}
    assert apply(master, definition) == [] and api.get(route)
    api.request("DELETE", str(api.locate(route)))
    assert apply(master, definition) == ["delete CustomResourceDefinition/routes.example.com"]


def test_an_update_keeps_the_replicas_and_a_dry_run_writes_nothing(master: FolderMachine, api: Api) -> None:
    (old,) = read_manifests(DEPLOYMENT)
    (new,) = read_manifests(DEPLOYMENT.replace("old", "new"))
    nodes = [build_master(name) for name in ("node-2", "node-3", "absent")]
    assert apply(master, old, *nodes, is_dry=True) == [
        "create Deployment/dns",
        "update Node/node-2",
        "create Node/node-3",
    ]
    assert master.steps == []
    apply(master, old)
    api.request("PATCH", str(api.locate(old)), {"spec": {"replicas": 0}})
    assert apply(master, new) == ["update Deployment/dns"]
    assert api.get(new)["spec"]["replicas"] == 0


def build_master(name: str, *taints: Object) -> Object:
    metadata = {"name": name, "labels": {objects.MASTER_ROLE: ""}, "annotations": {objects.TAINT_WAITS: "true"}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": {"taints": list(taints)}}


def test_no_taint_keeps_the_pods_of_a_master_from_their_volumes(master: FolderMachine, api: Api) -> None:
    tainted = build_master("node-1", {"key": objects.MASTER_ROLE, "effect": "NoSchedule"})
    spec = {"capacity": {"storage": "1Mi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": "/data"}}
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "db"}}
    volume["spec"] = spec | {"nodeAffinity": build_node_affinity(tainted)}
    apply(master, build_master("node-1"), volume)
    assert apply(master, tainted, is_dry=True) == []
    api.request("DELETE", str(api.locate(volume)))
    until(lambda: api.get(volume) is None, "the deletion")
    assert apply(master, tainted, is_dry=True) == ["update Node/node-1"]
