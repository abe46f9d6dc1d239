"""Clients that accept protobuf get it for built-in kinds: objects, lists, watches and errors. Bodies in protobuf and in
JSON are stored alike.
"""

import pytest
import yaml

from k8sfromscratch.api.encoding import protobuf_wire as wire
from k8sfromscratch.api.encoding.protobuf_body import decode
from k8sfromscratch.api.encoding.protobuf_encode import encode
from k8sfromscratch.api.encoding.protobuf_messages import MEDIA_TYPE
from k8sfromscratch.api.registry import RESOURCES
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi
from tests.support.faults.odd_values import FULL_OBJECTS

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
ONLY = {"accept": MEDIA_TYPE}
FULL = yaml.safe_load(FULL_OBJECTS.read_text())


def test_objects_lists_and_errors_in_protobuf(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await api.json("POST", CONFIG_MAPS, api.config_map("a", k="ü"), status=201)
        one = await api.request("GET", f"{CONFIG_MAPS}/a", headers=ONLY)
        assert (one.status, one.content_type) == (200, MEDIA_TYPE)
        assert decode(one.body) == created
        listed = decode((await api.request("GET", CONFIG_MAPS, headers=ONLY)).body)
        expected = await api.json("GET", CONFIG_MAPS)
        assert (listed["kind"], listed["metadata"]) == ("ConfigMapList", expected["metadata"])
        assert listed["items"] == [
            {key: value for key, value in item.items() if key not in ("apiVersion", "kind")}
            for item in expected["items"]
        ]
        missing = await api.request("GET", f"{CONFIG_MAPS}/b", headers=ONLY)
        assert (missing.status, missing.content_type) == (404, MEDIA_TYPE)
        assert decode(missing.body)["reason"] == "NotFound"
        deleted = await api.request("DELETE", f"{CONFIG_MAPS}/a", headers=ONLY)
        assert decode(deleted.body)["status"] == "Success"

    with_api(main)


def test_protobuf_of_other_versions_than_the_stored_one(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        path = "/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers"
        spec = {"scaleTargetRef": {"kind": "Deployment", "name": "d", "apiVersion": "apps/v1"}, "maxReplicas": 3}
        body = {"metadata": {"name": "a"}, "spec": {**spec, "targetCPUUtilizationPercentage": 50}}
        created = await api.json("POST", path, body, status=201)
        assert decode((await api.request("GET", f"{path}/a", headers=ONLY)).body) == created
        (listed,) = decode((await api.request("GET", path, headers=ONLY)).body)["items"]
        assert listed["spec"] == created["spec"]

    with_api(main)


def test_watches_in_protobuf(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await api.json("POST", CONFIG_MAPS, api.config_map("a"), status=201)
        response = await api.request("GET", CONFIG_MAPS, headers=ONLY, watch="true", fieldSelector="metadata.name=a")
        assert response.content_type == f"{MEDIA_TYPE};stream=watch"
        assert await anext(response.body) == b""
        chunk = await anext(response.body)
        assert int.from_bytes(chunk[:4]) == len(chunk) - 4
        event = dict(wire.decode_fields(chunk[4:]))
        assert event[1] == b"ADDED"
        assert decode(dict(wire.decode_fields(event[2]))[1]) == created
        await response.body.aclose()

    with_api(main)


def test_metadata_in_protobuf(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a", k="v"), status=201)
        transformed = f"{MEDIA_TYPE};as=PartialObjectMetadata;g=meta.k8s.io;v=v1"
        found = decode((await api.request("GET", f"{CONFIG_MAPS}/a", headers={"accept": transformed})).body)
        assert (found["kind"], found["metadata"]["name"], "data" in found) == ("PartialObjectMetadata", "a", False)

    with_api(main)


RULE = {"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}
FILE_KEY = {"volumeName": "v", "path": "a.env", "key": "K"}
POD_SPEC = {
    "restartPolicy": "Never",
    "hostnameOverride": "h",
    "volumes": [{"name": "v", "emptyDir": {}}],
    "containers": [
        {
            "name": "c",
            "image": "i",
            "restartPolicy": "Never",
            "restartPolicyRules": [RULE],
            "env": [{"name": "K", "valueFrom": {"fileKeyRef": FILE_KEY}}],
        }
    ],
}
OBJECTS = [
    *FULL,
    {"kind": "Pod", "metadata": {"name": "a"}, "spec": POD_SPEC},
    {"kind": "Job", "metadata": {"name": "a"}, "spec": {"template": {"spec": POD_SPEC}}},
    {"kind": "NetworkPolicy", "metadata": {"name": "a"}, "spec": {"podSelector": {}, "ingress": [{"from": []}]}},
    {"kind": "Lease", "metadata": {"name": "a"}, "spec": {"renewTime": "2026-01-02T03:04:05.000006Z"}},
]


@pytest.mark.parametrize("sent", OBJECTS, ids=lambda obj: obj["kind"])
def test_bodies_in_both_formats_are_stored_alike_and_can_be_written_back(with_api: RunWithApi, sent):
    resource = next(one for one in RESOURCES if one.kind == sent["kind"])
    volatile = ("uid", "resourceVersion", "creationTimestamp", "managedFields", "labels")

    async def main(api: Api) -> None:
        path, found = resource.path("default" if resource.namespaced else None), []
        metadata = {key: value for key, value in sent["metadata"].items() if key != "managedFields"}
        body = {"apiVersion": resource.api_version, **sent, "metadata": metadata}
        binary = {"content-type": MEDIA_TYPE}
        for headers, data in ((None, body), (binary, encode(body))):
            obj = await api.json("POST", path, data, headers=headers, dryRun="All", status=201)
            found.append({**obj, "metadata": {k: v for k, v in obj["metadata"].items() if k not in volatile}})
        if sent["kind"] == "Job":  # has the UID in its labels
            found = [obj["spec"]["template"]["spec"] for obj in found]
        assert found[0] == found[1]
        created = await api.json("POST", path, encode(body), headers=binary, status=201)
        path = f"{path}/{created['metadata']['name']}"
        assert await api.json("PUT", path, created, status=200) == created
        assert await api.json("PUT", path, encode(created), headers=binary, status=200) == created

    with_api(main)


def test_a_field_of_a_later_release_is_an_unknown_field_unless_it_is_empty(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        headers = {"content-type": MEDIA_TYPE}
        body = encode(api.config_map("a"))
        envelope = dict(wire.decode_fields(body[4:]))

        def with_field(value):
            return body[:4] + wire.encode_chunk(1, envelope[1]) + wire.encode_chunk(2, envelope[2] + value)

        async def create(value, status, **query):
            response = await api.request("POST", CONFIG_MAPS, with_field(value), headers=headers, dryRun="All", **query)
            assert response.status == status
            return response

        unknown = wire.encode_chunk(99, b"x")
        assert (await create(unknown, 201)).headers["Warning"] == r'299 - "unknown field \"field 99\""'
        assert b"strict decoding error: unknown field" in (await create(unknown, 400, fieldValidation="Strict")).body
        for zero in (
            wire.encode_integer(99, 0),
            wire.encode_chunk(99, b""),
            wire.encode_chunk(99, wire.encode_chunk(1, b"")),
        ):
            await create(zero, 201, fieldValidation="Strict")

    with_api(main)


def test_an_eviction_of_the_removed_version_is_accepted(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        pods = "/api/v1/namespaces/default/pods"
        await api.json("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "a"}})
        spec = {"serviceAccountName": "a", "containers": [{"name": "c", "image": "i"}]}
        await api.json("POST", pods, {"metadata": {"name": "a"}, "spec": spec}, status=201)
        body = encode({"apiVersion": "policy/v1beta1", "kind": "Eviction", "metadata": {"name": "a"}})
        await api.json("POST", f"{pods}/a/eviction", body, headers={"content-type": MEDIA_TYPE}, status=201)
        await api.json("GET", f"{pods}/a", status=404)

    with_api(main)
