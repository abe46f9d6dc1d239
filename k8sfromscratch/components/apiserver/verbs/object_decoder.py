"""Converts the body of a request to a typed object with defaults in the stored version, and validates it."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from k8sfromscratch.api import errors, warnings
from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.encoding import json_body
from k8sfromscratch.api.identity import subtract
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.known_specs import has_same_spec
from k8sfromscratch.api.validation import validate_create, validate_update
from k8sfromscratch.components.apiserver.requests import negotiation
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.store.conversion import convert_to_served, convert_to_stored
from k8sfromscratch.components.apiserver.verbs.ownership import get_schema
from k8sfromscratch.components.apiserver.verbs.preconditions import check_namespace
from k8sfromscratch.core.patch.applied_faults import check_applied_fields
from k8sfromscratch.core.patch.values import copy_object

SCALE = ("autoscaling/v1", "Scale")
_REMOVED_IF_EMPTY = ("annotations", "finalizers", "labels", "managedFields", "ownerReferences")


def _check_types(
    call: Call,
    value: Any,
    field_validation: schema.FieldValidation,
    duplicates: Sequence[str] = (),
    *,
    complete: bool = True,
) -> tuple[Object, list[str]]:
    """Checks the types of an object. Returns the object and warnings. Raises BadRequest."""
    resource, custom = call.served.resource, call.served.custom
    if custom is None:
        return schema.check(
            resource, value, duplicates=duplicates, field_validation=field_validation, complete=complete
        )
    from k8sfromscratch.api.custom_resources import decode as structural_decode

    return structural_decode.check(
        resource, value, custom.schema, duplicates=duplicates, field_validation=field_validation
    )


def _find_definition_faults(call: Call, obj: Object, old: Object | None) -> list[errors.Cause]:
    """Returns the causes of an invalid CustomResourceDefinition.

    CEL rules are checked only if the schemas are valid.
    """
    if call.served.stored != CUSTOM_RESOURCE_DEFINITIONS:
        return []
    from k8sfromscratch.api.custom_resources.definition import validate_definition, validate_stored_versions
    from k8sfromscratch.components.apiserver.custom.decisions.rule_costs import find_cost_faults
    from k8sfromscratch.components.apiserver.decisions.rules import find_definition_faults

    if call.info.subresource:
        return validate_stored_versions(obj)
    if old is not None and old["spec"] == obj["spec"]:
        return []
    return validate_definition(obj, old) or find_definition_faults(obj) or find_cost_faults(obj, old)


@contextmanager
def _convert_patch_errors() -> Iterator[None]:
    """Converts errors of a patched object to errors of the patch. Raises Invalid."""
    try:
        yield
    except errors.BadRequest as error:
        if error.message.startswith("strict decoding error"):
            raise
        cause = errors.Cause("FieldValueInvalid", f"Invalid value: {error.message}", "patch")
        # With Python 3.13, the traceback forms a cycle with the frame of `contextmanager`, and keeps the request.
        raise errors.invalid("", "", "", [cause]) from error.with_traceback(None)


class ObjectDecoder:
    def read_body(self, call: Call) -> Object:
        """Returns the body of the request as an object of the path's kind.

        Raises BadRequest, UnsupportedMediaType, RequestEntityTooLarge.
        """
        if negotiation.is_json(call.request):
            negotiation.check_size(call.request.body)
            if call.served.custom is None:
                obj, warnings_ = schema.decode(
                    call.served.resource, call.request.body, field_validation=call.field_validation, complete=True
                )
            else:
                value, duplicates = json_body.parse(call.request.body)
                obj, warnings_ = _check_types(call, value, call.field_validation, duplicates)
            call.warnings += warnings_
        elif negotiation.read_media_type(call.request) == negotiation.YAML:
            value, duplicates = negotiation.decode_yaml(call.request.body)
            if duplicates and call.field_validation == "Strict":
                duplicates = [negotiation.build_yaml_error(duplicates)]
            obj, warnings_ = _check_types(call, value, call.field_validation, duplicates)
            call.warnings += warnings_
        else:
            obj, warnings_ = _check_types(call, negotiation.decode_body(call.request), call.field_validation)
            call.warnings += warnings_
        return self._set_defaults(call, obj)

    def complete(self, call: Call, value: Any) -> Object:
        """Checks the types of a changed object and sets its defaults."""
        obj, warnings_ = _check_types(call, value, call.field_validation)
        self._warn(call, warnings_)
        return self._set_defaults(call, obj)

    def complete_mutated(self, call: Call, value: Any, field_validation: schema.FieldValidation) -> Object:
        """Converts an object that admission has changed to the stored version, with types and defaults.

        The client's `fieldValidation` does not apply, because the client has not written these fields.
        """
        obj, _ = _check_types(call, value, field_validation)
        return convert_to_stored(call.served, self._set_defaults(call, obj))

    def complete_patched(self, call: Call, value: Any, old: Object) -> Object:
        """Checks the types of a patched object and sets its defaults. An unchanged spec needs no check.

        Raises Invalid if the patch has made it invalid.
        """
        keeps_spec = call.served.custom is None and has_same_spec(value, old)
        with _convert_patch_errors():
            obj, warnings_ = _check_types(call, {**value, "spec": {}} if keeps_spec else value, call.field_validation)
        if keeps_spec:
            obj["spec"] = copy_object(old["spec"])
        self._warn(call, warnings_)
        return self._set_defaults(call, obj)

    def read_scale(self, call: Call, value: Any) -> Object:
        """Returns a client's Scale. Raises BadRequest."""
        obj, warnings_ = schema.check(SCALE, value, field_validation=call.field_validation)
        check_namespace(call, obj)
        self._warn(call, warnings_)
        return obj

    def read_patched_scale(self, call: Call, value: Any) -> Object:
        """Returns a patched Scale. Raises Invalid if the patch has made it invalid."""
        if isinstance(value, dict):
            check_namespace(call, value)
        with _convert_patch_errors():
            return self.read_scale(call, value)

    def read_applied(self, call: Call) -> Object:
        """Returns the body of a server-side apply.

        It has no defaults, because it contains only fields that the manager wants to own.
        """
        value, duplicates = negotiation.decode_yaml(call.request.body)
        if duplicates and call.field_validation == "Strict":
            raise errors.BadRequest(
                f"error strict decoding YAML: error converting YAML to JSON: {negotiation.build_yaml_error(duplicates)}"
            )
        if call.field_validation == "Warn":
            call.warnings += duplicates
        resource = call.served.resource
        type_fields = {key: value.get(key) or "" for key in ("apiVersion", "kind")} if isinstance(value, dict) else {}
        if type_fields and type_fields["apiVersion"] != resource.api_version:
            reason = f"Specified patch version: {type_fields['apiVersion']}, expected: {resource.api_version}"
            raise errors.BadRequest(f"Incorrect version specified in apply patch. {reason}")
        if type_fields and not type_fields["kind"]:
            raise errors.BadRequest("failed to create typed patch object: kind must be set")
        # Unknown fields have no owner, so they are always errors, regardless of fieldValidation. Empty fields are kept,
        # because the manager owns them.
        obj, unknown = _check_types(call, value, "Warn", complete=False)
        paths = [text.removeprefix('unknown field "').removesuffix('"') for text in unknown]
        check_applied_fields(paths, value, get_schema(call))
        if call.info.subresource == "status":
            obj = {key: obj[key] for key in ("apiVersion", "kind", "metadata", "status") if key in obj}
        elif "status" in call.served.resource.subresources:
            obj.pop("status", None)
        obj = self._set_namespace(call, obj)
        name = obj["metadata"].setdefault("name", call.info.name)
        if name != call.info.name:
            raise errors.BadRequest(
                f"the name of the object ({name}) does not match the name on the URL ({call.info.name})"
            )
        return obj

    def convert_to_stored(self, call: Call, obj: Object) -> Object:
        """Converts an object to the stored version."""
        return convert_to_stored(call.served, obj)

    def convert_to_served(self, call: Call, old: Object) -> Object:
        """Converts the present object to the version of the path. Patches apply to this version."""
        return convert_to_served(call.served, old)

    def validate_new(self, call: Call, obj: Object) -> None:
        """Validates a new object. Raises Invalid."""
        custom = call.served.custom
        if custom is None:
            self._check_causes(
                call,
                obj,
                validate_create(call.served.stored, obj, call.served.resource)
                + _find_definition_faults(call, obj, None),
            )
            return self._warn(call, warnings.check_creation(call.served.stored, obj))
        if custom.is_terminating:
            raise errors.MethodNotAllowed(
                "create not allowed while custom resource definition is terminating",
                details={"group": custom.resource.group, "kind": custom.resource.plural},
            )
        self._check_causes(call, obj, validate_create(call.served.stored, obj) + custom.find_faults(obj, None))
        return self._warn(call, warnings.check_custom_resource(obj, None))

    def validate_changed(self, call: Call, obj: Object, old: Object) -> None:
        """Validates a changed object. Raises Invalid."""
        causes = validate_update(call.served.stored, obj, old, call.info.subresource, call.served.resource)
        if call.served.custom is not None:
            causes += call.served.custom.find_faults(obj, old)
        else:
            causes += _find_definition_faults(call, obj, old)
        self._check_causes(call, obj, causes)
        if not call.info.subresource:
            self._warn(
                call,
                (
                    warnings.check_update(call.served.stored, obj, old)
                    if call.served.custom is None
                    else warnings.check_custom_resource(obj, old)
                ),
            )

    @staticmethod
    def _warn(call: Call, texts: list[str]) -> None:
        """Adds warnings to the response. A repeated update adds each warning only once."""
        call.warnings += subtract(texts, call.warnings)

    @staticmethod
    def _check_causes(call: Call, obj: Object, causes: list[errors.Cause]) -> None:
        if causes:
            raise errors.invalid(
                call.served.resource.kind, obj["metadata"].get("name") or "", call.served.stored.group, causes
            )

    def _set_defaults(self, call: Call, obj: Object) -> Object:
        """Sets the defaults and the namespace."""
        if call.served.custom is None:
            set_defaults(call.served.resource, obj)
        else:
            metadata = obj.setdefault("metadata", {})
            for key in _REMOVED_IF_EMPTY:
                if key in metadata and not metadata[key]:
                    del metadata[key]
            call.served.custom.schema.apply_defaults(obj)
        return self._set_namespace(call, obj)

    @staticmethod
    def _set_namespace(call: Call, obj: Object) -> Object:
        """Sets the namespace of the path. Raises BadRequest if the object has another one."""
        metadata = obj.setdefault("metadata", {})
        if not call.served.resource.namespaced:
            metadata.pop("namespace", None)
            return obj
        namespace = metadata.get("namespace") or call.namespace
        if namespace != call.namespace:
            if call.info.name:
                reason = (
                    f"the namespace of the object ({namespace}) does not match the namespace on the request"
                    f" ({call.namespace})"
                )
                raise errors.BadRequest(reason)
            raise errors.BadRequest(
                "the namespace of the provided object does not match the namespace sent on the request"
            )
        metadata["namespace"] = call.namespace
        return obj
