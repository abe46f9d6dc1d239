"""Tests the subresource `approval` of CertificateSigningRequests. A decision is final."""

import base64

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from k8sfromscratch.component_base.tls import pki
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

PATH = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
APPROVED = {"type": "Approved", "status": "True", "reason": "Test"}
DENIED = {**APPROVED, "type": "Denied"}


async def create_request(api: Api, signer="example.com/mine"):
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "jane")])
    pem = (
        x509.CertificateSigningRequestBuilder()
        .subject_name(name)
        .sign(pki.make_key(), hashes.SHA256())
        .public_bytes(serialization.Encoding.PEM)
    )
    spec = {"signerName": signer, "request": base64.b64encode(pem).decode(), "usages": ["client auth"]}
    return await api.json(
        "POST", PATH, {"metadata": {"name": "r"}, "spec": spec, "status": {"conditions": [APPROVED]}}, status=201
    )


async def put(api: Api, part, old, new, **more):
    return await api.json("PUT", f"{PATH}/r/{part}", {**old, "status": new}, **more)


def test_approval_and_signing_need_different_permissions(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        request = await create_request(api)
        assert "status" not in request or not request["status"].get("conditions")
        rejected = await put(api, "status", request, {"conditions": [APPROVED]}, status=422)
        assert [cause["message"] for cause in rejected["details"]["causes"]] == [
            'Forbidden: updates may not add a condition of type "Approved"'
        ]
        approved = await put(api, "approval", request, {"conditions": [APPROVED]}, status=200)
        changed = {**approved["status"]["conditions"][0], "message": "by somebody else"}
        await put(api, "status", approved, {"conditions": [changed]}, status=422)
        failed = {"type": "Failed", "status": "True"}
        signed = await put(
            api,
            "status",
            approved,
            {"conditions": [*approved["status"]["conditions"], failed], "certificate": "Y2VydA=="},
        )
        assert signed["kind"] == "CertificateSigningRequest", signed
        await put(api, "status", signed, {**signed["status"], "certificate": "b3RoZXI="}, status=422)

    with_api(test)


def test_a_decision_cannot_change(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        request = await create_request(api)
        denied = await put(api, "approval", request, {"conditions": [DENIED]}, status=200)
        for conditions in ([], [APPROVED], [*denied["status"]["conditions"], APPROVED]):
            await put(api, "approval", denied, {"conditions": conditions}, status=422)
        await put(api, "approval", denied, {"conditions": [{**DENIED, "status": "False"}]}, status=422)

    with_api(test)


def test_an_approval_can_change_metadata(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        request = await create_request(api)
        request["metadata"]["annotations"] = {"by": "jane"}
        approved = await put(api, "approval", request, {"conditions": [APPROVED]}, status=200)
        assert approved["metadata"]["annotations"] == {"by": "jane"}

    with_api(test)
