"""Reads the bodies of reviews and TokenRequests, which are answered and not stored."""

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.components.apiserver.requests import negotiation
from k8sfromscratch.components.apiserver.requests.call import Call


async def read_typed_body(call: Call, api_version: str, kind: str) -> Object:
    """Returns the body with the types of the kind's schema, and without unknown fields. Raises BadRequest."""
    body = await call.run(negotiation.decode_body, call.request)
    obj, warnings = await call.run(schema.check, (api_version, kind), body, field_validation=call.field_validation)
    call.warnings += warnings
    return obj
