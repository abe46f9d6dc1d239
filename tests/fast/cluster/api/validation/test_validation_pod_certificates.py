"""Tests the validation of ClusterTrustBundles and PodCertificateRequests."""

import base64
from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.serialization import Encoding

from k8sfromscratch.api.registry import CLUSTER_TRUST_BUNDLES, POD_CERTIFICATE_REQUESTS, PODS
from k8sfromscratch.api.validation import validate_create, validate_update
from k8sfromscratch.component_base.tls import pki

NOW = datetime(2026, 1, 1, tzinfo=UTC)


def authority(name="ca", *, ca=True):
    key = pki.make_key()
    spec = pki.Spec(name, usages=(), ca=True) if ca else pki.Spec(name, usages=("client",))
    signer = None if ca else pki.Authority(pki.issue(pki.Spec("ca", usages=(), ca=True), key, None, NOW), key)
    return pki.certificate_pem(pki.issue(spec, key, signer, NOW)).decode()


def bundle(name, pem, **spec):
    return {"metadata": {"name": name}, "spec": {"trustBundle": pem, **spec}}


def causes(resource, obj):
    return [(cause.field, cause.message) for cause in validate_create(resource, obj)]


def test_invalid_trust_bundles_are_rejected() -> None:
    pem = authority()
    assert causes(CLUSTER_TRUST_BUNDLES, bundle("all", pem)) == []
    assert causes(CLUSTER_TRUST_BUNDLES, bundle("example.com:foo:v1", pem, signerName="example.com/foo")) == []
    assert (
        validate_create(CLUSTER_TRUST_BUNDLES, bundle("v1", pem, signerName="example.com/foo"))[0].field
        == "metadata.name"
    )
    assert validate_create(CLUSTER_TRUST_BUNDLES, bundle("a:b", pem))[0].field == "metadata.name"
    changed = validate_update(
        CLUSTER_TRUST_BUNDLES, bundle("example.com:foo:v1", pem, signerName="example.com/foo"), bundle("x", pem)
    )
    assert "spec.signerName" in [cause.field for cause in changed]


def test_trust_anchors_can_have_windows_line_ends() -> None:
    assert causes(CLUSTER_TRUST_BUNDLES, bundle("all", authority().replace("\n", "\r\n"))) == []


def test_updates_keep_trust_anchors_of_an_earlier_release() -> None:
    stored = bundle("all", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
    labeled = {**stored, "metadata": {"name": "all", "labels": {"a": "b"}}}
    assert validate_update(CLUSTER_TRUST_BUNDLES, labeled, stored) == []


@pytest.mark.parametrize(
    ("pem", "why"),
    [
        ("", "at least one trust anchor must be provided"),
        ("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", "does not parse as X.509"),
        (authority(ca=False), "entry 0 does not have the CA bit set"),
        (authority() * 2, "duplicate trust anchor (indices [0 1])"),
        (authority().replace("CERTIFICATE", "X"), "entry 0 has bad block type: X"),
        (authority().replace("-----\n", "-----\na: b\n\n", 1), "entry 0 has PEM block headers"),
    ],
)
def test_invalid_trust_anchors_are_rejected(pem, why):
    ((field, message),) = causes(CLUSTER_TRUST_BUNDLES, bundle("all", pem))
    assert field == "spec.trustBundle" and why in message


def request(key=None, **changes):
    key = key or ed25519.Ed25519PrivateKey.generate()
    digest = None if isinstance(key, ed25519.Ed25519PrivateKey) else hashes.SHA256()
    stub = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([])).sign(key, digest)
    spec = {
        "signerName": "example.com/foo",
        "podName": "p",
        "podUID": "1",
        "serviceAccountName": "default",
        "serviceAccountUID": "2",
        "nodeName": "n",
        "nodeUID": "3",
        "maxExpirationSeconds": 86400,
        "stubPKCS10Request": base64.b64encode(stub.public_bytes(Encoding.DER)).decode(),
    }
    return {"metadata": {"name": "r", "namespace": "default"}, "spec": {**spec, **changes}}


def test_pod_certificate_requests() -> None:
    assert causes(POD_CERTIFICATE_REQUESTS, request()) == []
    assert causes(POD_CERTIFICATE_REQUESTS, request(ec.generate_private_key(ec.SECP384R1()))) == []


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"maxExpirationSeconds": 60}, "spec.maxExpirationSeconds"),
        ({"maxExpirationSeconds": 90000, "signerName": "kubernetes.io/x"}, "spec.maxExpirationSeconds"),
        ({"podUID": ""}, "spec.podUID"),
        ({"stubPKCS10Request": "AAAA"}, "spec.stubPKCS10Request"),
        ({"signerName": "foo"}, "spec.signerName"),
    ],
)
def test_invalid_pod_certificate_requests_are_rejected(changes, field):
    assert [found for found, _ in causes(POD_CERTIFICATE_REQUESTS, request(**changes))] == [field]


def test_a_weak_curve_is_rejected() -> None:
    ((field, message),) = causes(POD_CERTIFICATE_REQUESTS, request(ec.generate_private_key(ec.SECP256K1())))
    assert field == "spec.stubPKCS10Request" and "must use curve" in message


def projected(**source):
    spec = {
        "containers": [{"name": "c", "image": "i", "imagePullPolicy": "Always", "terminationMessagePolicy": "File"}],
        "volumes": [{"name": "v", "projected": {"sources": [source]}}],
        "restartPolicy": "Always",
        "dnsPolicy": "Default",
    }
    found = causes(PODS, {"metadata": {"name": "p", "namespace": "n"}, "spec": spec})
    return [(field.removeprefix("spec.volumes[0].projected.sources[0]."), message) for field, message in found]


@pytest.mark.parametrize(
    ("source", "field", "message"),
    [
        ({"name": "a", "signerName": "b.c/d"}, "", "only one of name and signerName may be used"),
        ({}, "", "either name or signerName must be specified"),
        ({"name": "a", "labelSelector": {}}, ".labelSelector", "labelSelector must be unset if name is specified"),
        ({"name": "a:b"}, ".name", 'ClusterTrustBundle without signer name must not have ":" in its name'),
        ({"name": "a", "path": "../x"}, ".path", "must not contain '..'"),
    ],
)
def test_projected_trust_bundles(source, field, message):
    assert projected(clusterTrustBundle={"name": "all", "path": "a"}) == []
    assert projected(clusterTrustBundle={"signerName": "b.c/d", "path": "a", "labelSelector": {}}) == []
    ((found_field, found),) = projected(clusterTrustBundle={"path": "a", **source})
    assert found_field == f"clusterTrustBundle{field}" and found.endswith(message)


@pytest.mark.parametrize(
    ("source", "field", "message"),
    [
        ({"keyType": "RSA2048"}, ".keyType", 'supported values: "ECDSAP256"'),
        ({"maxExpirationSeconds": 60}, ".maxExpirationSeconds", "maxExpirationSeconds must be >= 3600"),
        ({"maxExpirationSeconds": 92 * 86400}, ".maxExpirationSeconds", "maxExpirationSeconds must be <= 7862400"),
        ({"keyPath": ""}, "", "specify at least one of credentialBundlePath, keyPath, and certificateChainPath"),
    ],
)
def test_projected_certificates(source, field, message):
    good = {"signerName": "b.c/d", "keyType": "ED25519", "keyPath": "k"}
    assert projected(podCertificate=good) == []
    ((found_field, found),) = projected(podCertificate={**good, **source})
    assert found_field == f"podCertificate{field}" and message in found
