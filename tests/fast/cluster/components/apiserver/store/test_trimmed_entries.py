"""Tests that decoding without `managedFields` changes nothing else."""

from typing import Any

import orjson
import pytest

from k8sfromscratch.api.encoding.managed_fields_cut import decode_trimmed
from k8sfromscratch.components.apiserver.store.entries import encode, insert_revision
from k8sfromscratch.components.apiserver.store.events import encode_event_line

OWNERS = [{"manager": "a", "fieldsV1": {"f:spec": {'k:{"name":"x"}': {}}}}, {"manager": 'b}],"name":"'}]
TEMPLATE = {"metadata": {"labels": {}, "managedFields": OWNERS, "name": "inner", "uid": "2"}}


def serve(metadata: dict[str, Any], **parts: Any) -> bytes:
    obj = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "uid": "1", **metadata}, **parts}
    return insert_revision(encode(obj), 7)


@pytest.mark.parametrize("annotations", [{}, {"note": orjson.dumps(TEMPLATE).decode()}, {"name": "x"}])
def test_only_the_owners_of_the_object_are_cut(annotations: dict[str, str]) -> None:
    metadata, parts = {"annotations": annotations}, {"data": TEMPLATE, "spec": {"template": TEMPLATE}}
    served, wanted = serve({**metadata, "managedFields": OWNERS}, **parts), orjson.loads(serve(metadata, **parts))
    assert decode_trimmed(served) == wanted
    assert decode_trimmed(encode_event_line("MODIFIED", served)) == {"type": "MODIFIED", "object": wanted}


@pytest.mark.parametrize(
    "served",
    [
        serve({}, spec={"template": TEMPLATE}),
        serve({"labels": {"uid": "x"}, "managedFields": OWNERS}),
        serve({"managedFields": [{"fieldsV1": {"list": [{}], "name": "x"}}]}),
        orjson.dumps({"data": TEMPLATE, "kind": "Pod", "metadata": {"managedFields": OWNERS, "name": "a", "uid": "1"}}),
        orjson.dumps({"metadata": {"name": "a", "uid": "1", "managedFields": OWNERS}, "spec": TEMPLATE}),
    ],
    ids=["no owners", "a label uid", "a list in fieldsV1", "metadata comes later", "upstream's order"],
)
def test_other_objects_stay_complete(served: bytes) -> None:
    assert decode_trimmed(served) == orjson.loads(served)
