"""NodeRestriction: lets a kubelet write only its own Node and objects of the pods that are bound to it.

The Node authorizer checks the names of objects, and this plugin checks their contents. A kubelet under the control of
an attacker must not attract other pods by labels or taints, act for other nodes, or get rights through new pods and
tokens. `node_addresses` has the rules for addresses.

Source: plugin/pkg/admission/noderestriction.
"""

import base64
from collections.abc import Mapping, Sequence

from cryptography import x509

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, labels_of, metadata_of, spec_of, status_of
from k8sfromscratch.api.pods.static_pods import MIRROR_ANNOTATION, is_mirror_pod
from k8sfromscratch.api.registry import (
    CSI_DRIVERS,
    LEASE_NAMESPACE,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    SERVICE_ACCOUNTS,
)
from k8sfromscratch.api.volume_fields import ephemeral_claim_name
from k8sfromscratch.components.apiserver.decisions.authz.node import NODE_USER_PREFIX, NODES_GROUP
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.pods.references import list_pod_references
from k8sfromscratch.core.view import View

_KUBELET_LABELS = frozenset({
    "kubernetes.io/hostname", "kubernetes.io/os", "kubernetes.io/arch", "beta.kubernetes.io/os", "beta.kubernetes.io/arch",
    "topology.kubernetes.io/zone", "topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/region",
    "node.kubernetes.io/instance-type", "beta.kubernetes.io/instance-type",
})  # fmt: skip
"""The labels with kubernetes.io and k8s.io names that a kubelet can set.

Source: kubelet/pkg/apis/well_known_labels.go.
"""
_KUBELET_LABEL_DOMAINS = ("kubelet.kubernetes.io", "node.kubernetes.io")
_RESTRICTED_DOMAIN = "node-restriction.kubernetes.io"

_NODE_SIGNERS = frozenset({"kubernetes.io/kubelet-serving", "kubernetes.io/kube-apiserver-client-kubelet"})
_FORBIDDEN_IN_MIRRORS: Mapping[str, str] = {
    "serviceaccounts": "a service account",
    "secrets": "secrets",
    "configmaps": "configmaps",
    "persistentvolumeclaims": "persistentvolumeclaims",
    "resourceclaims": "resourceclaims",
}
_CLAIM_STATUS_FIELDS = frozenset({"capacity", "conditions", "allocatedResources", "allocatedResourceStatuses"})
"""The fields that change when a volume is resized."""


class NodeRestriction(Plugin):
    name = "NodeRestriction"

    def validate(self, request: AdmissionRequest, view: View) -> None:
        user = request.user
        if (
            NODES_GROUP not in user.groups
            or not user.name.startswith(NODE_USER_PREFIX)
            or request.operation == "CONNECT"
        ):
            return
        node = user.name.removeprefix(NODE_USER_PREFIX)
        if not node:
            raise request.forbidden(f'could not determine node from user "{user.name}"')
        # Imported here, because simulated nodes do not need it.
        from k8sfromscratch.components.apiserver.admission.decisions.plugins import node_addresses

        match request.resource.group_resource, request.subresource:
            case "pods", "":
                _check_pod(request, node, view)
            case "pods", "status":
                _check_pod_status(request, node)
                node_addresses.check_pod_addresses(request, node, view)
            case "pods", "eviction":
                _check_own_pod(request, node, view, "evict")
            case "pods", subresource:
                raise request.forbidden(
                    f"unexpected pod subresource \"{subresource}\", only 'status' and 'eviction' are allowed"
                )
            case "nodes", _:
                _check_node(request, node)
                if request.obj is not None:
                    node_addresses.check_node_addresses(request, node, view)
            case "persistentvolumeclaims", _:
                _check_claim(request, node)
            case "serviceaccounts", "token":
                _check_token(request, node, view)
            case "leases.coordination.k8s.io", _:
                if request.namespace != LEASE_NAMESPACE:
                    raise request.forbidden(f'can only access leases in the "{LEASE_NAMESPACE}" system namespace')
                _check_name(request, node, "node lease")
            case "csinodes.storage.k8s.io", _:
                _check_name(request, node, "CSINode")
            case "resourceslices.resource.k8s.io", _:
                if request.operation == "CREATE" and spec_of(request.obj or {}).get("nodeName") != node:
                    raise request.forbidden(
                        "can only create ResourceSlice with the same NodeName as the requesting node"
                    )
            case "certificatesigningrequests.certificates.k8s.io", "":
                _check_signing_request(request, node)
            case "podcertificaterequests.certificates.k8s.io", subresource:
                if subresource or request.operation != "CREATE":
                    raise request.forbidden(f'unexpected operation "{request.operation}"')
                _check_pod_certificate_request(request, node, view)


def _check_pod(request: AdmissionRequest, node: str, view: View) -> None:
    if request.operation == "DELETE":
        _check_own_pod(request, node, view, "delete")
        return
    if request.operation != "CREATE" or request.obj is None:
        raise request.forbidden(
            f'unexpected operation "{request.operation}", node "{node}" can only create and delete mirror pods'
        )
    pod = request.obj
    if not is_mirror_pod(pod):
        raise request.forbidden(
            f'pod does not have "{MIRROR_ANNOTATION}" annotation, node "{node}" can only create mirror pods'
        )
    if pod["spec"].get("nodeName") != node:
        raise request.forbidden(f'node "{node}" can only create pods with spec.nodeName set to itself')
    _check_owner(request, node, pod["metadata"].get("ownerReferences") or (), view)
    bare = {**pod, "metadata": {**pod["metadata"], "annotations": {}}}
    for plural, _, _ in list_pod_references(bare):
        raise request.forbidden(f'node "{node}" can not create pods that reference {_FORBIDDEN_IN_MIRRORS[plural]}')
    for volume in pod["spec"].get("volumes") or ():
        for source in (volume.get("projected") or {}).get("sources") or ():
            for kind in ("clusterTrustBundle", "serviceAccountToken", "podCertificate"):
                if kind in source:
                    raise request.forbidden(f'node "{node}" can not create pods with projected {kind} volumes')


def _check_owner(request: AdmissionRequest, node: str, owners: Sequence[Object], view: View) -> None:
    if len(owners) != 1:
        raise request.forbidden(f'node "{node}" can only create pods with a single owner reference set to itself')
    owner = owners[0]
    if (owner.get("apiVersion"), owner.get("kind"), owner.get("name")) != ("v1", "Node", node):
        raise request.forbidden(f'node "{node}" can only create pods with an owner reference set to itself')
    if not owner.get("controller"):
        raise request.forbidden(f'node "{node}" can only create pods with a controller owner reference set to itself')
    if owner.get("blockOwnerDeletion"):
        raise request.forbidden(f'node "{node}" must not set blockOwnerDeletion on an owner reference')
    known = view.get(NODES, node)
    if known is None:
        raise errors.not_found(NODES.plural, node)
    if owner.get("uid") != known["metadata"].get("uid"):
        raise request.forbidden(
            f"node {node} UID mismatch: expected {owner.get('uid')} got {known['metadata'].get('uid')}"
        )


def _check_own_pod(request: AdmissionRequest, node: str, view: View, action: str) -> None:
    pod = request.old or view.get(PODS, request.name, request.namespace)
    if pod is None:
        raise errors.not_found(PODS.plural, request.name)
    if pod["spec"].get("nodeName") != node:
        raise request.forbidden(f'node "{node}" can only {action} pods with spec.nodeName set to itself')


def _check_pod_status(request: AdmissionRequest, node: str) -> None:
    if request.operation != "UPDATE" or request.obj is None or request.old is None:
        raise request.forbidden(f'unexpected operation "{request.operation}"')
    if request.old["spec"].get("nodeName") != node:
        raise request.forbidden(f'node "{node}" can only update pod status for pods with spec.nodeName set to itself')
    if labels_of(request.old) != labels_of(request.obj):
        raise request.forbidden(f'node "{node}" cannot update labels through pod status')
    claims = [status_of(obj).get("resourceClaimStatuses") or [] for obj in (request.old, request.obj)]
    if claims[0] != claims[1]:
        raise request.forbidden(f'node "{node}" cannot update resource claim statuses')


def _check_node(request: AdmissionRequest, node: str) -> None:
    name = request.name or metadata_of(request.obj or {}).get("name", "")
    if name != node:
        raise request.forbidden(f'node "{node}" is not allowed to modify node "{name}"')
    new, old = request.obj, request.old
    if new is None or request.operation not in ("CREATE", "UPDATE"):
        return
    if spec_of(new).get("configSource") and (new["spec"]["configSource"] != spec_of(old or {}).get("configSource")):
        raise request.forbidden(f'node "{node}" is not allowed to set a configSource')
    labels, old_labels = labels_of(new), labels_of(old or {})
    changed = [key for key in {**labels, **old_labels} if labels.get(key) != old_labels.get(key)]
    forbidden_labels = sorted(key for key in changed if not is_label_allowed(key))
    if forbidden_labels:
        what = "set the following labels" if old is None else "modify labels"
        raise request.forbidden(f'node "{node}" is not allowed to {what}: {", ".join(forbidden_labels)}')
    if old is None:
        return
    specs = [spec_of(new)] if request.sent_spec is None else [spec_of(new), request.sent_spec]
    if any((spec.get("taints") or []) != (spec_of(old).get("taints") or []) for spec in specs):
        raise request.forbidden(f'node "{node}" is not allowed to modify taints')
    if (new["metadata"].get("ownerReferences") or []) != (old["metadata"].get("ownerReferences") or []):
        raise request.forbidden(f'node "{node}" is not allowed to modify ownerReferences')


def is_label_allowed(key: str) -> bool:
    """Returns whether a kubelet can set this label on its node."""
    domain, slash, _ = key.partition("/")
    if not slash:
        return True
    if _is_subdomain(domain, _RESTRICTED_DOMAIN):
        return False
    if not (_is_subdomain(domain, "kubernetes.io") or _is_subdomain(domain, "k8s.io")):
        return True
    return key in _KUBELET_LABELS or any(_is_subdomain(domain, allowed) for allowed in _KUBELET_LABEL_DOMAINS)


def _is_subdomain(domain: str, parent: str) -> bool:
    return domain == parent or domain.endswith(f".{parent}")


def _check_claim(request: AdmissionRequest, node: str) -> None:
    if request.subresource != "status" or request.operation != "UPDATE" or request.obj is None or request.old is None:
        raise request.forbidden("may only update PVC status")
    if _remove_resize_fields(request.obj) != _remove_resize_fields(request.old):
        raise request.forbidden(
            f'node "{node}" is not allowed to update fields other than status.capacity and status.conditions'
        )


def _remove_resize_fields(claim: Object) -> Object:
    metadata = {
        key: value for key, value in claim["metadata"].items() if key not in ("resourceVersion", "managedFields")
    }
    status = {key: value for key, value in status_of(claim).items() if key not in _CLAIM_STATUS_FIELDS}
    return {"metadata": metadata, "spec": claim.get("spec"), "status": status}


def _check_token(request: AdmissionRequest, node: str, view: View) -> None:
    """Checks a TokenRequest. A kubelet can request tokens only for its own pods, and for audiences that they use."""
    spec = spec_of(request.obj or {})
    ref = spec.get("boundObjectRef") or {}
    if ref.get("apiVersion") != "v1" or ref.get("kind") != "Pod" or not ref.get("name"):
        raise request.forbidden("node requested token not bound to a pod")
    if not ref.get("uid"):
        raise request.forbidden("node requested token with a pod binding without a uid")
    pod = view.get(PODS, ref["name"], request.namespace)
    if pod is None:
        raise errors.not_found(PODS.plural, ref["name"])
    if pod["metadata"].get("uid") != ref["uid"]:
        raise request.forbidden(
            f"the UID in the bound object reference ({ref['uid']}) does not match the UID in record. The object might"
            " have been deleted and then recreated",
        )
    if pod["spec"].get("nodeName") != node:
        raise request.forbidden("node requested token bound to a pod scheduled on a different node")
    audiences = spec.get("audiences") or [""]
    if len(audiences) > 1:
        raise request.forbidden("node may only request 0 or 1 audiences")
    if audiences[0] and audiences[0] not in _list_audiences(pod, view):
        raise request.forbidden(f'audience "{audiences[0]}" not found in pod spec volume')


def _list_audiences(pod: Object, view: View) -> set[str]:
    """Returns the audiences of the pod's projected tokens, and those of the CSI drivers of its volumes."""
    audiences: set[str] = set()
    for volume in pod["spec"].get("volumes") or ():
        for source in (volume.get("projected") or {}).get("sources") or ():
            audiences.add((source.get("serviceAccountToken") or {}).get("audience") or "")
        driver = view.get(CSI_DRIVERS, _find_driver(volume, pod, view))
        for wanted in spec_of(driver or {}).get("tokenRequests") or ():
            audiences.add(wanted.get("audience") or "")
    return audiences


def _find_driver(volume: Object, pod: Object, view: View) -> str:
    """Returns the CSI driver of a pod's volume, or "" if it has none."""
    if "csi" in volume:
        return str(volume["csi"].get("driver", ""))
    name = (volume.get("persistentVolumeClaim") or {}).get("claimName") or (
        ephemeral_claim_name(pod, volume) if "ephemeral" in volume else ""
    )
    claim = view.get(PERSISTENT_VOLUME_CLAIMS, name, pod["metadata"]["namespace"]) if name else None
    bound = spec_of(claim or {}).get("volumeName")
    persistent = view.get(PERSISTENT_VOLUMES, bound) if bound else None
    return str((spec_of(persistent or {}).get("csi") or {}).get("driver", ""))


def _check_name(request: AdmissionRequest, node: str, kind: str) -> None:
    name = request.name or metadata_of(request.obj or {}).get("name", "")
    if name != node:
        raise request.forbidden(f"can only access {kind} with the same name as the requesting node")


def _check_signing_request(request: AdmissionRequest, node: str) -> None:
    spec = spec_of(request.obj or {})
    if request.operation != "CREATE" or spec.get("signerName") not in _NODE_SIGNERS:
        return
    if _read_common_name(request, spec.get("request", "")) != NODE_USER_PREFIX + node:
        raise request.forbidden(f"can only create a node CSR with CN={NODE_USER_PREFIX}{node}")


def _check_pod_certificate_request(request: AdmissionRequest, node: str, view: View) -> None:
    """Checks that the certificate is for a pod of the node, and that the fields of the request match this pod."""
    spec = spec_of(request.obj or {})
    if spec.get("nodeName") != node:
        reason = (
            f'PodCertificateRequest.Spec.NodeName="{spec.get("nodeName")}", which is not the requesting node "{node}"'
        )
        raise request.forbidden(reason)
    pod = view.get(PODS, spec.get("podName") or "", request.namespace)
    if pod is None:
        raise errors.not_found(PODS.plural, spec.get("podName") or "")
    account = view.get(SERVICE_ACCOUNTS, spec.get("serviceAccountName") or "", request.namespace)
    expected = {
        "podUID": pod["metadata"].get("uid"),
        "nodeName": pod["spec"].get("nodeName"),
        "serviceAccountName": pod["spec"].get("serviceAccountName") or "default",
        "serviceAccountUID": metadata_of(account or {}).get("uid"),
    }
    for key, value in expected.items():
        if spec.get(key) != value:
            reason = f'PodCertificateRequest for pod "{request.namespace}/{spec["podName"]}" contains {key} "{spec.get(key)}"'
            raise request.forbidden(f'{reason} which differs from "{value}"')
    if is_mirror_pod(pod):
        raise request.forbidden("mirror pods have no certificates")


def _read_common_name(request: AdmissionRequest, encoded: str) -> str:
    try:
        parsed = x509.load_pem_x509_csr(base64.b64decode(encoded))
    except (ValueError, x509.InvalidVersion) as error:
        raise request.forbidden(f"unable to parse csr: {error}") from error
    names = parsed.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    # If there are several names, the last one is the user name of the certificate.
    return str(names[-1].value) if names else ""
