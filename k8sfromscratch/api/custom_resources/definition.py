"""Validates CustomResourceDefinitions: names, versions, schemas, subresources, columns, and what updates can change.

    validate_definition(new, old)     causes with upstream's messages; `old` is None for a new definition

`components.apiserver.decisions.rules` checks the CEL rules. Source: apiextensions-apiserver's
pkg/apis/apiextensions/validation.
"""

import base64
from collections.abc import Mapping, Sequence
from typing import Any

from cryptography.x509 import InvalidVersion, load_pem_x509_certificates

from k8sfromscratch.api import names
from k8sfromscratch.api.annotations import API_APPROVAL
from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.custom_resources.jsonpath import parse_field_names
from k8sfromscratch.api.custom_resources.rules import validate_schema
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.identity import find_first_positions, subtract
from k8sfromscratch.api.objects import Object, annotations_of, metadata_of, spec_of, status_of
from k8sfromscratch.api.validation.field import (
    check_enum,
    check_immutable,
    check_string,
    duplicate,
    forbidden,
    invalid,
    iterate_items,
    required,
)
from k8sfromscratch.api.validation.webhooks import validate_client_config

SELECTABLE_FIELDS_MAX = 8
_COLUMN_TYPES = ("boolean", "date", "integer", "number", "string")
_COLUMN_FORMATS = ("byte", "date", "date-time", "double", "float", "int32", "int64", "password")
_SELECTABLE_TYPES = ("boolean", "integer", "string")
_WARNING_LENGTH_MAX = 256
_NO_DOT = "must be a simple json path starting with ."


def validate_definition(new: Object, old: Object | None = None) -> list[Cause]:
    spec = spec_of(new)
    causes = (
        _validate_name(new, spec)
        + _validate_group(new, spec, old)
        + check_enum("spec.scope", spec.get("scope"), ("Cluster", "Namespaced"))
    )
    causes += (
        _validate_versions(spec)
        + _validate_names(spec.get("names") or {})
        + _validate_conversion(spec.get("conversion") or {}, old)
    )
    if spec.get("preserveUnknownFields"):
        detail = (
            "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead"
        )
        causes.append(invalid("spec.preserveUnknownFields", True, detail))
    for at, version in iterate_items(spec, "versions", "spec"):
        causes += _validate_version(version, at)
    return causes if old is None else causes + _validate_update(spec, new, old)


def validate_stored_versions(definition: Object) -> list[Cause]:
    """Validates `status.storedVersions`. Clients can remove versions from it, but cannot add unknown ones."""
    stored = status_of(definition).get("storedVersions") or []
    if not stored:
        return [invalid("status.storedVersions", stored, "must have at least one stored version")]
    versions = {version.get("name"): version for version in spec_of(definition).get("versions") or ()}
    causes = [
        invalid(f"status.storedVersions[{index}]", name, "must appear in spec.versions")
        for index, name in enumerate(stored)
        if name not in versions
    ]
    # Only one version may be the storage version, which another rule checks.
    for name in subtract((name for name, version in versions.items() if version.get("storage")), stored)[:1]:
        causes.append(invalid("status.storedVersions", stored, f"must have the storage version {name}"))
    return causes


def _validate_name(new: Object, spec: Object) -> list[Cause]:
    name, expected = (
        metadata_of(new).get("name", ""),
        f"{(spec.get('names') or {}).get('plural', '')}.{spec.get('group', '')}",
    )
    return [] if name == expected else [invalid("metadata.name", name, 'must be spec.names.plural+"."+spec.group')]


def _validate_group(new: Object, spec: Object, old: Object | None) -> list[Cause]:
    group = spec.get("group") or ""
    if not group:
        return [required("spec.group")]
    causes = check_string("spec.group", group, names.check_dns_subdomain)
    if "." not in group:
        causes.append(invalid("spec.group", group, "should be a domain with at least one dot"))
    protected = group in ("k8s.io", "kubernetes.io") or group.endswith((".k8s.io", ".kubernetes.io"))
    if protected and old is None:
        at, text = (
            f"metadata.annotations[{API_APPROVAL}]",
            annotations_of(new).get(API_APPROVAL, ""),
        )
        more = "see https://github.com/kubernetes/enhancements/pull/1111"
        if not text:
            causes.append(required(at, f'protected groups must have approval annotation "{API_APPROVAL}", {more}'))
        elif not text.startswith(("https://", "http://", "unapproved")):
            detail = (
                'protected groups must have approval annotation "{}" with either a URL or a reason starting with'
                ' "unapproved", {}'
            )
            causes.append(invalid(at, text, detail.format(API_APPROVAL, more)))
    return causes


def _validate_versions(spec: Object) -> list[Cause]:
    versions = spec.get("versions") or []
    if not versions:
        return [required("spec.versions", "must have at least one version")]
    causes: list[Cause] = []
    all_names = [version.get("name", "") for version in versions]
    if len(set(all_names)) != len(all_names):
        causes.append(invalid("spec.versions", all_names, "must contain unique version names"))
    if sum(bool(version.get("storage")) for version in versions) != 1:
        causes.append(invalid("spec.versions", all_names, "must have exactly one version marked as storage version"))
    return causes


def _validate_names(definition_names: Object) -> list[Cause]:
    causes: list[Cause] = []
    for key in ("plural", "singular"):
        causes += (
            check_string(f"spec.names.{key}", definition_names[key], names.check_dns_1035_label)
            if definition_names.get(key)
            else [required(f"spec.names.{key}")]
        )
    for key in ("kind", "listKind"):
        value = definition_names.get(key) or ""
        if not value:
            causes.append(required(f"spec.names.{key}"))
        causes += [
            invalid(f"spec.names.{key}", value, f"may have mixed case, but should otherwise match: {message}")
            for message in (names.check_dns_1035_label(value.lower()) if value else [])
        ]
    for key in ("shortNames", "categories"):
        for index, name in enumerate(definition_names.get(key) or ()):
            causes += check_string(f"spec.names.{key}[{index}]", name, names.check_dns_1035_label)
    if definition_names.get("kind") and definition_names.get("kind") == definition_names.get("listKind"):
        causes.append(
            invalid("spec.names.listKind", definition_names["listKind"], "kind and listKind may not be the same")
        )
    return causes


def _validate_conversion(conversion: Object, old: Object | None) -> list[Cause]:
    """Validates the conversion between versions.

    The paths in messages are those of upstream's internal type: `webhookClientConfig` instead of
    `webhook.clientConfig`.
    """
    causes = check_enum("spec.conversion.strategy", conversion.get("strategy"), ("None", "Webhook"))
    webhook = conversion.get("webhook") or {}
    config, versions = webhook.get("clientConfig"), webhook.get("conversionReviewVersions") or []
    at, at_versions = "spec.conversion.webhookClientConfig", "spec.conversion.conversionReviewVersions"
    if conversion.get("strategy") != "Webhook":
        unexpected = "should not be set when strategy is not set to Webhook"
        causes += [forbidden(path, unexpected) for path, value in ((at, config), (at_versions, versions)) if value]
        return causes
    if config is None:
        causes.append(required(at, "required when strategy is set to Webhook"))
    else:
        causes += validate_client_config(config, at)
        if config.get("caBundle") and not _may_have_bad_ca(old) and not _is_ca_bundle(config["caBundle"]):
            causes.append(invalid(f"{at}.caBundle", config["caBundle"], "unable to load root certificates"))
    return causes + _validate_review_versions(versions, at_versions)


def _validate_review_versions(versions: Sequence[str], path: str) -> list[Cause]:
    if not versions:
        return [required(path)]
    causes: list[Cause] = []
    first = find_first_positions(versions)
    for index, version in enumerate(versions):
        if first[version] < index:
            causes.append(invalid(f"{path}[{index}]", version, "duplicate version"))
        else:
            causes += check_string(f"{path}[{index}]", version, names.check_dns_1035_label)
    if not {"v1", "v1beta1"} & set(versions):
        causes.append(invalid(path, list(versions), "must include at least one of v1, v1beta1"))
    return causes


def _may_have_bad_ca(old: Object | None) -> bool:
    """Returns whether the CA bundle of the webhook can be invalid.

    Manifests contain a placeholder, and a controller replaces it after the definition exists.
    """
    if old is None or not is_condition_true(old, "Established"):
        return True
    client_config = ((old["spec"].get("conversion") or {}).get("webhook") or {}).get("clientConfig") or {}
    return bool(client_config.get("caBundle")) and not _is_ca_bundle(client_config["caBundle"])


def _is_ca_bundle(text: str) -> bool:
    """Returns whether the text is base64 of PEM certificates."""
    try:
        return bool(load_pem_x509_certificates(base64.b64decode(text)))
    except (ValueError, InvalidVersion):
        return False


def _validate_version(version: Object, at: str) -> list[Cause]:
    causes = check_string(f"{at}.name", version.get("name", ""), names.check_dns_1035_label)
    if version.get("deprecationWarning") is not None and not version.get("deprecated"):
        causes.append(
            invalid(
                f"{at}.deprecationWarning", version["deprecationWarning"], "can only be set for deprecated versions"
            )
        )
    elif len(warning := version.get("deprecationWarning", "")) > _WARNING_LENGTH_MAX:
        causes.append(invalid(f"{at}.deprecationWarning", warning, f"must be <= {_WARNING_LENGTH_MAX} characters long"))
    schema = (version.get("schema") or {}).get("openAPIV3Schema")
    if schema is None:
        causes.append(required(f"{at}.schema.openAPIV3Schema", "schemas are required"))
        schema = {}
    else:
        causes += validate_schema(schema, f"{at}.schema.openAPIV3Schema")
    scale = (version.get("subresources") or {}).get("scale")
    if scale is not None:
        causes += _validate_scale(scale, f"{at}.subresources.scale")
    for at_column, column in iterate_items(version, "additionalPrinterColumns", at):
        causes += _validate_column(column, at_column)
    return causes + _validate_selectable_fields(version.get("selectableFields") or [], schema, f"{at}.selectableFields")


def _validate_scale(scale: Object, at: str) -> list[Cause]:
    causes: list[Cause] = []
    for key, prefixes, words in (
        ("specReplicasPath", (".spec.",), "should be a json path under .spec"),
        ("statusReplicasPath", (".status.",), "should be a json path under .status"),
        ("labelSelectorPath", (".spec.", ".status."), "should be a json path under either .spec or .status"),
    ):
        path = scale.get(key) or ""
        if not path:
            if key != "labelSelectorPath":
                causes.append(required(f"{at}.{key}"))
        elif not path.startswith("."):
            causes.append(invalid(f"{at}.{key}", path, _NO_DOT))
        elif not path.startswith(prefixes):
            causes.append(invalid(f"{at}.{key}", path, words))
    return causes


def _validate_column(column: Object, at: str) -> list[Cause]:
    """Validates a column. Its path must only begin with a dot: `CustomColumns` omits columns with invalid paths."""
    causes = [required(f"{at}.{key}") for key in ("name", "type") if not column.get(key)]
    if column.get("type") and column["type"] not in _COLUMN_TYPES:
        causes.append(invalid(f"{at}.type", column["type"], f"must be one of {','.join(_COLUMN_TYPES)}"))
    if column.get("format") and column["format"] not in _COLUMN_FORMATS:
        causes.append(invalid(f"{at}.format", column["format"], f"must be one of {','.join(_COLUMN_FORMATS)}"))
    path = column.get("jsonPath")
    if not path:
        causes.append(required(f"{at}.JSONPath"))
    elif not path.startswith("."):
        causes.append(invalid(f"{at}.JSONPath", path, _NO_DOT))
    return causes


def _validate_selectable_fields(fields: Sequence[Object], schema: Mapping[str, Any], at: str) -> list[Cause]:
    if len(fields) > SELECTABLE_FIELDS_MAX:
        return [
            Cause("FieldValueTooMany", f"Too many: {len(fields)}: must have at most {SELECTABLE_FIELDS_MAX} items", at)
        ]
    causes: list[Cause] = []
    for index, field in enumerate(fields):
        at_path, path = f"{at}[{index}].jsonPath", field.get("jsonPath") or ""
        steps = parse_field_names(path)
        if not path:
            causes.append(required(at_path))
        elif steps is None or "[" in path:
            causes.append(invalid(at_path, path, "must be a simple json path without arrays"))
        elif steps[0] == "metadata":
            causes.append(invalid(at_path, path, "must not point to fields in metadata"))
        else:
            field_schema = _find_schema(schema, steps)
            if field_schema is None:
                causes.append(invalid(at_path, path, "does not exist in the schema"))
            elif field_schema.get("type") not in _SELECTABLE_TYPES:
                causes.append(
                    invalid(
                        at_path,
                        path,
                        f"must point to a field of type {', '.join(_SELECTABLE_TYPES[:-1])} or {_SELECTABLE_TYPES[-1]}",
                    )
                )
        if path and any(other.get("jsonPath") == path for other in fields[:index]):
            causes.append(duplicate(at_path, path))
    return causes


def _find_schema(schema: Mapping[str, Any], steps: Sequence[str]) -> Mapping[str, Any] | None:
    node: Any = schema
    for step in steps:
        node = (node.get("properties") or {}).get(step)
        if node is None:
            return None
    return node


def _validate_update(spec: Object, new: Object, old: Object) -> list[Cause]:
    old_spec = spec_of(old)
    causes = check_immutable("spec.group", spec.get("group"), old_spec.get("group"))
    new_names, old_names = spec.get("names") or {}, old_spec.get("names") or {}
    causes += check_immutable("spec.names.plural", new_names.get("plural"), old_names.get("plural"))
    if is_condition_true(old, "Established"):
        causes += check_immutable("spec.scope", spec.get("scope"), old_spec.get("scope"))
        causes += check_immutable("spec.names.kind", new_names.get("kind"), old_names.get("kind"))
    version_names = {version.get("name") for version in spec.get("versions") or ()}
    for index, name in enumerate(status_of(new).get("storedVersions") or ()):
        if name not in version_names:
            detail = (
                f"missing from spec.versions; {name} was previously a storage version, and must remain in spec.versions"
                f" until a storage migration ensures no data remains persisted in {name} and removes {name} from"
                " status.storedVersions"
            )
            causes.append(invalid(f"status.storedVersions[{index}]", name, detail))
    return causes
