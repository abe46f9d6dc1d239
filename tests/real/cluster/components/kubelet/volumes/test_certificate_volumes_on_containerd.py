"""Projected volumes with trust bundles, and with a key and a certificate for the pod."""

import base64
import contextlib
import ssl
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from k8sfromscratch.api.registry import CLUSTER_TRUST_BUNDLES, POD_CERTIFICATE_REQUESTS, SERVICE_ACCOUNTS
from k8sfromscratch.api.times import format_time

SIGNER = "example.com/pods"


class Authority:
    """A signer of the user: issues certificates that contain the pod's name."""

    def __init__(self):
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.certificate = self.sign("root", self.key.public_key(), is_authority=True)

    def sign(self, name, public_key, *, is_authority=False):
        now = datetime.now(UTC)
        names = [x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, cn)]) for cn in (name, "root")]
        return (
            x509.CertificateBuilder(names[1], names[0], public_key, x509.random_serial_number())
            .not_valid_before(now - timedelta(minutes=1))
            .not_valid_after(now + timedelta(hours=1))
            .add_extension(x509.BasicConstraints(is_authority, None), critical=True)
            .sign(self.key, hashes.SHA256())
        )

    async def answer(self, cluster):
        """Issues a certificate for the next request."""

        async def find():
            return [
                r
                for r in (await cluster.client.list(POD_CERTIFICATE_REQUESTS, "default"))["items"]
                if not (r.get("status") or {}).get("conditions")
            ]

        (request,) = await cluster.until(find)
        stub = x509.load_der_x509_csr(base64.b64decode(request["spec"]["stubPKCS10Request"]))
        certificate = self.sign(request["spec"]["podName"], stub.public_key())
        now = datetime.now(UTC)
        condition = {"type": "Issued", "status": "True", "reason": "Signed", "message": ""}
        status = {
            "certificateChain": encode(certificate),
            "notBefore": format_time(certificate.not_valid_before_utc),
            "notAfter": format_time(certificate.not_valid_after_utc),
            "beginRefreshAt": format_time(now + timedelta(minutes=30)),
            "conditions": [{**condition, "lastTransitionTime": format_time(now)}],
        }
        await cluster.client.update(POD_CERTIFICATE_REQUESTS, {**request, "status": status}, subresource="status")
        return request


def encode(certificate):
    return certificate.public_bytes(serialization.Encoding.PEM).decode()


def projected(*sources):
    return {
        "volumes": [{"name": "v", "projected": {"sources": list(sources)}}],
        "terminationGracePeriodSeconds": 1,
    }


CONTAINER = {"name": "app", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}


def test_a_pod_gets_the_trust_anchors_of_a_signer(run_story):
    async def story(cluster):
        anchors = [Authority().certificate for _ in range(2)]
        for number, (labels, signer) in enumerate((({"live": "yes"}, SIGNER), ({"live": "no"}, SIGNER), ({}, ""))):
            metadata = {"name": f"{signer.replace('/', ':')}:b{number}" if signer else "plain", "labels": labels}
            spec = {"trustBundle": encode(anchors[number % 2]), **({"signerName": signer} if signer else {})}
            await cluster.client.create(CLUSTER_TRUST_BUNDLES, {"metadata": metadata, "spec": spec})
        selected = {"signerName": SIGNER, "labelSelector": {"matchLabels": {"live": "yes"}}, "path": "live.pem"}
        every = {"signerName": SIGNER, "labelSelector": {}, "path": "all.pem"}
        optional = {"name": "none", "optional": True, "path": "none.pem"}
        sources = [{"clusterTrustBundle": s} for s in (selected, every, {"name": "plain", "path": "p.pem"}, optional)]
        await cluster.create("web", CONTAINER, **projected(*sources))
        await cluster.running("web")
        assert await cluster.exec("web", "cat", "/v/live.pem") == encode(anchors[0])
        assert await cluster.exec("web", "cat", "/v/p.pem") == encode(anchors[0])
        assert await cluster.exec("web", "cat", "/v/none.pem") == ""
        everything = await cluster.exec("web", "cat", "/v/all.pem")
        assert everything.count("BEGIN") == 2 and all(encode(a) in everything for a in anchors)

        await cluster.create("lost", CONTAINER, **projected({"clusterTrustBundle": {"name": "gone", "path": "a"}}))
        assert 'clustertrustbundle "gone" not found' in await cluster.event("lost", "FailedMount")

    run_story(story)


def test_a_volume_can_combine_a_hundred_trust_bundles(run_story):
    """More bundles than a page of a list or a batch of a watch."""

    async def story(cluster):
        anchors = [encode(Authority().certificate) for _ in range(120)]
        for number, anchor in enumerate(anchors):
            metadata = {"name": f"{SIGNER.replace('/', ':')}:b{number}"}
            spec = {"trustBundle": anchor, "signerName": SIGNER}
            await cluster.client.create(CLUSTER_TRUST_BUNDLES, {"metadata": metadata, "spec": spec})
        every = {"signerName": SIGNER, "labelSelector": {}, "path": "all.pem"}
        await cluster.create("web", CONTAINER, **projected({"clusterTrustBundle": every}))
        await cluster.running("web")
        end = "-----END CERTIFICATE-----\n"
        blocks = (await cluster.exec("web", "cat", "/v/all.pem")).split(end)
        assert sorted(block + end for block in blocks if block) == sorted(anchors)

    run_story(story)


def test_a_selector_without_bundles_prevents_the_start_unless_it_is_optional(run_story):
    async def story(cluster):
        metadata, spec = {"name": f"{SIGNER.replace('/', ':')}:b"}, {"trustBundle": encode(Authority().certificate)}
        await cluster.client.create(
            CLUSTER_TRUST_BUNDLES, {"metadata": metadata, "spec": {**spec, "signerName": SIGNER}}
        )
        # Without a label selector, a source selects nothing. An empty selector selects all bundles of the signer.
        none = {"signerName": SIGNER, "path": "none.pem"}
        other = {"signerName": SIGNER, "labelSelector": {"matchLabels": {"live": "yes"}}, "path": "other.pem"}
        sources = [{"clusterTrustBundle": {**source, "optional": True}} for source in (none, other)]
        await cluster.create("web", CONTAINER, **projected(*sources))
        await cluster.running("web")
        assert await cluster.exec("web", "cat", "/v/none.pem", "/v/other.pem") == ""
        for name, source in (("lost-1", none), ("lost-2", other)):
            await cluster.create(name, CONTAINER, **projected({"clusterTrustBundle": {**source, "optional": False}}))
            await cluster.event(name, "FailedMount")
            assert (await cluster.pod(name))["status"]["phase"] == "Pending"

    run_story(story)


def test_a_pod_gets_a_key_and_a_certificate(run_story):
    async def story(cluster):
        authority = Authority()
        source = {
            "signerName": SIGNER,
            "keyType": "ED25519",
            "credentialBundlePath": "bundle.pem",
            "certificateChainPath": "chain.pem",
            "userAnnotations": {"example.com/team": "a"},
        }
        await cluster.create("web", CONTAINER, **projected({"podCertificate": source}))
        request = await authority.answer(cluster)
        account = await cluster.client.get(SERVICE_ACCOUNTS, "default", "default")
        assert request["spec"]["serviceAccountUID"] == account["metadata"]["uid"]
        assert request["spec"]["unverifiedUserAnnotations"] == {"example.com/team": "a"}
        await cluster.running("web")
        chain = await cluster.exec("web", "cat", "/v/chain.pem")
        bundle = await cluster.exec("web", "cat", "/v/bundle.pem")
        certificate = x509.load_pem_x509_certificate(chain.encode())
        key = serialization.load_pem_private_key(bundle.removesuffix(chain).encode(), None)
        assert key.public_key() == certificate.public_key()
        certificate.verify_directly_issued_by(authority.certificate)

    run_story(story)


def read_name(certificate):
    (attribute,) = x509.load_der_x509_certificate(certificate).subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    return attribute.value


def shake_hands(server, client):
    """Connects two sides in memory. Returns the names in the certificates that the server and the client have seen."""
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    sides = (server.wrap_bio(up, down, server_side=True), client.wrap_bio(down, up, server_hostname="server"))
    for side in (sides[1], sides[0], sides[1], sides[0]):
        with contextlib.suppress(ssl.SSLWantReadError):
            side.do_handshake()
    server_saw, client_saw = (read_name(side.getpeercert(binary_form=True)) for side in sides)
    return server_saw, client_saw


def test_the_certificates_of_two_pods_authenticate_both_sides_of_a_connection(run_story, tmp_path):
    async def story(cluster):
        authority = Authority()
        bundle = {"signerName": SIGNER, "trustBundle": encode(authority.certificate)}
        await cluster.client.create(
            CLUSTER_TRUST_BUNDLES, {"metadata": {"name": f"{SIGNER.replace('/', ':')}:b"}, "spec": bundle}
        )
        own = {"signerName": SIGNER, "keyType": "ECDSAP256", "credentialBundlePath": "own.pem"}
        trust = {"signerName": SIGNER, "labelSelector": {}, "path": "trust.pem"}
        contexts = []
        for name, protocol in (("server", ssl.PROTOCOL_TLS_SERVER), ("client", ssl.PROTOCOL_TLS_CLIENT)):
            await cluster.create(name, CONTAINER, **projected({"podCertificate": own}, {"clusterTrustBundle": trust}))
            await authority.answer(cluster)
            await cluster.running(name)
            (tmp_path / name).write_text(await cluster.exec(name, "cat", "/v/own.pem"))
            context = ssl.SSLContext(protocol)
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_cert_chain(tmp_path / name)
            context.load_verify_locations(cadata=await cluster.exec(name, "cat", "/v/trust.pem"))
            contexts.append(context)
        assert shake_hands(*contexts) == ("client", "server")

    run_story(story)


def test_a_pod_without_a_certificate_does_not_start(run_story):
    async def story(cluster):
        source = {"signerName": SIGNER, "keyType": "ECDSAP256", "credentialBundlePath": "bundle.pem"}
        await cluster.create("web", CONTAINER, **projected({"podCertificate": source}))

        async def find():
            return (await cluster.client.list(POD_CERTIFICATE_REQUESTS, "default"))["items"]

        (request,) = await cluster.until(find)
        denied = {"type": "Denied", "status": "True", "reason": "NotYou", "message": "no"}
        status = {"conditions": [{**denied, "lastTransitionTime": format_time(datetime.now(UTC))}]}
        await cluster.client.update(POD_CERTIFICATE_REQUESTS, {**request, "status": status}, subresource="status")
        await cluster.event_with("web", "FailedMount", "permanently denied: reason='NotYou'")
        assert (await cluster.pod("web"))["status"]["phase"] == "Pending"

    run_story(story)
