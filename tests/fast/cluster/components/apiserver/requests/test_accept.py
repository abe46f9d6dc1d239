"""The apiserver chooses the format of a response by the Accept header, in the way of upstream's apiserver."""

import pytest
import yaml

from k8sfromscratch.api.encoding.protobuf_messages import MEDIA_TYPE as PROTOBUF
from k8sfromscratch.components.apiserver.requests.accept import parse
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

JSON, YAML = "application/json", "application/yaml"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
ROUTER = (
    f"406: Not Acceptable\n\nAvailable representations: {JSON}, {YAML}, {PROTOBUF}, {JSON};stream=watch,"
    f" {PROTOBUF};stream=watch"
)
"""The message of upstream's router, which comes before the negotiation."""
META = "g=meta.k8s.io;v=v1"


@pytest.mark.parametrize(
    ("header", "expected"),
    [
        ("a/b;q=0.5, a/c", ["a/c", "a/b"]),
        ("a/b;q=0, a/c;q=wrong, a/d;q=.1", ["a/d", "a/b", "a/c"]),
        ("*", ["*/*"]),
        ("a, a/b/c, , a/b", ["a/b"]),
        ("*/*, a/b;q=0.1", ["a/b", "*/*"]),
        ("a/*, a/b;q=0.1, */*", ["a/b", "a/*", "*/*"]),
        ("a/b;q=0.1, */*, a/c;q=0.5", ["a/c", "*/*", "a/b"]),
    ],
)
def test_order_of_clauses(header, expected):
    assert [f"{clause.type}/{clause.subtype}" for clause in parse(header)] == expected


def test_parameters_of_clauses() -> None:
    (clause,) = parse(f"{JSON}; as=Table ;g=meta.k8s.io;v=;w=1=2;q=0.3")
    assert clause.parameters == {"as": "Table", "g": "meta.k8s.io"}


@pytest.mark.parametrize(
    ("accepted", "expected"),
    [
        ("", JSON),
        ("*/*", JSON),
        ("application/*,*/*", JSON),
        (f"{PROTOBUF},{JSON}", PROTOBUF),
        (f"{JSON},{PROTOBUF}", JSON),
        (f"{PROTOBUF};q=0.5,{JSON};q=0.4", PROTOBUF),
        (f"image/png,{PROTOBUF};as=Other,{YAML}", YAML),
        (f"{PROTOBUF};as=Table;{META},{JSON};as=Table;{META}", JSON),
        (f"{PROTOBUF};as=PartialObjectMetadataList;{META}", PROTOBUF),
        (f"{JSON};sv=v1", JSON),
    ],
)
def test_the_first_supported_format_is_used(with_api: RunWithApi, accepted, expected):
    async def main(api: Api) -> None:
        response = await api.request("GET", CONFIG_MAPS, headers={"accept": accepted})
        assert (response.status, response.content_type) == (200, expected)

    with_api(main)


@pytest.mark.parametrize(
    ("accepted", "message"),
    [
        *((accepted, ROUTER) for accepted in ("image/png", "application/*", "*", "Application/JSON")),
        *(
            (accepted, f"only the following media types are accepted: {JSON}, {YAML}, {PROTOBUF}")
            for accepted in (
                f"{PROTOBUF};as=Table;{META}",
                f"{JSON};as=Table;g=meta.k8s.io;v=v2",
                f"{JSON};g=meta.k8s.io",
                f"{JSON};sv=v2",
                f"{YAML};stream=watch",
            )
        ),
        (
            f"{JSON};as=PartialObjectMetadata;{META}",
            "you requested PartialObjectMetadata, but the requested object is a list (*core.ConfigMapList)",
        ),
    ],
)
def test_unsupported_formats_are_not_acceptable(with_api: RunWithApi, accepted, message):
    async def main(api: Api) -> None:
        rejected = await api.json("GET", CONFIG_MAPS, headers={"accept": accepted}, status=406)
        assert (rejected["reason"], rejected["message"]) == ("NotAcceptable", message)

    with_api(main)


def test_the_metadata_of_a_list_cannot_be_read_from_one_object(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a"), status=201)
        accept = {"accept": f"{JSON};as=PartialObjectMetadataList;{META}"}
        for path, kind in ((f"{CONFIG_MAPS}/a", "core.ConfigMap"), ("/apis/apps/v1/deployments", None)):
            response = await api.json("GET", path, headers=accept, status=200 if kind is None else 406)
            if kind is not None:
                assert response["message"] == (
                    f"you requested PartialObjectMetadataList, but the requested object is not a list (*{kind})"
                )

    with_api(main)


def test_watches_have_no_yaml(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        rejected = await api.request("GET", CONFIG_MAPS, headers={"accept": YAML}, watch="true")
        assert (rejected.status, rejected.content_type) == (406, YAML)
        message = f"only the following media types are accepted: {JSON};stream=watch, {PROTOBUF};stream=watch"
        assert yaml.safe_load(rejected.body)["message"] == message

    with_api(main)
