"""Validates the volumes of pods, persistent volumes, claims and storage classes.

Source: ValidateVolumes in pkg/apis/core/validation.
"""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, metadata_of, spec_of, status_of
from k8sfromscratch.api.pods.resources import amounts_of
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.validation import projections
from k8sfromscratch.api.validation.containers import (
    validate_field_reference,
    validate_resource_field_reference,
)
from k8sfromscratch.api.validation.field import (
    check_driver_name,
    check_enum,
    check_immutable,
    check_optional_enum,
    check_optional_string,
    check_required_keys,
    check_required_string,
    check_string,
    duplicate,
    find_duplicates,
    forbidden,
    invalid,
    iterate_items,
    not_supported,
    required,
    validate_descending_path,
)
from k8sfromscratch.api.validation.metadata import validate_annotations, validate_labels
from k8sfromscratch.api.validation.old_drivers import validate_old_source
from k8sfromscratch.api.validation.selectors import validate_label_selector, validate_node_selector

FILE_MODE_MAX = 0o777

_HOST_PATH_TYPES = ("", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket")
_FILE_FIELDS = ("metadata.annotations", "metadata.labels", "metadata.name", "metadata.namespace", "metadata.uid")
_PROJECTED = ("secret", "configMap", "downwardAPI", "serviceAccountToken", "clusterTrustBundle", "podCertificate")

# The required fields of each source.
_REQUIRED_FIELDS: Mapping[str, tuple[str, ...]] = {
    "hostPath": ("path",),
    "secret": ("secretName",),
    "configMap": ("name",),
    "persistentVolumeClaim": ("claimName",),
    "nfs": ("server", "path"),
    "iscsi": ("targetPortal", "iqn"),
    "cephfs": ("monitors",),
    "rbd": ("monitors", "image"),
    "glusterfs": ("endpoints", "path"),
    "gcePersistentDisk": ("pdName",),
    "awsElasticBlockStore": ("volumeID",),
    "azureFile": ("secretName", "shareName"),
    "azureDisk": ("diskName", "diskURI"),
    "cinder": ("volumeID",),
    "flexVolume": ("driver",),
    "gitRepo": ("repository",),
    "photonPersistentDisk": ("pdID",),
    "portworxVolume": ("volumeID",),
    "quobyte": ("volume",),
    "scaleIO": ("gateway", "system", "volumeName"),
    "storageos": ("volumeName",),
    "vsphereVolume": ("volumePath",),
    "local": ("path",),
    "image": ("reference",),
    "ephemeral": ("volumeClaimTemplate",),
}


def validate_volumes(spec: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    for at, volume in iterate_items(spec, "volumes", path):
        causes += check_required_string(f"{at}.name", volume.get("name"), names.check_dns_label)
        causes += validate_source(
            {key: value for key, value in volume.items() if key != "name"}, at, volume.get("name", "")
        )
    return causes + find_duplicates(
        (f"{at}.name", volume.get("name", "")) for at, volume in iterate_items(spec, "volumes", path)
    )


def validate_source(volume: Mapping[str, Any], path: str, name: str, *, is_persistent: bool = False) -> list[Cause]:
    """Validates the source of the volume `name`, which belongs to a pod or is persistent. There must be exactly one."""
    sources = list(volume)
    if not sources:
        return [required(path, "must specify a volume type")]
    causes = [forbidden(f"{path}.{key}", "may not specify more than 1 volume type") for key in sources[1:]]
    key = sources[0]
    at, value = f"{path}.{key}", volume[key]
    causes += [required(f"{at}.{field}") for field in _REQUIRED_FIELDS.get(key, ()) if not value.get(field)]
    causes += validate_old_source(key, value, at, name=name, is_persistent=is_persistent)
    match key:
        case "hostPath" | "local":
            if ".." in value.get("path", "").split("/"):
                causes.append(invalid(f"{at}.path", value["path"], "must not contain '..'"))
            causes += check_optional_enum(f"{at}.type", value.get("type"), _HOST_PATH_TYPES)
        case "emptyDir":
            size = value.get("sizeLimit")
            if size is not None and parse_quantity(size) < 0:
                causes.append(forbidden(f"{at}.sizeLimit", "SizeLimit field must be a valid resource quantity"))
        case "nfs" if not value.get("path", "").startswith("/"):
            causes.append(invalid(f"{at}.path", value.get("path", ""), "must be an absolute path"))
        case "csi":
            causes += check_driver_name(f"{at}.driver", value.get("driver", ""))
            if not is_persistent and "nodePublishSecretRef" in value:
                secret = value["nodePublishSecretRef"].get("name")
                causes += check_required_string(f"{at}.nodePublishSecretRef.name", secret, names.check_dns_subdomain)
        case "iscsi" | "fc" if not 0 <= value.get("lun", 0) <= 255:
            causes.append(invalid(f"{at}.lun", value["lun"], "must be between 0 and 255, inclusive"))
        case "ephemeral" if value.get("volumeClaimTemplate"):
            causes += _validate_claim_template(value["volumeClaimTemplate"], f"{at}.volumeClaimTemplate")
        case "secret" | "configMap":
            causes += _validate_mode(value, f"{at}.defaultMode", "defaultMode") + _validate_keys(value, at)
        case "downwardAPI":
            causes += _validate_mode(value, f"{at}.defaultMode", "defaultMode") + _validate_downward(value, at)
        case "projected":
            causes += _validate_mode(value, f"{at}.defaultMode", "defaultMode") + _validate_projected(value, at)
        case "image":
            causes += check_enum(f"{at}.pullPolicy", value.get("pullPolicy"), ("Always", "IfNotPresent", "Never"))
    return causes


def _validate_claim_template(template: Object, path: str) -> list[Cause]:
    meta, at = metadata_of(template), f"{path}.metadata"
    causes = validate_labels(meta.get("labels"), f"{at}.labels")
    causes += validate_annotations(meta.get("annotations"), f"{at}.annotations")
    causes += [
        forbidden(f"{at}.{key}", "cannot be set") for key in meta if meta[key] and key not in ("labels", "annotations")
    ]
    return causes + validate_claim_spec(spec_of(template), f"{path}.spec")


def _validate_file_path(path: str, value: str) -> list[Cause]:
    """Validates the path of a file that the kubelet writes. The kubelet's own entries start with two dots."""
    causes = validate_descending_path(path, value)
    if value.startswith("..") and not value.startswith("../"):
        causes.append(invalid(path, value, "must not start with '..'"))
    return causes


def _validate_mode(source: Mapping[str, Any], path: str, key: str) -> list[Cause]:
    mode = source.get(key)
    if mode is None or 0 <= mode <= FILE_MODE_MAX:
        return []
    return [invalid(path, mode, "must be a number between 0 and 0777 (octal), both inclusive")]


def _validate_keys(source: Mapping[str, Any], path: str) -> list[Cause]:
    causes: list[Cause] = []
    for at, item in iterate_items(source, "items", path):
        causes += [required(f"{at}.{key}") for key in ("key", "path") if not item.get(key)]
        causes += _validate_file_path(f"{at}.path", item.get("path", "")) + _validate_mode(item, f"{at}.mode", "mode")
    return causes


def _validate_downward(source: Mapping[str, Any], path: str) -> list[Cause]:
    """Validates the items of a downwardAPI volume.

    Upstream's causes contain the path of the source instead of the item.
    """
    causes: list[Cause] = []
    for item in source.get("items") or ():
        causes += [] if item.get("path") else [required(f"{path}.path")]
        causes += _validate_file_path(f"{path}.path", item.get("path", "")) + _validate_mode(
            item, f"{path}.mode", "mode"
        )
        if "fieldRef" in item:
            causes += validate_field_reference(item["fieldRef"], f"{path}.fieldRef", _FILE_FIELDS)
            if "resourceFieldRef" in item:
                causes.append(
                    invalid(path, "resource", "fieldRef and resourceFieldRef can not be specified simultaneously")
                )
        elif "resourceFieldRef" in item:
            causes += validate_resource_field_reference(
                item["resourceFieldRef"], f"{path}.resourceFieldRef", needs_container=True
            )
        else:
            causes.append(required(path, "one of fieldRef and resourceFieldRef is required"))
    return causes


def _validate_projected(volume: Mapping[str, Any], path: str) -> list[Cause]:
    causes: list[Cause] = []
    files: set[str] = set()
    for at, projection in iterate_items(volume, "sources", path):
        sources = [key for key in _PROJECTED if key in projection]
        causes += [forbidden(at, "may not specify more than 1 volume type") for _ in sources[1:]]
        for key in sources[:1]:
            value, inner = projection[key], f"{at}.{key}"
            match key:
                case "secret" | "configMap":
                    causes += [] if value.get("name") else [required(f"{inner}.name")]
                    causes += _validate_keys(value, inner)
                case "downwardAPI":
                    causes += _validate_downward(value, inner)
                case "serviceAccountToken":
                    causes += _validate_token(value, path, inner)
                case "clusterTrustBundle":
                    causes += projections.validate_cluster_trust_bundle(value, inner)
                case "podCertificate":
                    causes += projections.validate_pod_certificate(value, inner)
            for field in projections.list_path_fields(key, value):
                causes += _validate_file_path(f"{inner}.{field}", value[field])
            for file in _list_files(key, value) if key != "serviceAccountToken" else ():
                if file in files:
                    causes.append(invalid(path, value.get("name", ""), "conflicting duplicate paths"))
                files.add(file)
    return causes


def _validate_token(token: Mapping[str, Any], path: str, inner: str) -> list[Cause]:
    causes = [] if token.get("path") else [required(f"{path}.path")]
    causes += _validate_file_path(f"{path}.path", token.get("path", ""))
    if token.get("expirationSeconds", 600) < 600:
        causes.append(
            invalid(
                f"{inner}.expirationSeconds",
                token["expirationSeconds"],
                "may not specify a duration less than 10 minutes",
            )
        )
    elif token.get("expirationSeconds", 0) > 2**32:
        detail = "may not specify a duration larger than 2^32 seconds"
        causes.append(invalid(f"{inner}.expirationSeconds", token["expirationSeconds"], detail))
    return causes


def _list_files(key: str, source: Mapping[str, Any]) -> list[str]:
    """Returns the paths of the files that a source writes, if the source lists them."""
    items = [source] if key == "serviceAccountToken" else source.get("items") or []
    paths = [item["path"] for item in items if item.get("path")]
    return paths + [source[field] for field in projections.list_path_fields(key, source)]


# -- persistent volumes, claims, classes

ACCESS_MODES = ("ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod")
_CSI_SECRETS = (
    "controllerPublishSecretRef",
    "controllerExpandSecretRef",
    "nodePublishSecretRef",
    "nodeExpandSecretRef",
)
_PV_FIELDS = frozenset(
    {
        "capacity",
        "accessModes",
        "claimRef",
        "persistentVolumeReclaimPolicy",
        "storageClassName",
        "mountOptions",
        "volumeMode",
        "nodeAffinity",
    }
    | {"volumeAttributesClassName"}
)


def _validate_access_modes(spec: Object, path: str, message: str) -> list[Cause]:
    modes = spec.get("accessModes") or []
    if not modes:
        return [required(f"{path}.accessModes", message)]
    causes = [cause for mode in modes for cause in check_optional_enum(f"{path}.accessModes", mode, ACCESS_MODES)]
    if "ReadWriteOncePod" in modes and len(modes) > 1:
        causes.append(forbidden(f"{path}.accessModes", "may not use ReadWriteOncePod with other access modes"))
    return causes


def _validate_positive_storage(amount: str | None, path: str) -> list[Cause]:
    if amount is None:
        return [required(path)]
    return [] if parse_quantity(amount) > 0 else [invalid(path, amount, "must be greater than zero")]


def validate_persistent_volume(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = _validate_access_modes(spec, "spec", "")
    capacity = spec.get("capacity") or {}
    if not capacity:
        causes += [required("spec.capacity"), not_supported("spec.capacity", None, ("storage",))]
    elif set(capacity) != {"storage"}:
        causes += check_optional_enum("spec.capacity", next(key for key in capacity if key != "storage"), ("storage",))
    else:
        causes += _validate_positive_storage(capacity["storage"], "spec.capacity[storage]")
    causes += _validate_persistent_source(spec, "spec", metadata_of(obj).get("name", ""))
    causes += check_optional_enum(
        "spec.persistentVolumeReclaimPolicy", spec.get("persistentVolumeReclaimPolicy"), ("Delete", "Recycle", "Retain")
    )
    if (
        spec.get("persistentVolumeReclaimPolicy") == "Recycle"
        and (spec.get("hostPath") or {}).get("path", "").rstrip("/") == ""
        and "hostPath" in spec
    ):
        causes.append(
            forbidden("spec.persistentVolumeReclaimPolicy", "may not be 'recycle' for a hostPath mount of '/'")
        )
    if spec.get("storageClassName"):
        causes += check_string("spec.storageClassName", spec["storageClassName"], names.check_dns_subdomain)
    if "required" in (spec.get("nodeAffinity") or {}):
        causes += validate_node_selector(spec["nodeAffinity"]["required"], "spec.nodeAffinity.required")
    elif "nodeAffinity" in spec:
        causes.append(required("spec.nodeAffinity.required", "must specify required node constraints"))
    causes += _validate_csi_volume(spec, "spec")
    if "local" in spec and "nodeAffinity" not in spec:
        causes.append(required("spec.nodeAffinity", "Local volume requires node affinity"))
    return causes + check_optional_enum("spec.volumeMode", spec.get("volumeMode"), ("Block", "Filesystem"))


def validate_inline_volume(spec: Object, path: str) -> list[Cause]:
    """Validates the spec of a PersistentVolume that a VolumeAttachment contains."""
    causes = [] if "csi" in spec else [required(f"{path}.csi", "has to be specified in the context of inline volumes")]
    causes += _validate_access_modes(spec, path, "") + _validate_persistent_source(spec, path, "")
    return causes + _validate_csi_volume(spec, path)


def _validate_persistent_source(spec: Object, path: str, name: str) -> list[Cause]:
    source = {key: value for key, value in spec.items() if key not in _PV_FIELDS}
    return validate_source(source, path, name, is_persistent=True)


def _validate_csi_volume(spec: Object, path: str) -> list[Cause]:
    """Validates the handle, the Secrets and the attributes class of a persistent volume."""
    causes: list[Cause] = []
    name, csi = spec.get("volumeAttributesClassName"), spec.get("csi")
    if name == "":
        causes.append(required(f"{path}.volumeAttributesClassName", "an empty string is disallowed"))
    else:
        causes += check_optional_string(f"{path}.volumeAttributesClassName", name, names.check_dns_subdomain)
    if csi is None:
        detail = "has to be specified when using volumeAttributesClassName"
        return causes if name is None else [*causes, required(f"{path}.csi", detail)]
    for key in _CSI_SECRETS:
        if key in csi:
            at = f"{path}.csi.{key}"
            causes += check_required_string(f"{at}.name", csi[key].get("name"), names.check_dns_subdomain)
            causes += check_required_string(f"{at}.namespace", csi[key].get("namespace"), names.check_dns_label)
    return causes + check_required_keys(csi, f"{path}.csi", "volumeHandle")


def validate_persistent_volume_update(new: Object, old: Object) -> list[Cause]:
    def get_source(obj: Object) -> Object:
        return {key: value for key, value in spec_of(obj).items() if key not in _PV_FIELDS}

    causes = validate_persistent_volume(new)
    if get_source(new) != get_source(old):
        causes.append(
            forbidden("spec.persistentvolumesource", "spec.persistentvolumesource is immutable after creation")
        )
    return causes + check_immutable("volumeMode", spec_of(new).get("volumeMode"), spec_of(old).get("volumeMode"))


def validate_persistent_volume_claim(obj: Object) -> list[Cause]:
    return validate_claim_spec(spec_of(obj), "spec")


def validate_claim_spec(spec: Object, path: str) -> list[Cause]:
    causes = _validate_access_modes(spec, path, "at least 1 access mode is required")
    causes += _validate_positive_storage(amounts_of(spec, "requests").get("storage"), f"{path}.resources[storage]")
    if spec.get("storageClassName"):
        causes += check_string(f"{path}.storageClassName", spec["storageClassName"], names.check_dns_subdomain)
    causes += validate_label_selector(spec.get("selector"), f"{path}.selector")
    for key in ("dataSource", "dataSourceRef"):
        if key in spec:
            causes += _validate_data_source(spec[key], f"{path}.{key}")
    if (
        "dataSource" in spec
        and "dataSourceRef" in spec
        and _identify(spec["dataSource"]) != _identify(spec["dataSourceRef"])
    ):
        causes.append(invalid(path, {}, "must match dataSourceRef"))
    attributes = spec.get("volumeAttributesClassName") or None
    causes += check_optional_string(f"{path}.volumeAttributesClassName", attributes, names.check_dns_subdomain)
    return causes + check_optional_enum(f"{path}.volumeMode", spec.get("volumeMode"), ("Block", "Filesystem"))


def _identify(source: Object) -> list[str]:
    return [source.get(key) or "" for key in ("apiGroup", "kind", "name")]


def _validate_data_source(source: Object, path: str) -> list[Cause]:
    causes = check_required_keys(source, path, "name", "kind")
    if source.get("apiGroup"):
        return causes + check_string(f"{path}.apiGroup", source["apiGroup"], names.check_dns_subdomain)
    if source.get("kind") != "PersistentVolumeClaim":
        detail = "must be 'PersistentVolumeClaim' when referencing the default apiGroup"
        causes.append(invalid(path, source.get("kind", ""), detail))
    return causes


def validate_persistent_volume_claim_update(new: Object, old: Object) -> list[Cause]:
    causes = validate_persistent_volume_claim(new)

    is_bound = status_of(new).get("phase") == "Bound"

    def remove_mutable(obj: Object) -> Object:
        spec = dict(spec_of(obj))
        if is_bound:
            spec["resources"] = {
                key: value for key, value in (spec.get("resources") or {}).items() if key != "requests"
            }
            spec.pop("volumeAttributesClassName", None)
        if not spec_of(old).get("volumeName"):
            spec.pop("volumeName", None)
        if not spec_of(old).get("storageClassName"):
            # A default class can be added to a claim that has no class (KEP-3333).
            spec.pop("storageClassName", None)
        return spec

    if remove_mutable(new) != remove_mutable(old):
        detail = (
            "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims"
        )
        causes.append(forbidden("spec", detail))
    requested, present = (
        (spec_of(obj).get("resources") or {}).get("requests", {}).get("storage") for obj in (new, old)
    )
    if requested and present and parse_quantity(requested) < parse_quantity(present):
        capacity = (status_of(old).get("capacity") or {}).get("storage", "0")
        if parse_quantity(requested) < parse_quantity(capacity):
            causes.append(forbidden("spec.resources.requests.storage", "field can not be less than status.capacity"))
    return causes


def validate_storage_class(obj: Object) -> list[Cause]:
    causes = check_required_string(
        "provisioner", obj.get("provisioner"), lambda value: names.check_qualified_name(value.lower())
    )
    causes += [invalid("parameters", "", "field can not be empty.") for key in obj.get("parameters") or () if not key]
    causes += check_optional_enum("reclaimPolicy", obj.get("reclaimPolicy") or None, ("Delete", "Retain"))
    terms: set[frozenset[object]] = {frozenset()}  # upstream reports an empty term as a duplicate
    for at, term in iterate_items(obj, "allowedTopologies", ""):
        causes += _validate_topology_term(term, at)
        expressions = term.get("matchLabelExpressions") or ()
        identity = frozenset((each.get("key"), frozenset(each.get("values") or ())) for each in expressions)
        causes += [duplicate(f"{at}.matchLabelExpressions", "")] if identity in terms else []
        terms.add(identity)
    return causes + check_enum("volumeBindingMode", obj.get("volumeBindingMode"), ("Immediate", "WaitForFirstConsumer"))


def _validate_topology_term(term: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    expressions = list(iterate_items(term, "matchLabelExpressions", path))
    for at, expression in expressions:
        causes += check_required_keys(expression, at, "values") + find_duplicates(
            iterate_items(expression, "values", at)
        )
        causes += check_string(f"{at}.key", expression.get("key", ""), names.check_qualified_name)
    return causes + find_duplicates((f"{at}.key", expression.get("key")) for at, expression in expressions)


def validate_storage_class_update(new: Object, old: Object) -> list[Cause]:
    fixed = ("parameters", "provisioner", "reclaimPolicy")
    causes = [forbidden(key, f"updates to {key} are forbidden.") for key in fixed if new.get(key) != old.get(key)]
    return (
        validate_storage_class(new)
        + causes
        + check_immutable("volumeBindingMode", new.get("volumeBindingMode"), old.get("volumeBindingMode"))
    )
