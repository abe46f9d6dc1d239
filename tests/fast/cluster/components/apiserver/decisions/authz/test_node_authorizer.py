"""The Node authorizer: rights for the node itself, and for objects that its pods refer to while they exist."""

import pytest

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.apiserver.decisions.authz.node import NodeAuthorizer
from k8sfromscratch.core.identity.access import Attributes, UserInfo
from tests.support.fakes.views import MemoryView

NODE = UserInfo("system:node:n1", ("system:nodes", "system:authenticated"))
GROUPS = {
    "leases": "coordination.k8s.io",
    "csinodes": "storage.k8s.io",
    "volumeattachments": "storage.k8s.io",
    "runtimeclasses": "node.k8s.io",
}
GROUPS |= dict.fromkeys(("podcertificaterequests", "clustertrustbundles"), "certificates.k8s.io")
GROUPS |= dict.fromkeys(("resourceclaims", "resourceslices"), "resource.k8s.io")
GROUPS |= {"deployments": "apps", "subjectaccessreviews": "authorization.k8s.io"}

POD: Object = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "web", "namespace": "a"},
    "spec": {
        "nodeName": "n1",
        "serviceAccountName": "bot",
        "imagePullSecrets": [{"name": "pull"}],
        "initContainers": [
            {"name": "i", "env": [{"name": "X", "valueFrom": {"secretKeyRef": {"name": "init-env", "key": "k"}}}]}
        ],
        "containers": [
            {
                "name": "c",
                "envFrom": [{"configMapRef": {"name": "env-from"}}, {"secretRef": {"name": "secret-from"}}],
                "env": [
                    {"name": "Y", "valueFrom": {"configMapKeyRef": {"name": "env-key", "key": "k"}}},
                    {"name": "Z", "value": "plain"},
                ],
            }
        ],
        "volumes": [
            {"name": "v1", "secret": {"secretName": "mounted"}},
            {"name": "v2", "configMap": {"name": "mounted"}},
            {
                "name": "v3",
                "projected": {
                    "sources": [{"secret": {"name": "projected"}}, {"configMap": {"name": "kube-root-ca.crt"}}]
                },
            },
            {"name": "v4", "persistentVolumeClaim": {"claimName": "data"}},
            {"name": "v5", "ephemeral": {"volumeClaimTemplate": {}}},
            {"name": "v6", "csi": {"driver": "d", "nodePublishSecretRef": {"name": "csi"}}},
        ],
        "resourceClaims": [{"name": "gpu", "resourceClaimName": "gpu"}],
    },
}
VOLUME: Object = {
    "apiVersion": "v1",
    "kind": "PersistentVolume",
    "metadata": {"name": "pv1"},
    "spec": {
        "claimRef": {"namespace": "a", "name": "data"},
        "csi": {"driver": "d", "nodeStageSecretRef": {"namespace": "vault", "name": "stage"}},
    },
}


def is_allowed(
    authorizer: NodeAuthorizer,
    view: MemoryView,
    text: str,
    *,
    user: UserInfo = NODE,
    namespace: str = "a",
    fields: str = "",
) -> bool:
    """Authorizes a request that is written as `get secrets x`, `update pods/status x` or `list pods`."""
    verb, resource, *name = text.split()
    plural, _, subresource = resource.partition("/")
    a = Attributes(
        user,
        verb,
        namespace,
        GROUPS.get(plural, ""),
        "v1",
        plural,
        subresource,
        name[0] if name else "",
        field_selector=fields,
    )
    return authorizer.authorize(a, view).allowed


NEEDED = [
    "get secrets pull", "get secrets init-env", "get secrets secret-from", "get secrets mounted", "get secrets projected", "get secrets csi",
    "watch secrets mounted", "list secrets mounted", "get configmaps env-from", "get configmaps env-key", "get configmaps mounted",
    "get configmaps kube-root-ca.crt",
    "get persistentvolumeclaims data", "get persistentvolumeclaims web-v5", "patch persistentvolumeclaims/status data", "get persistentvolumes pv1",
    "get resourceclaims gpu", "create serviceaccounts/token bot", "get serviceaccounts bot", "get pods web",
]  # fmt: skip


@pytest.mark.parametrize("text", NEEDED)
def test_a_node_can_use_the_objects_of_its_pods_until_they_are_deleted(text: str) -> None:
    authorizer, view = NodeAuthorizer(), MemoryView(POD, VOLUME)
    assert is_allowed(authorizer, view, text)
    assert not is_allowed(authorizer, view, text, user=UserInfo("system:node:n2", ("system:nodes",)))
    if "persistentvolumes" not in text:
        assert not is_allowed(authorizer, view, text, namespace="b")
    view.put({**POD, "metadata": {**POD["metadata"], "name": "another"}})
    view.remove(POD)
    assert is_allowed(authorizer, view, text) is ("pods" not in text and "web" not in text)
    view.put({**POD, "metadata": {**POD["metadata"], "name": "another"}, "spec": {**POD["spec"], "nodeName": "n2"}})
    assert not is_allowed(authorizer, view, text)


def test_a_node_can_read_a_volume_secret_in_another_namespace() -> None:
    authorizer, view = NodeAuthorizer(), MemoryView(POD, VOLUME)
    assert is_allowed(authorizer, view, "get secrets stage", namespace="vault")
    view.remove(VOLUME)
    assert not is_allowed(authorizer, view, "get secrets stage", namespace="vault")


def test_decisions_stay_the_same_after_a_lost_watch() -> None:
    authorizer, view = NodeAuthorizer(), MemoryView(POD)
    assert is_allowed(authorizer, view, "get secrets mounted")
    view.lose_marks()
    assert is_allowed(authorizer, view, "get secrets mounted")
    view.remove(POD)
    view.lose_marks()
    assert not is_allowed(authorizer, view, "get secrets mounted")


def test_a_mirror_pod_gives_no_rights() -> None:
    mirror = {**POD, "metadata": {**POD["metadata"], "annotations": {"kubernetes.io/config.mirror": "x"}}}
    assert not is_allowed(NodeAuthorizer(), MemoryView(mirror), "get secrets mounted")
    assert is_allowed(NodeAuthorizer(), MemoryView(mirror), "get pods web")


def test_an_unbound_pod_gives_no_rights() -> None:
    unbound = {**POD, "spec": {key: value for key, value in POD["spec"].items() if key != "nodeName"}}
    assert not is_allowed(NodeAuthorizer(), MemoryView(unbound), "get secrets mounted")


@pytest.mark.parametrize(
    ("text", "namespace", "fields", "expected"),
    [
        ("get nodes n1", "", "", True),
        ("list nodes n1", "", "metadata.name=n1", True),
        ("get nodes n2", "", "", False),
        ("list nodes", "", "", False),
        ("create nodes", "", "", True),
        ("patch nodes/status n1", "", "", True),
        ("delete nodes n1", "", "", False),
        ("get nodes/proxy n1", "", "", False),
        ("list pods", "", "spec.nodeName=n1", True),
        ("watch pods", "", "spec.nodeName==n1,status.phase!=Failed", True),
        ("list pods", "", "spec.nodeName=n2", False),
        ("list pods", "", "spec.nodeName!=n1", False),
        ("list pods", "", "", False),
        ("update pods web", "a", "", False),
        ("patch pods/status web", "a", "", True),
        ("create pods/eviction web", "a", "", True),
        ("create pods/exec web", "a", "", False),
        ("create leases", "kube-node-lease", "", True),
        ("update leases n1", "kube-node-lease", "", True),
        ("update leases n2", "kube-node-lease", "", False),
        ("update leases n1", "kube-system", "", False),
        ("list leases", "kube-node-lease", "", False),
        ("patch csinodes n1", "", "", True),
        ("patch csinodes n2", "", "", False),
        ("list services", "", "", True),
        ("create events", "a", "", True),
        ("list runtimeclasses", "", "", True),
        ("create subjectaccessreviews", "", "", True),
        ("list secrets", "a", "", False),
        ("create secrets", "a", "", False),
        ("get deployments x", "a", "", False),
    ],
)
def test_rights_for_the_node_itself_and_for_common_objects(
    text: str, namespace: str, fields: str, expected: bool
) -> None:
    assert is_allowed(NodeAuthorizer(), MemoryView(POD), text, namespace=namespace, fields=fields) is expected


@pytest.mark.parametrize(
    "user", [UserInfo("system:node:n1"), UserInfo("n1", ("system:nodes",)), UserInfo("system:node:", ("system:nodes",))]
)
def test_other_users_are_left_to_the_next_authorizer(user: UserInfo) -> None:
    assert not is_allowed(NodeAuthorizer(), MemoryView(POD), "list services", user=user)


def test_a_node_can_read_its_volume_attachments() -> None:
    attachment = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "VolumeAttachment",
        "metadata": {"name": "va"},
        "spec": {"nodeName": "n1"},
    }
    authorizer, view = NodeAuthorizer(), MemoryView(attachment)
    assert is_allowed(authorizer, view, "get volumeattachments va", namespace="")
    view.put({**attachment, "spec": {"nodeName": "n2"}})
    assert not is_allowed(authorizer, view, "get volumeattachments va", namespace="")


def test_a_node_can_create_and_read_its_own_certificate_requests() -> None:
    request = {
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "PodCertificateRequest",
        "metadata": {"name": "r", "namespace": "a"},
        "spec": {"nodeName": "n1"},
    }
    foreign = {**request, "metadata": {"name": "f", "namespace": "a"}, "spec": {"nodeName": "n2"}}
    view, kind = MemoryView(request, foreign), "podcertificaterequests"
    for text, fields, expected in (
        (f"create {kind}", "", True),
        (f"get {kind} r", "", True),
        (f"get {kind} f", "", False),
        (f"list {kind}", "", False),
        (f"list {kind}", "spec.nodeName=n1", True),
        (f"delete {kind} r", "", False),
        ("list clustertrustbundles", "", True),
    ):
        assert is_allowed(NodeAuthorizer(), view, text, fields=fields) is expected, text


def test_a_node_can_use_its_resource_slices() -> None:
    slices = [
        {
            "apiVersion": "resource.k8s.io/v1",
            "kind": "ResourceSlice",
            "metadata": {"name": name},
            "spec": {"nodeName": name},
        }
        for name in ("n1", "n2")
    ]
    authorizer, view = NodeAuthorizer(), MemoryView(*slices)
    for verb in ("get", "update", "patch", "delete"):
        assert is_allowed(authorizer, view, f"{verb} resourceslices n1", namespace="")
        assert not is_allowed(authorizer, view, f"{verb} resourceslices n2", namespace="")
    assert is_allowed(authorizer, view, "create resourceslices", namespace="")
    for verb in ("list", "watch", "deletecollection"):
        assert is_allowed(
            authorizer, view, f"{verb} resourceslices", namespace="", fields="spec.nodeName=n1,spec.driver=d"
        )
        assert not is_allowed(authorizer, view, f"{verb} resourceslices", namespace="", fields="spec.nodeName=n2")
        assert not is_allowed(authorizer, view, f"{verb} resourceslices", namespace="")
