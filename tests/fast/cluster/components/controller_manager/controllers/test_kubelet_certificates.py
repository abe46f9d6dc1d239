"""Certificate rotation of a kubelet with the real apiserver and the controllers that approve and sign."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509

from k8sfromscratch.api.registry import CERTIFICATE_SIGNING_REQUESTS, CLUSTER_ROLE_BINDINGS
from k8sfromscratch.client.kubeconfig import Access, transport_for
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.components.controller_manager.signer import Signer
from k8sfromscratch.components.kubelet.node.certificates import (
    Rotation,
    rotated_client,
    rotated_server,
    store_pem,
    with_stored_certificate,
)
from k8sfromscratch.core.identity.access import UserInfo

NODE = UserInfo("system:node:n1", ("system:nodes", "system:authenticated"))
LIFE = timedelta(hours=1)
"""Lifetime of each certificate. It is also valid for five minutes before it is issued."""


@pytest.fixture
def authority(tmp_path):
    key = pki.make_key()
    ca = pki.issue(
        pki.Spec("ca", usages=(), ca=True, validity=timedelta(days=36500)), key, None, datetime(2000, 1, 1, tzinfo=UTC)
    )
    pki.write(tmp_path / "ca.crt", pki.certificate_pem(ca), pki.CERT_MODE)
    pki.write(tmp_path / "ca.key", pki.key_pem(key), pki.KEY_MODE)
    return pki.Authority(ca, key), Options(
        controllers=("serviceaccount", "csrapproving", "csrsigning", "csrcleaner"),
        signer=Signer(str(tmp_path / "ca.crt"), str(tmp_path / "ca.key"), duration_s=LIFE.total_seconds()),
    )


def given(authority, now, **spec) -> tuple[bytes, bytes]:
    """Returns a certificate and its key as PEM."""
    key = pki.make_key()
    certificate = pki.issue(pki.Spec("system:node:n1", ("system:nodes",), validity=LIFE, **spec), key, authority, now)
    return pki.certificate_pem(certificate), pki.key_pem(key)


def serial(path) -> int:
    certificate, key = pki.read_certificate(path), pki.read_key(path)
    assert certificate is not None and key is not None
    assert certificate.public_key() == key.public_key()
    return certificate.serial_number


@pytest.mark.default_objects
def test_a_client_certificate_is_renewed_repeatedly(play, authority, tmp_path):
    ca, options = authority
    wanted = rotated_client(tmp_path, "n1")

    async def story(cluster):
        role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole"}
        role["name"] = "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient"
        subject = {"kind": "Group", "apiGroup": "rbac.authorization.k8s.io", "name": "system:nodes"}
        await cluster.apply(CLUSTER_ROLE_BINDINGS, "rotate", roleRef=role, subjects=[subject])
        store_pem(wanted.path, *given(ca, cluster.env.clock.now()), cluster.env.clock.now())
        rotated = Rotation(cluster.acting_as(NODE), cluster.env, wanted)
        rotation = asyncio.create_task(rotated.run())
        seen = [serial(wanted.path)]
        await asyncio.sleep(40 * 60)
        assert serial(wanted.path) == seen[0], "it still has more than 30 % of its life"
        for minutes in (15, 55):
            await asyncio.sleep(minutes * 60)
            assert serial(wanted.path) not in seen
            seen.append(serial(wanted.path))
            assert 0 < rotated.ttl_s() < LIFE.total_seconds()
        assert rotated.failure_count() == 0
        rotation.cancel()

    play(story, nodes=0, options=options)


def test_a_serving_certificate_needs_the_approval_of_an_administrator(play, authority, tmp_path):
    ca, options = authority
    wanted = rotated_server(tmp_path, "n1", "n1.example", ("10.0.0.1",))

    async def story(cluster):
        store_pem(wanted.path, *given(ca, cluster.env.clock.now()), cluster.env.clock.now())
        first = serial(wanted.path)
        rotated = Rotation(cluster.acting_as(NODE), cluster.env, wanted)
        rotation = asyncio.create_task(rotated.run())
        await asyncio.sleep(600)
        assert rotated.failure_count() == 0
        await asyncio.sleep(600)
        assert rotated.failure_count() == 1, "a request that nobody approves is reported"
        (request,) = await cluster.every(CERTIFICATE_SIGNING_REQUESTS)
        assert serial(wanted.path) == first, "its names are missing, but nobody has approved the request"
        request["status"] = {"conditions": [{"type": "Approved", "status": "True", "reason": "KubectlApprove"}]}
        await cluster.client.update(CERTIFICATE_SIGNING_REQUESTS, request, subresource="approval")
        await asyncio.sleep(120)
        certificate = pki.read_certificate(wanted.path)
        assert certificate is not None and serial(wanted.path) != first
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        assert names.get_values_for_type(x509.DNSName) == ["n1.example"]
        rotation.cancel()

    play(story, nodes=0, options=options)


@pytest.mark.default_objects
def test_a_damaged_certificate_is_replaced_despite_an_unavailable_apiserver(play, authority, tmp_path, monkeypatch):
    _, options = authority
    wanted = rotated_server(tmp_path, "n1", "n1.example", ())
    wanted.path.write_bytes(b"damaged")

    async def story(cluster):
        client = cluster.acting_as(NODE)
        read, outage = client.get, True

        async def get(*arguments):
            if outage:
                raise TransportError("connection refused")
            return await read(*arguments)

        monkeypatch.setattr(client, "get", get)
        rotated = Rotation(client, cluster.env, wanted)
        rotation = asyncio.create_task(rotated.run())
        await asyncio.sleep(300)
        outage = False
        (request,) = await cluster.every(CERTIFICATE_SIGNING_REQUESTS)
        request["status"] = {"conditions": [{"type": "Approved", "status": "True", "reason": "KubectlApprove"}]}
        await cluster.client.update(CERTIFICATE_SIGNING_REQUESTS, request, subresource="approval")
        await asyncio.sleep(120)
        assert serial(wanted.path)
        assert rotated.failure_count() == 0
        rotation.cancel()

    play(story, nodes=0, options=options)


def test_a_denied_request_is_reported_as_a_failure(play, authority, tmp_path):
    _, options = authority
    wanted = rotated_server(tmp_path, "n1", "n1.example", ())

    async def story(cluster):
        rotated = Rotation(cluster.acting_as(NODE), cluster.env, wanted)
        rotation = asyncio.create_task(rotated.run())
        await asyncio.sleep(5)
        (request,) = await cluster.every(CERTIFICATE_SIGNING_REQUESTS)
        request["status"] = {"conditions": [{"type": "Denied", "status": "True", "reason": "KubectlDeny"}]}
        await cluster.client.update(CERTIFICATE_SIGNING_REQUESTS, request, subresource="approval")
        await asyncio.sleep(30)
        assert rotated.failure_count() == 1
        assert len(await cluster.every(CERTIFICATE_SIGNING_REQUESTS)) == 2, "the kubelet asks again"
        rotation.cancel()

    play(story, nodes=0, options=options)


def test_the_client_uses_the_stored_certificate(authority, tmp_path):
    now = datetime.now(UTC)
    certificate, key = given(authority[0], now)
    access = with_stored_certificate(
        Access("https://127.0.0.1:1", cert_data=certificate, key_data=key), tmp_path / "pair.pem", now
    )
    assert access.cert_files == TlsFiles(str(tmp_path / "pair.pem"), str(tmp_path / "pair.pem"))
    assert (tmp_path / "pair.pem").stat().st_mode & 0o777 == 0o600
    transport_for(access)  # checks that certificate and key match


def test_the_newer_certificate_is_used_at_start(authority, tmp_path):
    ca, _ = authority
    now = datetime(2026, 1, 1, tzinfo=UTC)
    old, new = given(ca, now), given(ca, now + timedelta(minutes=10))
    path = tmp_path / "pair.pem"
    serials = []
    for pair, at in (
        (old, now),
        (new, now + timedelta(minutes=10)),
        (old, now + timedelta(minutes=20)),
        (old, now + timedelta(hours=2)),
    ):
        store_pem(path, *pair, at)
        serials.append(serial(path))
    assert serials[1] == serials[2], "the stored certificate is newer"
    assert serials[0] == serials[3] != serials[1], "the stored certificate has expired"
    path.write_bytes(b"damaged")
    store_pem(path, *old, now)
    assert serial(path) == serials[0]
