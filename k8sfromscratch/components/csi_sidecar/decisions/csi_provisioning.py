"""Creates CSI volumes for claims: the request to the driver, and the PersistentVolume that describes its answer.

StorageClass  parameters   keys with the prefix csi.storage.k8s.io/ are settings of Kubernetes, all others the driver's
claim         size, access modes, volume mode, data source     ─► CreateVolumeRequest
node          topology labels that the driver has registered   ─►
answer        handle, size, attributes, topology               ─► PersistentVolume
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, labels_of, spec_of
from k8sfromscratch.api.quantity import parse_bytes
from k8sfromscratch.core.volumes import csi
from k8sfromscratch.core.volumes.binding import build_claim_ref
from k8sfromscratch.core.volumes.provisioning import FINALIZER, volume_name

PREFIX = "csi.storage.k8s.io/"
SNAPSHOTS = "snapshot.storage.k8s.io"

_DELETION_SECRET = "volume.kubernetes.io/provisioner-deletion-secret"
_SOURCE_SECRETS = {
    "controllerPublishSecretRef": "controller-publish",
    "nodeStageSecretRef": "node-stage",
    "nodePublishSecretRef": "node-publish",
    "controllerExpandSecretRef": "controller-expand",
    "nodeExpandSecretRef": "node-expand",
}
"""The field of a volume source, and the name of its parameter."""
_VARIABLE = re.compile(r"\$\{([^}]*)\}")
_ANNOTATION = re.compile(r"pvc\.annotations\['([^']*)'\]")

Segments = Mapping[str, str]


class ParameterError(ValueError):
    """A StorageClass or a claim has a value that no driver can fulfill."""


@dataclass(frozen=True, slots=True)
class Topology:
    """The nodes that must reach a new volume: one of `requisite`, if possible the first of `preferred`."""

    requisite: Sequence[Segments] = ()
    preferred: Sequence[Segments] = ()


# Parameters of a StorageClass


def find_secret(kind: str, claim: Object, storage_class: Object) -> Object | None:
    """Returns the reference to a secret, such as that of the `provisioner`, or None. Raises ParameterError."""
    parameters = storage_class.get("parameters") or {}
    for prefix in (f"{PREFIX}{kind}-secret", f"{PREFIX}secret"):
        name, namespace = parameters.get(f"{prefix}-name"), parameters.get(f"{prefix}-namespace")
        if (name is None) != (namespace is None):
            raise ParameterError(f"{prefix}-name and {prefix}-namespace parameters must be specified together")
        if name is not None and namespace is not None:
            return {"name": _expand(name, claim), "namespace": _expand(namespace, claim)}
    return None


def _expand(template: str, claim: Object) -> str:
    """Replaces `${pvc.name}` and the other variables of upstream's templates."""
    known = {
        "pv.name": volume_name(claim),
        "pvc.name": claim["metadata"]["name"],
        "pvc.namespace": claim["metadata"]["namespace"],
    }

    def replace(found: re.Match[str]) -> str:
        annotation = _ANNOTATION.fullmatch(found[1])
        value = annotations_of(claim).get(annotation[1]) if annotation else known.get(found[1])
        if value is None:
            raise ParameterError(f"error resolving value {template!r}: invalid tokens: [{found[1]!r}]")
        return value

    return _VARIABLE.sub(replace, template)


def find_fs_type(storage_class: Object) -> str:
    parameters = storage_class.get("parameters") or {}
    return str(parameters.get(f"{PREFIX}fstype") or parameters.get("fstype") or parameters.get("fsType") or "")


def list_driver_parameters(storage_class: Object) -> dict[str, str]:
    """Returns the parameters without those of Kubernetes."""
    parameters = storage_class.get("parameters") or {}
    return {k: v for k, v in parameters.items() if not k.startswith(PREFIX) and k.lower() != "fstype"}


# The request


def explain_unsupported(claim: Object) -> str:
    """Returns why no driver can create a volume for the claim, or an empty string."""
    if claim["spec"].get("selector"):
        return "claim Selector is not supported"
    return ""


def find_source(claim: Object) -> tuple[str, str] | None:
    """Returns the kind and name of the claim's data source, or None."""
    source = claim["spec"].get("dataSource") or claim["spec"].get("dataSourceRef")
    return (source["kind"], source["name"]) if source else None


def is_source_supported(claim: Object) -> bool:
    """Returns whether the driver copies the data source. Populators fill volumes from all others."""
    source = claim["spec"].get("dataSourceRef") or claim["spec"].get("dataSource") or {}
    kind = source.get("apiGroup") or "", source.get("kind")
    is_here = source.get("namespace") in (None, "", claim["metadata"]["namespace"])
    return not source or (is_here and kind in (("", "PersistentVolumeClaim"), (SNAPSHOTS, "VolumeSnapshot")))


def build_request(
    claim: Object,
    storage_class: Object,
    *,
    source: Mapping[str, Any] | None,
    topology: Topology | None,
    secrets: Mapping[str, str],
    knows_single_writers: bool,
) -> dict[str, Any]:
    """Builds the fields of a `CreateVolumeRequest`. `source` is its `volume_content_source`."""
    is_block = claim["spec"].get("volumeMode") == "Block"
    capabilities = [
        csi.build_capability(
            [mode],
            is_block=is_block,
            fs_type=find_fs_type(storage_class),
            mount_options=storage_class.get("mountOptions") or (),
            knows_single_writers=knows_single_writers,
        )
        for mode in volume_fields.access_modes(claim)
    ]
    metadata = claim["metadata"]
    request: dict[str, Any] = {
        "name": volume_name(claim),
        "capacity_range": {"required_bytes": parse_bytes(str(claim["spec"]["resources"]["requests"]["storage"]))},
        "volume_capabilities": capabilities,
        "parameters": {
            **list_driver_parameters(storage_class),
            f"{PREFIX}pvc/name": metadata["name"],
            f"{PREFIX}pvc/namespace": metadata["namespace"],
            f"{PREFIX}pv/name": volume_name(claim),
        },
        "secrets": secrets,
        "volume_content_source": source,
    }
    if topology is not None:
        request["accessibility_requirements"] = {
            "requisite": [{"segments": segments} for segments in topology.requisite],
            "preferred": [{"segments": segments} for segments in topology.preferred],
        }
    return request


def choose_topology(
    driver: str,
    selected: str,
    nodes: Mapping[str, Object],
    csi_nodes: Iterable[Object],
    storage_class: Object,
    *,
    is_strict: bool = False,
) -> Topology | None:
    """Chooses the topologies of a new volume.

    `selected` is the node that the scheduler has selected, or an empty string. With `is_strict`, only this node counts.
    Returns None if the driver has not registered on any node.
    """
    found = find_topologies(driver, nodes, csi_nodes)
    if selected and selected not in found:
        raise ParameterError(f"no topology key found for node {selected}")
    if not found:
        return None
    if selected and is_strict:
        return Topology((found[selected],), (found[selected],))
    allowed = [_match_term(term, found.values()) for term in storage_class.get("allowedTopologies") or ()]
    candidates = [segments for term in allowed for segments in term] if allowed else list(found.values())
    unique = {tuple(segments.items()): segments for segments in candidates}
    requisite = [unique[key] for key in sorted(unique)]
    first = [found[selected]] if selected else []
    return Topology(requisite, [*first, *(segments for segments in requisite if segments not in first)])


def allows_node(storage_class: Object, node: Object) -> bool:
    """Returns whether the class's `allowedTopologies` contain a node."""
    terms = storage_class.get("allowedTopologies")
    return not terms or any(_match_term(term, [labels_of(node)]) for term in terms)


def find_topologies(driver: str, nodes: Mapping[str, Object], csi_nodes: Iterable[Object]) -> dict[str, Segments]:
    """Returns the topology of each node on which the driver has registered one."""
    found: dict[str, Segments] = {}
    for csi_node in csi_nodes:
        name = csi_node["metadata"]["name"]
        labels = labels_of(nodes.get(name) or {"metadata": {}})
        for entry in spec_of(csi_node).get("drivers") or ():
            keys = entry.get("topologyKeys") or ()
            if entry["name"] == driver and keys and all(key in labels for key in keys):
                found[name] = {key: labels[key] for key in sorted(keys)}
    return found


def _match_term(term: Object, topologies: Iterable[Segments]) -> list[Segments]:
    expressions = term.get("matchLabelExpressions") or ()
    return [t for t in topologies if all(t.get(e["key"]) in e["values"] for e in expressions)]


# The answer


@dataclass(frozen=True, slots=True)
class CreatedVolume:
    """What the driver has answered. `size_bytes` is 0 if it does not know the size."""

    handle: str
    size_bytes: int
    attributes: Mapping[str, str] = field(default_factory=dict)
    topologies: Sequence[Segments] = ()


def build_volume(claim: Object, storage_class: Object, created: CreatedVolume, identity: str) -> Object:
    """Builds the PersistentVolume. `identity` names the process that has created it."""
    driver, is_block = storage_class["provisioner"], claim["spec"].get("volumeMode") == "Block"
    source: dict[str, Any] = {
        "driver": driver,
        "volumeHandle": created.handle,
        "volumeAttributes": {**created.attributes, "storage.kubernetes.io/csiProvisionerIdentity": identity},
    }
    if not is_block and find_fs_type(storage_class):
        source["fsType"] = find_fs_type(storage_class)
    for name, kind in _SOURCE_SECRETS.items():
        if reference := find_secret(kind, claim, storage_class):
            source[name] = reference
    deletion_secret = find_secret("provisioner", claim, storage_class) or {"name": "", "namespace": ""}
    requested = claim["spec"]["resources"]["requests"]["storage"]
    size_bytes = created.size_bytes or parse_bytes(str(requested))
    spec: dict[str, Any] = {
        "capacity": {"storage": requested if size_bytes == parse_bytes(str(requested)) else format_bytes(size_bytes)},
        "accessModes": list(volume_fields.access_modes(claim)),
        "volumeMode": claim["spec"].get("volumeMode", "Filesystem"),
        "persistentVolumeReclaimPolicy": storage_class.get("reclaimPolicy", "Delete"),
        "storageClassName": storage_class["metadata"]["name"],
        "claimRef": build_claim_ref(claim),
        "csi": source,
    }
    if storage_class.get("mountOptions"):
        spec["mountOptions"] = list(storage_class["mountOptions"])
    if claim["spec"].get("volumeAttributesClassName"):
        spec["volumeAttributesClassName"] = claim["spec"]["volumeAttributesClassName"]
    if created.topologies:
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [_build_term(t) for t in created.topologies]}}
    annotations = {volume_fields.PROVISIONED_BY: driver}
    annotations |= {f"{_DELETION_SECRET}-{key}": value for key, value in deletion_secret.items()}
    metadata = {"name": volume_name(claim), "annotations": annotations, "finalizers": [FINALIZER]}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}


def _build_term(segments: Segments) -> Object:
    expressions = [{"key": key, "operator": "In", "values": [value]} for key, value in sorted(segments.items())]
    return {"matchExpressions": expressions}


def format_bytes(size_bytes: int) -> str:
    """Returns a quantity with the largest binary unit that needs no fraction."""
    for power, unit in ((40, "Ti"), (30, "Gi"), (20, "Mi"), (10, "Ki")):
        if size_bytes and size_bytes % (1 << power) == 0:
            return f"{size_bytes >> power}{unit}"
    return str(size_bytes)


def find_deletion_secret(volume: Object) -> Object | None:
    """Returns the reference to the secret for the volume's deletion, or None."""
    annotations = annotations_of(volume)
    name, namespace = annotations.get(f"{_DELETION_SECRET}-name"), annotations.get(f"{_DELETION_SECRET}-namespace")
    return {"name": name, "namespace": namespace} if name and namespace else None
