"""The event loop and threads share the writers of protobuf messages."""

import pytest

from k8sfromscratch.api.encoding import protobuf_encode
from k8sfromscratch.api.encoding.protobuf_messages import Field


def test_a_writer_is_complete_while_another_caller_still_creates_its_fields(monkeypatch: pytest.MonkeyPatch) -> None:
    probe = {"exec": {"command": ["true"]}, "timeoutSeconds": 1, "failureThreshold": 3}
    expected = protobuf_encode._create_message_writer("core.v1.Probe")(probe)
    write = protobuf_encode._create_message_writer.__wrapped__("core.v1.Probe")
    create, interruptions, results = protobuf_encode._create_field_writer, ["failureThreshold"], []

    def interrupt(number: int, field: Field) -> protobuf_encode.Writer:
        if field.name in interruptions:
            interruptions.clear()
            results.append(write(probe))
        return create(number, field)

    monkeypatch.setattr(protobuf_encode, "_create_field_writer", interrupt)
    results.append(write(probe))
    assert results == [expected, expected]
