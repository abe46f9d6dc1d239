"""Converts the objects of a request to the version that a webhook or a policy receives, and back."""

from collections.abc import Sequence

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.component_base.long_work import call_on_loop, run_sized
from k8sfromscratch.components.apiserver.admission.decisions.webhooks.review import (
    ReviewObjects,
    build_condition_values,
    read_kind,
)
from k8sfromscratch.components.apiserver.decisions.scale import apply_scale, build_scale
from k8sfromscratch.components.apiserver.store.catalog import Catalog
from k8sfromscratch.components.apiserver.store.conversion import convert_to_stored, convert_version
from k8sfromscratch.core.admission.authorizer import Authorize, build_values
from k8sfromscratch.core.admission.types import AdmissionRequest

_SCALE = ("autoscaling/v1", "Scale")


class Versions:
    def __init__(self, catalog: Catalog, authorize: Authorize) -> None:
        """`authorize` decides about the permissions that CEL expressions check."""
        self._catalog, self._authorize = catalog, authorize

    def list_equivalents(self, resource: Resource) -> Sequence[Resource]:
        """Returns the served versions of the same objects."""
        return self._catalog.list_versions(resource)

    async def find_requested_kind(self, request: AdmissionRequest) -> Object:
        """Returns the kind in the client's version."""
        return (await self._convert_objects(request, request.requested or request.resource))[0]

    async def build_review_objects(self, request: AdmissionRequest, version: Resource) -> ReviewObjects:
        return ReviewObjects(version, *(await self._convert_objects(request, version)))

    async def build_values(self, request: AdmissionRequest, version: Resource) -> Object:
        """Returns the variables of CEL expressions."""
        objects = await self.build_review_objects(request, version)
        return {
            **build_condition_values(request, objects, await self.find_requested_kind(request)),
            **build_values(request, lambda attributes: call_on_loop(self._authorize, attributes)),
        }

    async def convert_back(
        self, request: AdmissionRequest, version: Resource, changed: Object, field_validation: schema.FieldValidation
    ) -> Object:
        """Converts an object that a webhook or policy has changed for the verbs: with types and defaults.

        `field_validation` decides whether unknown fields are dropped or rejected. Raises ApiError.
        """
        assert request.obj is not None
        if request.subresource == "scale":
            return apply_scale(request.obj, schema.check(_SCALE, changed, field_validation=field_validation)[0])
        if request.retype is None:  # an object that is not stored, such as an Eviction or a TokenRequest
            kind = (request.obj.get("apiVersion", ""), request.obj.get("kind", ""))
            if schema.find_definition_name(*kind) is None:
                return changed
            return schema.check(kind, changed, field_validation=field_validation)[0]
        if version != (request.requested or request.resource):
            if self._catalog.get(version).custom is None:
                changed, _ = schema.check(version, changed, field_validation=field_validation, complete=True)
            changed = convert_to_stored(self._catalog.get(version), changed)
            changed = await convert_version(self._catalog.get(request.requested or request.resource), changed)
        return await run_sized(request.size_bytes, request.retype, changed, field_validation)

    async def _convert_objects(
        self, request: AdmissionRequest, version: Resource
    ) -> tuple[Object, Object | None, Object | None]:
        obj, old = request.obj, request.old
        if request.subresource == "scale":
            obj, old = (None if value is None else build_scale(value) for value in (obj, old))
        elif version != request.resource:
            served = self._catalog.get(version)
            obj = None if obj is None else await convert_version(served, obj)
            old = None if old is None else await convert_version(served, old)
        present = obj if obj is not None else old
        assert present is not None
        return read_kind(present), obj, old
