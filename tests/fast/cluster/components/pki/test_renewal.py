"""Workers and masters renew their certificates, with a real apiserver on virtual time."""

import asyncio
import base64
import json
import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from k8sfromscratch.api.registry import CERTIFICATE_SIGNING_REQUESTS, CONFIG_MAPS, NODES
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.pki.renewal import answer_requests, renew_by_requests, renew_with_keys, report_expiries
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from k8sfromscratch.core.lifecycle import renewal
from tests.support.cluster.apiserver.fixtures import ServeApi
from tests.support.faults.virtual import run_virtual

LIFE = timedelta(hours=3)
NODE = UserInfo("system:node:a", ("system:nodes", "system:authenticated"))


def make_authority() -> pki.Authority:
    key, spec = pki.make_key(), pki.Spec("ca", usages=(), ca=True, validity=timedelta(days=36500))
    return pki.Authority(pki.issue(spec, key, None, datetime(2000, 1, 1, tzinfo=UTC)), key)


CA = make_authority()


def install(directory: Path, now: datetime, user: str = NODE.name) -> None:
    """Writes a serving certificate of `user`, and the kubeconfig of kube-proxy."""
    key = pki.make_key()
    serving = pki.issue(pki.Spec(user, dns_names=("a",), usages=("server",), validity=LIFE), key, CA, now)
    pki.write(directory / "pki/ca.crt", pki.certificate_pem(CA.certificate), 0o644)
    pki.write(directory / "pki/kubelet.crt", pki.certificate_pem(serving) + pki.certificate_pem(CA.certificate), 0o644)
    pki.write(directory / "pki/kubelet.key", pki.key_pem(key), 0o600)
    proxy = pki.certificate_pem(pki.issue(pki.Spec("system:kube-proxy", validity=LIFE), key, CA, now))
    data = [base64.b64encode(each).decode() for each in (proxy, pki.key_pem(key))]
    text = f"users:\n- user:\n    client-certificate-data: {data[0]}\n    client-key-data: {data[1]}\n"
    pki.write(directory / "kube-proxy.kubeconfig", text.encode(), 0o600)


def describe(directory: Path) -> tuple[list[datetime], list[tuple[str, int]]]:
    """Returns the ends of the certificates, and all else that the files contain."""
    files = [directory / "pki/kubelet.crt", directory / "kube-proxy.kubeconfig"]
    ends = [held.not_valid_after_utc for file in files if (held := renewal.find_certificate(file.read_text()))]
    return ends, [(renewal.hash_without_dates(file.read_text()), file.stat().st_mode) for file in files]


def test_a_worker_renews_in_the_last_third_and_changes_only_dates(api_server: ServeApi, tmp_path: Path) -> None:
    async def main(env: Env) -> None:
        async with api_server(env) as api:
            node = Client(DirectTransport(api.server.handle, NODE))
            install(tmp_path, env.clock.now())
            ends, rest = describe(tmp_path)
            await asyncio.sleep(119 * 60)
            await renew_by_requests(node, tmp_path, LIFE, env.clock, 60)
            assert describe(tmp_path) == (ends, rest)
            await asyncio.sleep(120)
            with pytest.raises(pki.PkiError, match="no master has answered within 60 s"):
                await renew_by_requests(node, tmp_path, LIFE, env.clock, 60)
            renewing = asyncio.create_task(renew_by_requests(node, tmp_path, LIFE, env.clock, 60))
            await asyncio.sleep(10)
            end = (env.clock.now() + LIFE).replace(microsecond=0)
            await asyncio.gather(*(answer_requests(api.client, [CA], LIFE, env.clock.now()) for _ in range(2)))
            await renewing
            assert describe(tmp_path) == ([end, end], rest)
            await api.client.create(NODES, {"metadata": {"name": "a"}})
            await report_expiries(node, "a", tmp_path)
            reported = json.loads((await api.client.get(NODES, "a"))["metadata"]["annotations"][renewal.EXPIRIES])
            assert [datetime.fromisoformat(each) for each in reported.values()] == [end, end]

    run_virtual(main)


def test_a_master_denies_the_certificate_of_another_node(api_server: ServeApi, tmp_path: Path) -> None:
    async def main(env: Env) -> None:
        async with api_server(env) as api:
            install(tmp_path, env.clock.now() - LIFE * 0.9, "system:node:b")
            node = Client(DirectTransport(api.server.handle, NODE))
            renewing = asyncio.create_task(renew_by_requests(node, tmp_path, LIFE, env.clock, 60))
            await asyncio.sleep(1)
            await answer_requests(api.client, [CA], LIFE, env.clock.now())
            with pytest.raises(pki.PkiError, match=r"kubelet.crt: .* Denied: the certificate does not belong"):
                await renewing
            requests = (await api.client.list(CERTIFICATE_SIGNING_REQUESTS))["items"]
            assert sorted("certificate" in each["status"] for each in requests) == [False, True]

    run_virtual(main)


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ({"user": "jane"}, "jane is not a node"),
        ({"groups": []}, "is not a node"),
        ({"subject": "kubernetes-admin"}, "does not belong to"),
        ({"authority": make_authority()}, "no certificate of the cluster's CA"),
        ({"age": LIFE * 2}, "has expired"),
        ({"key": pki.make_key()}, "not signed with the certificate's key"),
    ],
)
def test_a_node_obtains_only_what_it_holds(change: dict, said: str) -> None:
    def check(**given: object) -> None:
        own_key, now = pki.make_key(), datetime(2026, 1, 1, tzinfo=UTC)
        usual = {"user": NODE.name, "groups": NODE.groups, "subject": NODE.name, "authority": CA, "key": own_key}
        values: dict = usual | {"age": timedelta(0)} | given
        held = pki.issue(pki.Spec(values["subject"], validity=LIFE), own_key, values["authority"], now - values["age"])
        request = {
            "metadata": {"annotations": {renewal.HELD: pki.certificate_pem(held).decode()}},
            "spec": {"username": values["user"], "groups": values["groups"]},
        }
        proof = x509.load_pem_x509_csr(pki.request_pem(pki.Spec("renewal"), values["key"]))
        assert renewal.check_request(request, proof, [CA.certificate], now) == held

    check()
    with pytest.raises(renewal.NotRenewable, match=said):
        check(**change)


def test_a_master_renews_expired_certificates_but_none_of_another_ca(tmp_path: Path) -> None:
    async def main(env: Env) -> None:
        install(tmp_path, env.clock.now() - 2 * LIFE)
        ends, rest = describe(tmp_path)
        renew_with_keys(tmp_path, [make_authority()], LIFE, env.clock)
        assert describe(tmp_path) == (ends, rest)
        renew_with_keys(tmp_path, [CA], LIFE, env.clock)
        assert describe(tmp_path) == ([end + 2 * LIFE for end in ends], rest)

    run_virtual(main)


def test_a_malformed_request_blocks_no_others(api_server: ServeApi, tmp_path: Path) -> None:
    unknown_version = CA.certificate.public_bytes(Encoding.DER).replace(
        b"\xa0\x03\x02\x01\x02", b"\xa0\x03\x02\x01\x03", 1
    )
    proof = base64.b64encode(pki.request_pem(pki.Spec("renewal"), pki.make_key())).decode()
    spec = {"request": proof, "signerName": renewal.SIGNER, "usages": ["digital signature"]}

    async def main(env: Env) -> None:
        async def refuse_one(request: Request) -> Response | Upgrade:
            return Response(413) if "/a-too-large/" in request.path else await api.server.handle(request)

        async with api_server(env) as api:
            node = Client(DirectTransport(api.server.handle, NODE))
            for name, held in (("a-too-large", ""), ("b-version", ssl.DER_cert_to_PEM_cert(unknown_version))):
                metadata = {"name": name, "annotations": {renewal.HELD: held}}
                await node.create(CERTIFICATE_SIGNING_REQUESTS, {"metadata": metadata, "spec": spec})
            install(tmp_path, env.clock.now() - LIFE * 0.9)
            renewing = asyncio.create_task(renew_by_requests(node, tmp_path, LIFE, env.clock, 60))
            await asyncio.sleep(1)
            await answer_requests(Client(DirectTransport(refuse_one, LOOPBACK)), [CA], LIFE, env.clock.now())
            await renewing
            denied = await api.client.get(CERTIFICATE_SIGNING_REQUESTS, "b-version")
            assert denied["status"]["conditions"][0]["type"] == "Denied"

    run_virtual(main)


@pytest.mark.parametrize(
    ("ago_s", "exception", "is_signed"),
    [(0, "", False), (0, " other", False), (0, " own", True), (3600, "", True)],
    ids=["revoked", "replaced", "the successor", "a later machine"],
)
def test_a_revocation_ends_pending_renewals(api_server: ServeApi, tmp_path: Path, ago_s, exception, is_signed) -> None:
    user = UserInfo(NODE.name, NODE.groups, extra={"authentication.kubernetes.io/credential-id": ("X509SHA256=own",)})

    async def main(env: Env) -> None:
        async with api_server(env) as api:
            install(tmp_path, env.clock.now() - LIFE * 0.9)
            with pytest.raises(pki.PkiError, match="no master has answered"):
                await renew_by_requests(Client(DirectTransport(api.server.handle, user)), tmp_path, LIFE, env.clock, 1)
            entry = format_time(env.clock.now() - timedelta(seconds=ago_s)) + exception
            revoked = {"metadata": {"name": "revoked-nodes", "namespace": "kube-system"}, "data": {"a": entry}}
            await api.client.create(CONFIG_MAPS, revoked)
            await answer_requests(api.client, [CA], LIFE, env.clock.now())
            requests = (await api.client.list(CERTIFICATE_SIGNING_REQUESTS))["items"]
            assert ["certificate" in each["status"] for each in requests] == [is_signed] * 2

    run_virtual(main)
