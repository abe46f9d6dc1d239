"""Decides which objects of a backup a partial restore creates, and in which form.

Controllers create the pods, ReplicaSets and endpoints again. All else comes from the backup, also if it has an owner: an
operator would otherwise generate a password that does not fit the restored database.
"""

from collections.abc import Iterable, Mapping

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, annotations_of, controller_of, is_deleting, key_of, labels_of, spec_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.core.volumes.provisioning import FINALIZER
from k8sfromscratch.provisioning.model.decisions.local_volumes import BINDING_ANNOTATIONS, build_place

CLAIM = "PersistentVolumeClaim"
NEVER = ("Event", "Lease", CLAIM)
"""Claims come with their volumes."""
DERIVED = ("Pod", "ReplicaSet", "ControllerRevision", "EndpointSlice", "Job", "ResourceClaim")
"""If these have a controller, it creates them again."""
FIRST = ("ServiceAccount", "Secret", "ConfigMap", "Role", "RoleBinding", "NetworkPolicy", "LimitRange", "Service")
"""Pods need these when they start."""
_JOB_LABELS = ("controller-uid", "batch.kubernetes.io/controller-uid")


def select_objects(objects: Iterable[Object], namespace: str) -> list[Object]:
    """Returns the objects to create in `namespace`, those that others need first."""
    objects = [obj for obj in objects if not is_deleting(obj)]
    selecting = {key_of(obj) for obj in objects if obj["kind"] == "Service" and spec_of(obj).get("selector")}
    wanted = [
        obj for obj in objects if _is_wanted(obj) and (obj["kind"] != "Endpoints" or key_of(obj) not in selecting)
    ]
    wanted.sort(key=lambda obj: (obj["kind"] not in FIRST, not obj["metadata"].get("ownerReferences")))
    return [_adapt(clean(obj, namespace), obj["metadata"]["namespace"]) for obj in wanted]


def _is_wanted(found: Object) -> bool:
    """A Job or a pod that has ended must not run again."""
    kind = found["kind"]
    if (kind, found["metadata"]["name"]) == ("ConfigMap", "kube-root-ca.crt"):
        return False
    if kind in NEVER or (kind in DERIVED and controller_of(found)):
        return False
    if kind == "Job":
        return not (is_condition_true(found, "Complete") or is_condition_true(found, "Failed"))
    return not (kind == "Pod" and is_terminal(found))


def clean(found: Object, namespace: str = "") -> Object:
    """Returns the object without its status and the metadata that the apiserver sets."""
    kept = ("name", "labels", "annotations", "ownerReferences")
    metadata = {key: value for key, value in found["metadata"].items() if key in kept}
    place = {"namespace": namespace} if namespace else {}
    return {key: value for key, value in found.items() if key != "status"} | {"metadata": metadata | place}


def _adapt(wanted: Object, earlier_namespace: str) -> Object:
    """Removes what belongs to the earlier object's UID or node. Suspends the jobs of a copy, which would run twice."""
    kind = wanted["kind"]
    if kind in ("CronJob", "Job") and wanted["metadata"]["namespace"] != earlier_namespace:
        wanted = wanted | {"spec": spec_of(wanted) | {"suspend": True}}
    spec = spec_of(wanted)
    if kind == "Pod":
        return wanted | {"spec": _without(spec, "nodeName", "ephemeralContainers")}
    if kind == "Job" and not spec.get("manualSelector"):
        template = spec["template"] | {"metadata": _without_job_labels(spec["template"]["metadata"])}
        spec = _without(spec, "selector") | {"template": template}
        return wanted | {"metadata": _without_job_labels(wanted["metadata"]), "spec": spec}
    if wanted.get("type") == "kubernetes.io/service-account-token":
        annotations = _without(annotations_of(wanted), "kubernetes.io/service-account.uid")
        return _without(wanted, "data") | {"metadata": wanted["metadata"] | {"annotations": annotations}}
    if kind == "RoleBinding":
        moved = {"namespace": wanted["metadata"]["namespace"]}
        subjects = wanted.get("subjects", ())
        return wanted | {
            "subjects": [
                subject | moved if subject.get("namespace") == earlier_namespace else subject for subject in subjects
            ]
        }
    return wanted


def _without(fields: Mapping[str, object], *keys: str) -> Object:
    return {key: value for key, value in fields.items() if key not in keys}


def _without_job_labels(metadata: Object) -> Object:
    return metadata | {"labels": _without(metadata.get("labels", {}), *_JOB_LABELS)}


def build_namespace(name: str, saved: Object | None = None) -> Object:
    """`saved` provides the labels and annotations, such as those of pod security."""
    metadata = clean(saved)["metadata"] if saved else {}
    labels = _without(labels_of(saved), "kubernetes.io/metadata.name") if saved else {}
    return {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": _without(metadata, "ownerReferences") | {"name": name, "labels": labels},
    }


def build_claim(key: str, volume: Object, saved: Object | None = None) -> Object:
    """Returns a claim for the result of `build_volume`. `saved` provides the labels and annotations."""
    namespace, _, name = key.partition("/")
    annotations = _select_own_annotations(saved) if saved else {}
    metadata = {
        "name": name,
        "namespace": namespace,
        "labels": labels_of(saved) if saved else {},
        "annotations": annotations,
    }
    spec = {field: spec_of(volume)[field] for field in ("accessModes", "storageClassName")}
    spec |= {"volumeName": key_of(volume), "resources": {"requests": spec_of(volume)["capacity"]}}
    return {"apiVersion": "v1", "kind": CLAIM, "metadata": metadata, "spec": spec}


def build_volume(name: str, node: str, claim: str, saved: Object, waiting: Object | None) -> Object:
    """Returns a PersistentVolume like `saved`, reserved for the claim. It also satisfies that if it is `waiting` already."""
    namespace, _, claim_name = claim.partition("/")
    spec = {field: spec_of(saved)[field] for field in ("capacity", "accessModes", "storageClassName")}
    if waiting:
        spec |= {
            "accessModes": spec_of(waiting)["accessModes"],
            "storageClassName": volume_fields.storage_class_of(waiting),
        }
        if volume_fields.requested_size(waiting) > volume_fields.capacity_of(saved):
            spec["capacity"] = {"storage": spec_of(waiting)["resources"]["requests"]["storage"]}
    policy = spec_of(saved)["persistentVolumeReclaimPolicy"]
    spec |= {
        "persistentVolumeReclaimPolicy": policy,
        "claimRef": {"apiVersion": "v1", "kind": CLAIM, "namespace": namespace, "name": claim_name},
    }
    annotations, place = build_place(name, node)
    metadata = {"name": name, "annotations": annotations, "finalizers": [FINALIZER] if policy == "Delete" else []}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec | place}


def build_empty_claim(saved: Object, namespace: str) -> Object:
    """Returns the claim as it was before it got a volume."""
    claim = clean(saved, namespace)
    metadata = claim["metadata"] | {"annotations": _select_own_annotations(saved)}
    return claim | {"metadata": metadata, "spec": _without(spec_of(saved), "volumeName")}


def _select_own_annotations(claim: Object) -> dict[str, str]:
    return {key: value for key, value in annotations_of(claim).items() if not key.startswith(BINDING_ANNOTATIONS)}
