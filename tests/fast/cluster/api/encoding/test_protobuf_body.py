"""Tests the decoder of protobuf bodies with recorded, constructed and random messages."""

import base64
import binascii

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.api import registry
from k8sfromscratch.api.encoding.protobuf_body import _DECODERS, _SCHEMA_DECODERS, decode
from k8sfromscratch.api.encoding.protobuf_messages import MAGIC, _load_messages, get_fields
from k8sfromscratch.api.errors import ApiError, BadRequest
from k8sfromscratch.api.registry import NAMESPACES
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.data import load_definition_names


def varint(value):
    out = b""
    while value > 0x7F:
        out, value = out + bytes([value & 0x7F | 0x80]), value >> 7
    return out + bytes([value])


def field(number, value):
    if isinstance(value, int):
        return varint(number << 3) + varint(value & 0xFFFF_FFFF_FFFF_FFFF)
    data = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(data)) + data


def envelope(api_version, kind, message):
    return MAGIC + field(1, field(1, api_version) + field(2, kind)) + field(2, message)


# The body of `kubectl create deployment web2 --image=nginx`, v1.32.4. Some zeros at the ends are removed.
RECORDED = binascii.unhexlify(
    "6b3873000a150a07617070732f7631120a4465706c6f796d656e7412a1010a210a047765623212001a0022002a003200380042005a0b0a036170701204776562"
    "32127c0801120d0a0b0a036170701204776562321a610a1d0a0012001a0022002a003200380042005a0b0a036170701204776562321240122"
    "20a056e67696e7812056e67696e782a0042006a007200800100880100900100a201001a00320042004a0052005800600068008201008a01009a0100c20100"
    "22020a0028003800"
)


def test_a_recorded_request_of_kubectl_is_decoded() -> None:
    assert decode(RECORDED) == {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web2", "labels": {"app": "web2"}},
        "spec": {
            "replicas": 1,
            "selector": {"matchLabels": {"app": "web2"}},
            "template": {
                "metadata": {"labels": {"app": "web2"}},
                "spec": {"containers": [{"name": "nginx", "image": "nginx", "resources": {}}]},
            },
            "strategy": {},
        },
    }


def test_only_pointers_keep_a_zero() -> None:
    spec = field(1, 0) + field(5, 0) + field(7, 0)  # replicas *int32, minReadySeconds int32, paused bool
    assert decode(envelope("apps/v1", "Deployment", field(2, spec)))["spec"] == {"replicas": 0}


def test_years_have_four_digits() -> None:
    """Also before the year 1000, because the parser requires four digits."""
    year_32 = field(1, -61_157_278_555)
    message = field(1, field(8, year_32)) + field(2, field(4, year_32))
    decoded = decode(envelope("coordination.k8s.io/v1", "Lease", message))
    assert decoded["metadata"]["creationTimestamp"] == "0032-01-02T03:04:05Z"
    assert decoded["spec"]["renewTime"] == "0032-01-02T03:04:05.000000Z"


def test_all_types_of_values_are_decoded() -> None:
    resources = field(1, field(1, "cpu") + field(2, field(1, "100m")))
    port = field(1, 1) + field(2, 0) + field(3, "http")
    probe = field(1, field(2, field(1, "/ready") + field(2, port))) + field(2, 5)
    container = field(1, "c") + field(8, resources) + field(10, probe)
    volume = field(1, "v") + field(2, field(6, field(1, "secret")))  # the volume's source is embedded in it
    metadata = (
        field(1, "p")
        + field(8, field(1, 1_767_225_600))
        + field(10, 30)
        + field(14, "a")
        + field(14, "b")
        + field(11, field(1, "k") + field(2, "v"))
    )
    pod = decode(
        envelope(
            "v1", "Pod", field(1, metadata) + field(2, field(1, volume) + field(2, container) + field(4, 2**64 - 1))
        )
    )
    assert pod["metadata"] == {
        "name": "p",
        "creationTimestamp": "2026-01-01T00:00:00Z",
        "deletionGracePeriodSeconds": 30,
        "finalizers": ["a", "b"],
        "labels": {"k": "v"},
    }
    assert pod["spec"]["volumes"] == [{"name": "v", "secret": {"secretName": "secret"}}]
    assert pod["spec"]["terminationGracePeriodSeconds"] == -1
    (decoded,) = pod["spec"]["containers"]
    assert decoded["resources"] == {"limits": {"cpu": "100m"}}
    assert decoded["livenessProbe"] == {"httpGet": {"path": "/ready", "port": "http"}, "initialDelaySeconds": 5}
    secret = decode(
        envelope(
            "v1", "Secret", field(2, field(1, "k") + field(2, b"\x00\xff")) + field(4, field(1, "t") + field(2, "text"))
        )
    )
    assert secret["data"] == {"k": base64.b64encode(b"\x00\xff").decode()}
    csr = decode(
        envelope(
            "certificates.k8s.io/v1",
            "CertificateSigningRequest",
            field(2, field(6, field(1, "x") + field(2, field(1, "a") + field(1, "b")))),
        )
    )
    assert csr["spec"]["extra"] == {"x": ["a", "b"]}


def test_options_belong_to_every_group() -> None:
    assert decode(envelope("apps/v1", "DeleteOptions", field(1, 0) + field(4, "Foreground"))) == {
        "apiVersion": "apps/v1",
        "kind": "DeleteOptions",
        "gracePeriodSeconds": 0,
        "propagationPolicy": "Foreground",
    }


def test_fields_of_a_later_release_are_unknown_unless_they_are_empty() -> None:
    """Go also writes fields that are not set. Their values are zeros."""
    named = field(1, field(1, "n"))
    for zero in (field(900, 0), field(900, ""), field(900, field(1, "") + field(2, 0))):
        assert decode(envelope("v1", "Namespace", zero + named))["metadata"] == {"name": "n"}
    obj = decode(envelope("v1", "Namespace", field(900, "new") + named))
    assert schema.check(NAMESPACES, obj)[1] == ['unknown field "field 900"']


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"{}",
        MAGIC,
        MAGIC + b"\xff",
        MAGIC + b"\x0a\xff\x01",
        envelope("v1", "Nothing", b""),
        envelope("nowhere.example/v1", "Pod", b""),
        envelope("v1", "Pod", field(1, 5)),
        envelope("v1", "Pod", b"\x0b"),
        envelope("v1", "Pod", field(1, field(1, b"\xff"))),
        envelope("v1", "Pod", field(1, field(8, field(1, 2**62)))),
        envelope("v1", "Pod", b"\x80" * 20),
    ],
)
def test_malformed_messages_are_bad_requests(body):
    with pytest.raises(BadRequest):
        decode(body)


@given(st.binary(max_size=200))
def test_random_bytes_are_decoded_or_rejected(data):
    for kind in ("Pod", "Service"):
        try:
            decode(envelope("v1", kind, data))
        except ApiError as error:
            assert error.http_code == 400


def test_every_kind_with_a_message_has_a_schema() -> None:
    decoded = [resource for resource in registry.RESOURCES if _has_message(resource)]
    assert len(decoded) > 55
    for resource in decoded:
        assert (resource.api_version, resource.kind) in load_definition_names()


def _has_message(resource):
    try:
        return decode(envelope(resource.api_version, resource.kind, b"")) == {
            "apiVersion": resource.api_version,
            "kind": resource.kind,
        }
    except BadRequest:
        return False


def test_exactly_the_types_that_are_not_messages_have_decoders():
    types = {field.type for message in _load_messages() for field in get_fields(message).values()}
    assert types - set(_load_messages()) == {*_DECODERS, *_SCHEMA_DECODERS}
