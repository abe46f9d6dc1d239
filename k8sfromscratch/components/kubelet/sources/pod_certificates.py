"""Keys and certificates of pods: projected volumes with the source `podCertificate`.

The kubelet creates a key and a PodCertificateRequest. A signer, which is a program of the user, answers it.

    key + request ──► Issued ──► the files of the volume ──beginRefreshAt──► new key + request ──► Issued ──► …
                 └──► Denied, Failed: the pod gets no certificate

Nothing is on disk. After a restart, the kubelet requests new certificates.
"""

import asyncio
import base64
import logging
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import NODES, POD_CERTIFICATE_REQUESTS, SERVICE_ACCOUNTS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import parse_optional_time
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.decisions.volumes import Credentials
from k8sfromscratch.core.containers.environment import ConfigError

log = logging.getLogger(__name__)

ISSUE_TIMEOUT_S = 10.0
"""Time for which a starting pod waits for its certificate. After that, the step fails and is repeated."""
LOOK_S = 0.2
REFRESH_JITTER_S = 300.0
"""Certificates are renewed up to this time after `beginRefreshAt`, so that not all pods request them at once."""

Key = ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey | rsa.RSAPrivateKey
_CURVES: Mapping[str, type[ec.EllipticCurve]] = {
    "ECDSAP256": ec.SECP256R1,
    "ECDSAP384": ec.SECP384R1,
    "ECDSAP521": ec.SECP521R1,
}


@dataclass(slots=True)
class _Projection:
    """The state of one source. `request` is the name of the pending PodCertificateRequest, `key` belongs to it."""

    issued: Credentials | None = None
    refresh_at: datetime | None = None
    request: str = ""
    key: bytes = b""
    failure: str = ""


class PodCertificates:
    """Requests and renews the certificates of all pods of the node."""

    def __init__(self, client: Client, env: Env) -> None:
        self._client = client
        self._env = env
        self._projections: dict[tuple[str, str, int], _Projection] = {}

    async def get(self, pod: Object, volume: str, index: int, source: Object) -> Credentials:
        """Returns the present key and certificate of a source, which has this index in its volume.

        Raises ConfigError if the signer has not answered yet or has rejected the request, ApiError or TransportError.
        """
        projection = self._projections.setdefault((pod["metadata"]["uid"], volume, index), _Projection())
        is_due = projection.refresh_at is None or self._env.clock.now() >= projection.refresh_at
        if is_due and not projection.failure:
            if not projection.request:
                await self._request(projection, pod, source)
            await self._await_answer(projection, pod["metadata"]["namespace"])
        if projection.failure:
            raise ConfigError(projection.failure)
        if projection.issued is None:
            raise ConfigError(f"volume {volume!r}: credential bundle is not issued yet")
        return projection.issued

    def forget_pod(self, uid: str) -> None:
        self._projections = {key: found for key, found in self._projections.items() if key[0] != uid}

    async def _request(self, projection: _Projection, pod: Object, source: Object) -> None:
        meta, spec = pod["metadata"], pod["spec"]
        account = spec.get("serviceAccountName") or "default"
        key = await asyncio.to_thread(make_key, source["keyType"])
        body = {
            "signerName": source["signerName"],
            "podName": meta["name"],
            "podUID": meta["uid"],
            "serviceAccountName": account,
            "serviceAccountUID": await self._uid(SERVICE_ACCOUNTS, account, meta["namespace"]),
            "nodeName": spec["nodeName"],
            "nodeUID": await self._uid(NODES, spec["nodeName"], None),
            "stubPKCS10Request": base64.b64encode(_make_stub(key)).decode(),
        }
        if source.get("maxExpirationSeconds") is not None:
            body["maxExpirationSeconds"] = source["maxExpirationSeconds"]
        if source.get("userAnnotations"):
            body["unverifiedUserAnnotations"] = source["userAnnotations"]
        owner = {"apiVersion": "v1", "kind": "Pod", "name": meta["name"], "uid": meta["uid"]}
        created = await self._client.create(
            POD_CERTIFICATE_REQUESTS,
            {
                "apiVersion": POD_CERTIFICATE_REQUESTS.api_version,
                "kind": POD_CERTIFICATE_REQUESTS.kind,
                "metadata": {"generateName": "req-", "namespace": meta["namespace"], "ownerReferences": [owner]},
                "spec": body,
            },
        )
        projection.request = created["metadata"]["name"]
        projection.key = key.private_bytes(
            Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()
        )  # the API specifies this form

    async def _uid(self, resource: Resource, name: str, namespace: str | None) -> str:
        return str((await self._client.get(resource, name, namespace))["metadata"]["uid"])

    async def _await_answer(self, projection: _Projection, namespace: str) -> None:
        """Reads the request until it has an answer. Does not wait if the pod has a valid certificate."""
        end_s = self._env.clock.monotonic() + (ISSUE_TIMEOUT_S if projection.issued is None else 0.0)
        while True:
            try:
                request = await self._client.get(POD_CERTIFICATE_REQUESTS, projection.request, namespace)
            except NotFound:
                projection.request = ""
                return
            if self._note_answer(projection, request) or self._env.clock.monotonic() >= end_s:
                return
            await asyncio.sleep(LOOK_S)

    def _note_answer(self, projection: _Projection, request: Object) -> bool:
        """Returns whether the signer has answered."""
        for kind in ("Denied", "Failed"):
            condition = condition_of(request, kind)
            if condition is not None:
                reason, message = condition.get("reason", ""), condition.get("message", "")
                projection.failure = (
                    f"PodCertificateRequest was permanently {kind.lower()}: reason={reason!r} message={message!r}"
                )
                return True
        if not is_condition_true(request, "Issued"):
            return False
        status = request["status"]
        chain = x509.load_pem_x509_certificates(status["certificateChain"].encode())
        encoded = b"".join(c.public_bytes(serialization.Encoding.PEM) for c in chain)
        jitter = timedelta(seconds=self._env.rng.uniform(0, REFRESH_JITTER_S))
        projection.issued = Credentials(projection.key, encoded)
        projection.refresh_at = (parse_optional_time(status.get("beginRefreshAt")) or self._env.clock.now()) + jitter
        projection.request, projection.key = "", b""
        return True


def make_key(key_type: str) -> Key:
    """Returns a key of a type that the API accepts, such as ECDSAP256 or RSA4096."""
    if key_type in _CURVES:
        return ec.generate_private_key(_CURVES[key_type]())
    if key_type == "ED25519":
        return ed25519.Ed25519PrivateKey.generate()
    return rsa.generate_private_key(65537, int(key_type.removeprefix("RSA")))


def _make_stub(key: Key) -> bytes:
    """Returns a certificate signing request without names. It proves that the kubelet has the key."""
    algorithm = None if isinstance(key, ed25519.Ed25519PrivateKey) else hashes.SHA256()
    request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([])).sign(key, algorithm)
    return request.public_bytes(serialization.Encoding.DER)
