import pytest
from google.protobuf import descriptor_pool

from k8sfromscratch.core.protocols.etcd.messages import messages as etcd
from k8sfromscratch.core.protocols.rpc.protobuf import load_proto


def test_the_names_stay_free_for_the_users_own_clients() -> None:
    name = load_proto("csi").ProbeRequest.DESCRIPTOR.full_name
    assert name == "csi.v1.ProbeRequest"
    with pytest.raises(KeyError):
        descriptor_pool.Default().FindMessageTypeByName(name)


def test_the_value_of_an_enum_has_both_names() -> None:
    messages = load_proto("dra_health")
    assert messages.UNHEALTHY == messages.HealthStatus.UNHEALTHY == 2


def test_encoding_equals_that_of_protoc() -> None:
    """The expected bytes are from code that protoc generated."""
    assert etcd.PutRequest(key=b"k", value=b"v", lease=1).SerializeToString() == b"\x0a\x01k\x12\x01v\x18\x01"
    assert (
        etcd.Compare(key=b"k", target=2, mod_revision=0, range_end=b"z").SerializeToString()
        == b"\x10\x02\x1a\x01k\x30\x00\x82\x04\x01z"
    )
    assert (
        etcd.WatchResponse(watch_id=1, events=[etcd.Event(type=1)]).SerializeToString() == b"\x10\x01\x5a\x02\x08\x01"
    )
