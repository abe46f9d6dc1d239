"""Tests v1beta1 and v1beta2 of resource.k8s.io, which --runtime-config turns on."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from k8sfromscratch.api.encoding.protobuf_encode import encode_envelope
from k8sfromscratch.api.schema.beta_versions import RESOURCES
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver import app
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.identity.security_flags import from_flags
from k8sfromscratch.components.apiserver.server import ApiServer, ApiServerOptions
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.cluster.apiserver.fixtures import Api
from tests.support.faults.virtual import run_virtual

GROUP = "/apis/resource.k8s.io"
CLAIMS, SLICES = "namespaces/default/resourceclaims", "resourceslices"
TEMPLATES = "namespaces/default/resourceclaimtemplates"
APPLY, MERGE = "application/apply-patch+yaml", "application/merge-patch+json"
EXACT = {"deviceClassName": "gpu", "adminAccess": False, "allocationMode": "ExactCount", "count": 1}
REQUESTS: dict[str, Any] = {
    "v1": {"name": "a", "exactly": EXACT},
    "v1beta2": {"name": "a", "exactly": EXACT},
    "v1beta1": {"name": "a", **EXACT},
}
ATTRIBUTES = {"attributes": {"memory": {"int": 0}}}
DEVICES: dict[str, Any] = {
    "v1": {"name": "gpu-0", **ATTRIBUTES},
    "v1beta2": {"name": "gpu-0", **ATTRIBUTES},
    "v1beta1": {"name": "gpu-0", "basic": ATTRIBUTES},
}


def run(test: Callable[[Api], Awaitable[None]]) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        server = ApiServer(storage, env, ApiServerOptions(betas=RESOURCES))
        await server.start()
        await test(Api(server, Client(DirectTransport(server.handle, LOOPBACK)), storage))
        await server.stop()
        await storage.close()

    run_virtual(main)


def build_claim(version: str, name: str = "a", **more: Any) -> dict[str, Any]:
    return {
        "apiVersion": f"resource.k8s.io/{version}",
        "kind": "ResourceClaim",
        "metadata": {"name": name},
        "spec": {"devices": {"requests": [{**REQUESTS[version], **more}]}},
    }


def build_slice(version: str) -> dict[str, Any]:
    pool = {"name": "a", "generation": 1, "resourceSliceCount": 1}
    return {
        "metadata": {"name": "a"},
        "spec": {"driver": "a.example.com", "nodeName": "n", "pool": pool, "devices": [DEVICES[version]]},
    }


@pytest.mark.parametrize("version", ["v1", "v1beta1", "v1beta2"])
def test_each_version_shows_the_objects_of_all_others(version: str) -> None:
    async def main(api: Api) -> None:
        template = {"metadata": {"name": "a"}, "spec": {"spec": build_claim(version)["spec"]}}
        await api.json("POST", f"{GROUP}/{version}/{CLAIMS}", build_claim(version), status=201)
        await api.json("POST", f"{GROUP}/{version}/{TEMPLATES}", template, status=201)
        await api.json("POST", f"{GROUP}/{version}/{SLICES}", build_slice(version), status=201)
        for other, request in REQUESTS.items():
            claim = await api.json("GET", f"{GROUP}/{other}/{CLAIMS}/a", status=200)
            assert claim["apiVersion"] == f"resource.k8s.io/{other}"
            assert claim["spec"] == {"devices": {"requests": [request]}}
            (listed,) = (await api.json("GET", f"{GROUP}/{other}/{SLICES}", status=200))["items"]
            assert listed["spec"]["devices"] == [DEVICES[other]]
            async with api.watch(f"{GROUP}/{other}/{SLICES}") as events:
                assert (await events.next())["object"]["spec"] == listed["spec"]
            # The spec cannot change, so that the server would reject a lossy conversion.
            claim["metadata"]["labels"] = {"written": other}
            await api.json("PUT", f"{GROUP}/{other}/{CLAIMS}/a", claim, status=200)

    run(main)


def test_alternatives_of_a_request_are_converted() -> None:
    async def main(api: Api) -> None:
        first = {"name": "big", "deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 2}
        claim = build_claim("v1beta1")
        claim["spec"]["devices"]["requests"] = [{"name": "a", "firstAvailable": [first]}]
        await api.json("POST", f"{GROUP}/v1beta1/{CLAIMS}", claim, status=201)
        for version in REQUESTS:
            spec = (await api.json("GET", f"{GROUP}/{version}/{CLAIMS}/a", status=200))["spec"]
            assert spec == claim["spec"]

    run(main)


def test_patches_use_the_fields_of_their_version() -> None:
    async def main(api: Api) -> None:
        path = f"{GROUP}/v1beta1/{SLICES}/a"
        await api.json("POST", f"{GROUP}/v1/{SLICES}", build_slice("v1"), status=201)
        change = {"spec": {"devices": [{"name": "gpu-1", "basic": {}}]}}
        await api.json("PATCH", path, change, headers={"content-type": MERGE}, status=200)
        assert (await api.json("GET", f"{GROUP}/v1/{SLICES}/a"))["spec"]["devices"] == [{"name": "gpu-1"}]
        applied = await api.json(
            "PATCH",
            f"{GROUP}/v1beta1/{CLAIMS}/b",
            build_claim("v1beta1", "b"),
            headers={"content-type": APPLY},
            fieldManager="a",
            status=201,
        )
        assert applied["spec"]["devices"]["requests"] == [REQUESTS["v1beta1"]]

    run(main)


def test_errors_and_discovery_name_the_requested_version() -> None:
    async def main(api: Api) -> None:
        wrong = await api.json(
            "POST", f"{GROUP}/v1beta1/{CLAIMS}", build_claim("v1beta1", exactly=EXACT), fieldValidation="Strict"
        )
        assert 'unknown field "spec.devices.requests[0].exactly"' in wrong["message"]
        group = await api.json("GET", GROUP)
        assert [entry["version"] for entry in group["versions"]] == ["v1", "v1beta2", "v1beta1"]
        assert group["preferredVersion"]["version"] == "v1"
        served = await api.json("GET", f"{GROUP}/v1beta1", status=200)
        assert "devicetaintrules" not in {resource["name"] for resource in served["resources"]}
        document = await api.json("GET", "/openapi/v3/apis/resource.k8s.io/v1beta1", status=200)
        schemas = document["components"]["schemas"]
        assert schemas["io.k8s.api.resource.v1beta1.Device"]["properties"].keys() == {"name", "basic"}
        assert "definitions" in await api.json("GET", "/openapi/v2", status=200)

    run(main)


def test_tables_have_the_columns_of_the_stable_version() -> None:
    async def main(api: Api) -> None:
        accept = {"accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
        await api.json("POST", f"{GROUP}/v1/{SLICES}", build_slice("v1"), status=201)
        tables = [await api.json("GET", f"{GROUP}/{version}/{SLICES}", headers=accept) for version in REQUESTS]
        assert [table["rows"][0]["cells"][:4] for table in tables] == [["a", "n", "a.example.com", "a"]] * 3

    run(main)


def test_answers_warn_of_the_end_of_a_version() -> None:
    async def main(api: Api) -> None:
        answer = await api.request("GET", f"{GROUP}/v1beta1/{CLAIMS}")
        warning = "resource.k8s.io/v1beta1 ResourceClaim is deprecated in v1.35+, unavailable in v1.38+"
        assert answer.headers["Warning"] == f'299 - "{warning}"'
        assert "Warning" not in (await api.request("GET", f"{GROUP}/v1beta2/devicetaintrules")).headers

    run(main)


def test_beta_versions_have_no_protobuf() -> None:
    async def main(api: Api) -> None:
        protobuf = "application/vnd.kubernetes.protobuf"
        response = await api.request(
            "GET", f"{GROUP}/v1beta1/{CLAIMS}", headers={"accept": f"{protobuf},application/json"}
        )
        assert (response.status, response.content_type) == (200, "application/json")
        body = encode_envelope("resource.k8s.io/v1beta1", "ResourceClaim", b"")
        await api.json("POST", f"{GROUP}/v1beta1/{CLAIMS}", body, headers={"content-type": protobuf}, status=400)

    run(main)


def test_entries_of_a_resource_have_priority_over_those_of_its_version() -> None:
    def select(config: str) -> list[str]:
        env = Env()
        flags = ApiServerFlags.parse(["--etcd-servers=http://127.0.0.1:1", f"--runtime-config={config}"])
        options = app.build_options(flags, env, from_flags(flags, env, address="127.0.0.1:1"))
        return [resource.path() for resource in options.betas]

    version = "resource.k8s.io/v1beta1"
    assert select("api/beta=false") == select(f"{version}=false") == []
    assert select(f"{version}/resourceclaims=true") == [f"/apis/{version}/resourceclaims"]
    assert select(f"{version}=true,{version}/resourceclaims=false") == [
        f"/apis/{version}/{plural}" for plural in ("deviceclasses", "resourceclaimtemplates", "resourceslices")
    ]
