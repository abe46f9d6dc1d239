"""Prepares the namespace of the hostile tenant, and removes what its cases leave there."""

from collections.abc import Collection, Mapping

import orjson

from k8sfromscratch.api.annotations import DEFAULT_INGRESS_CLASS
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import RESOURCES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.network.ingress.classes import CONTROLLER_CLASS
from tests.support.recorded.generated import NAMESPACE, all_objects, load_seeds, path_of, resource_of
from tests.support.tenant.cases import JSON, MERGE, NAME, Send

Rights = Mapping[tuple[Resource, str], Collection[str]]
"""The allowed verbs by resource and subresource."""

TENANT = UserInfo("tenant", ("system:authenticated",))
NEIGHBOR = UserInfo("neighbor", ("system:authenticated",))
"""The second tenant. Its namespace has the same name."""
NODE = "node-1"
"""The only simulated node."""
LABELS = {"a": "b"}
"""The labels that the recorded objects select."""
AT_ONCE = b'{"gracePeriodSeconds":0,"propagationPolicy":"Background"}'
POD_SPEC: Object = {"containers": [{"name": "c", "image": "i"}]}
SELECTOR: Object = {"matchLabels": LABELS}

_ROLES = ("system:aggregate-to-edit", "system:aggregate-to-view")
_CLASSES: Mapping[str, Object] = {
    "IngressClass": {
        "metadata": {"name": "a", "annotations": {DEFAULT_INGRESS_CLASS: "true"}},
        "spec": {"controller": CONTROLLER_CLASS},
    },
    "StorageClass": {
        "metadata": {"name": "a"},
        "provisioner": LOCAL_PROVISIONER,
        "volumeBindingMode": "WaitForFirstConsumer",
    },
}
_APPLICATION: Mapping[str, Object] = {
    "Deployment": {"replicas": 2, "selector": SELECTOR, "template": {"metadata": {"labels": LABELS}, "spec": POD_SPEC}},
    "Service": {"selector": LABELS, "ports": [{"port": 80}]},
    "Ingress": {"defaultBackend": {"service": {"name": "a", "port": {"number": 80}}}},
    "NetworkPolicy": {"podSelector": SELECTOR, "ingress": [{"from": [{"podSelector": SELECTOR}]}]},
    "PodDisruptionBudget": {"selector": SELECTOR, "minAvailable": 0},
    "PersistentVolumeClaim": {
        "storageClassName": "a",
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    },
}
"""The specs of objects that exist during all cases. They have the name `a`, to which the recorded objects refer."""
_DEPENDENTS = ("Job", "ReplicaSet", "ControllerRevision", "Pod", "PersistentVolumeClaim", "ResourceClaim", "Event")
"""Kinds that controllers create, and that can remain after their owner."""
_ONLY_METADATA = f"{JSON};as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"


def write(send: Send, method: str, path: str, obj: Object) -> None:
    """Sends a write of the administrator, which must succeed."""
    headers = {"content-type": MERGE if method == "PATCH" else JSON}
    answer = send(method, path, headers, orjson.dumps(obj), is_admin=True)
    assert answer.status < 300, answer.body[:1000]


def prepare(send: Send) -> Rights:
    """Lets two tenants edit a namespace each, with Pod Security `baseline` and a quota. Returns their rights."""
    for kind, obj in (*all_objects(load_seeds().prepared), *_CLASSES.items()):
        write(send, "POST", path_of(kind), obj)
    write(send, "POST", path_of("Namespace"), {"metadata": {"name": NEIGHBOR.name}})
    _admit(TENANT, NAMESPACE, send)
    _admit(NEIGHBOR, NEIGHBOR.name, send)
    for kind, spec in _APPLICATION.items():
        write(send, "POST", path_of(kind), {"metadata": {"name": "a"}, "spec": spec})
    return _read_rights(send)


def remove(path: str, send: Send) -> None:
    """Removes an object if it exists, also if it has finalizers."""
    if send("DELETE", path, {}, AT_ONCE, is_admin=True).status != 404:
        send("PATCH", path, {"content-type": MERGE}, b'{"metadata":{"finalizers":null}}', is_admin=True)
        assert send("GET", path, {}, is_admin=True).status == 404, f"{path} remains"


def list_dependents(send: Send) -> list[str]:
    """Returns the paths of the objects that controllers may have created for the tenant, except those of `a`."""
    return [
        path_of(kind, item["metadata"]["name"])
        for kind in _DEPENDENTS
        for item in orjson.loads(send("GET", path_of(kind), {"accept": _ONLY_METADATA}, is_admin=True).body)["items"]
        if kind == "Event" or item["metadata"]["name"].partition("-")[0] != "a" or NAME in item["metadata"]["name"]
    ]


def _admit(user: UserInfo, namespace: str, send: Send) -> None:
    labels = {"pod-security.kubernetes.io/enforce": "baseline", "pod-security.kubernetes.io/warn": "restricted"}
    write(send, "PATCH", path_of("Namespace", namespace), {"metadata": {"labels": labels}})
    hard, quotas = dict.fromkeys(("pods", "services", "persistentvolumeclaims"), "1G"), resource_of("ResourceQuota")
    write(send, "POST", quotas.path(namespace), {"metadata": {"name": "q"}, "spec": {"hard": hard}})
    status = {"hard": hard, "used": dict.fromkeys(hard, "0")}
    write(send, "PATCH", quotas.path(namespace, "q", "status"), {"status": status})
    for role in _ROLES:
        subjects, reference = [{"kind": "User", "name": user.name}], {"kind": "ClusterRole", "name": role}
        binding = {"metadata": {"name": role}, "subjects": subjects, "roleRef": reference}
        write(send, "POST", resource_of("RoleBinding").path(namespace), binding)


def _read_rights(send: Send) -> Rights:
    """Returns what the apiserver allows the tenant in its namespace, including the rights of every user."""
    review = orjson.dumps({"spec": {"namespace": NAMESPACE}})
    answer = send("POST", path_of("SelfSubjectRulesReview"), {"content-type": JSON}, review)
    rules = orjson.loads(answer.body)["status"]["resourceRules"]
    rights: dict[tuple[Resource, str], list[str]] = {}
    for resource in RESOURCES:
        for subresource in ("", *resource.subresources):
            name = f"{resource.plural}/{subresource}".rstrip("/")
            matching = (rule for rule in rules if resource.group in rule["apiGroups"] and name in rule["resources"])
            if verbs := sorted({verb for rule in matching for verb in rule["verbs"]}):
                rights[resource, subresource] = verbs
    return rights
