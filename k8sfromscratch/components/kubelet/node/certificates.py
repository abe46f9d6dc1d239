"""Certificate rotation of the kubelet (`--rotate-certificates`, `--rotate-server-certificates`).

Each certificate is stored with its key in one file in `--cert-dir`. TLS contexts reload a changed file, so a renewal
needs no restart.

    at 70 % to 90 % of the certificate's life:
    new key ─► CertificateSigningRequest ─► approved, signed ─► file ─► TLS contexts

The controller manager approves requests for client certificates if the node may create `selfnodeclient`. Requests for
serving certificates need the approval of an administrator, as in upstream's clusters.
"""

import asyncio
import logging
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

from cryptography import x509

from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.registry import CERTIFICATE_SIGNING_REQUESTS
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import Access
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Clock, Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsError, TlsFiles
from k8sfromscratch.core.backoff import backoff_s
from k8sfromscratch.core.identity.certificates import KUBELET_CLIENT, KUBELET_SERVING, NODE_PREFIX, NODES_GROUP
from k8sfromscratch.core.identity.kubelet_certificates import (
    RequestRefused,
    build_signing_request,
    renewal_time,
    signed_certificate,
)

log = logging.getLogger(__name__)

SLEEP_MAX_S = 3600.0
"""Maximum time between two checks of the clock, since the machine's time can change."""
POLL_S, POLL_MAX_S = 1.0, 60.0
RETRY_S, RETRY_MAX_S = 10.0, 900.0
UNSIGNED = timedelta(minutes=15)
"""A request that is not signed after this time counts as a failed renewal."""


@record
class RotatedCertificate:
    """A certificate to renew.

    `use` is client or server, `spec` contains the subject and names, `signer` is kubernetes.io/…
    """

    use: str
    path: Path
    spec: pki.Spec
    signer: str


def rotated_client(directory: Path, node_name: str) -> RotatedCertificate:
    return RotatedCertificate("client", directory / "kubelet-client-current.pem", _spec(node_name), KUBELET_CLIENT)


def rotated_server(directory: Path, node_name: str, host_name: str, ips: tuple[str, ...]) -> RotatedCertificate:
    spec = replace(_spec(node_name), dns_names=(host_name,), ip_addresses=ips)
    return RotatedCertificate("server", directory / "kubelet-server-current.pem", spec, KUBELET_SERVING)


def _spec(node_name: str) -> pki.Spec:
    return pki.Spec(f"{NODE_PREFIX}{node_name}", organizations=(NODES_GROUP,))


def follow_stored_certificate(access: Access, path: Path, clock: Clock) -> Access:
    """Returns an access with the newer of the stored certificate and the kubeconfig's, also after either has changed.

    Raises PkiError.
    """

    def reload() -> Access:
        try:
            return with_stored_certificate(access.reload() if access.reload else access, path, clock.now())
        except (pki.PkiError, OSError) as error:
            raise TlsError(str(error)) from error

    return replace(with_stored_certificate(access, path, clock.now()), reload=reload)


def with_stored_certificate(access: Access, path: Path, now: datetime) -> Access:
    """Returns the access of a kubeconfig with the renewed client certificate. Raises PkiError."""
    if access.cert_files is not None:
        return replace(access, cert_files=store(path, access.cert_files, now))
    if not access.cert_data:
        raise pki.PkiError("--rotate-certificates needs a client certificate in the kubeconfig")
    return replace(
        access, cert_data=b"", key_data=b"", cert_files=store_pem(path, access.cert_data, access.key_data, now)
    )


def store(path: Path, given: TlsFiles, now: datetime) -> TlsFiles:
    """Does the same as `store_pem` for a certificate and a key in files. Raises PkiError."""
    try:
        return store_pem(path, Path(given.cert_file).read_bytes(), Path(given.key_file).read_bytes(), now)
    except OSError as error:
        raise pki.PkiError(f"{error.filename} cannot be read: {error.strerror}") from error


def store_pem(path: Path, certificate: bytes, key: bytes, now: datetime) -> TlsFiles:
    """Stores the given certificate if it is newer than the stored one, and returns the file.

    Also replaces a stored certificate that is missing or expired. An administrator can install a new certificate this
    way, for example after a change of the CA. Raises PkiError.
    """
    try:
        given = x509.load_pem_x509_certificate(certificate)
    except ValueError as error:
        raise pki.PkiError(f"the kubelet's certificate is not PEM: {error}") from error
    stored = _read_stored(path)
    if stored is None or stored.not_valid_after_utc <= now or stored.not_valid_before_utc < given.not_valid_before_utc:
        pki.write(path, certificate.rstrip() + b"\n" + key, pki.KEY_MODE)
    return TlsFiles(str(path), str(path))


def _read_stored(path: Path) -> x509.Certificate | None:
    """Returns the stored certificate, or None if it is missing, not valid, or does not match its key."""
    try:
        certificate, key = pki.read_certificate(path), pki.read_key(path)
    except pki.PkiError as error:
        log.warning("the stored certificate is not usable: %s", error)
        return None
    return (
        certificate
        if certificate is not None and key is not None and certificate.public_key() == key.public_key()
        else None
    )


class Rotation:
    """Renews one certificate. `use` is client or server."""

    def __init__(self, client: Client, env: Env, rotated: RotatedCertificate) -> None:
        self.use = rotated.use
        self._client = client
        self._env = env
        self._path = rotated.path
        self._spec = rotated.spec
        self._signer = rotated.signer
        self._failures = 0

    def ttl_s(self) -> float:
        """Returns the remaining seconds of the stored certificate, or infinity without one.

        Upstream's metric does the same.
        """
        certificate = _read_stored(self._path)
        return (
            float("inf")
            if certificate is None
            else (certificate.not_valid_after_utc - self._env.clock.now()).total_seconds()
        )

    def failure_count(self) -> int:
        return self._failures

    async def run(self) -> None:
        """Renews the certificate until canceled.

        Reports failures and tries again, since the current certificate is still valid.
        """
        retry_s = RETRY_S
        while True:
            try:
                await self._sleep_until_due()
                await self._renew()
                retry_s = RETRY_S
            except (ApiError, TransportError, RequestRefused, pki.PkiError, OSError) as error:
                self._report_failure(str(error))
                await asyncio.sleep(retry_s)
                retry_s = backoff_s(retry_s, RETRY_MAX_S)

    def _report_failure(self, problem: str) -> None:
        self._failures += 1
        log.error("certificate %s was not renewed: %s", self._path, problem)

    async def _sleep_until_due(self) -> None:
        certificate = _read_stored(self._path)
        if certificate is None or pki.missing_names(certificate, self._spec):
            return
        due = renewal_time(certificate.not_valid_before_utc, certificate.not_valid_after_utc, self._env.rng.random())
        while (left_s := (due - self._env.clock.now()).total_seconds()) > 0:
            await asyncio.sleep(min(left_s, SLEEP_MAX_S))

    async def _renew(self) -> None:
        key = pki.make_key()
        created = await self._client.create(
            CERTIFICATE_SIGNING_REQUESTS, build_signing_request(pki.request_pem(self._spec, key), self._signer)
        )
        name = created["metadata"]["name"]
        log.info("requested a new certificate for %s: %s", self._path, name)
        certificate = await self._wait_for_signature(name)
        self._check(certificate, key)
        pki.write(self._path, certificate + pki.key_pem(key), pki.KEY_MODE)
        log.info("certificate %s was renewed", self._path)

    def _check(self, pem: bytes, key: pki.PrivateKey) -> None:
        """Raises RequestRefused if the certificate does not fit the key or lacks a name, so that it does not replace a
        valid one.
        """
        try:
            certificate = x509.load_pem_x509_certificate(pem)
        except ValueError as error:
            raise RequestRefused(f"the signer returned no certificate: {error}") from error
        if certificate.public_key() != key.public_key():
            raise RequestRefused("the signer returned a certificate for another key")
        if missing := pki.missing_names(certificate, self._spec):
            raise RequestRefused(f"the certificate lacks the names {', '.join(sorted(missing))}")

    async def _wait_for_signature(self, name: str) -> bytes:
        """Waits until the certificate is signed. Reports a failure after each `UNSIGNED`.

        Waits as long as the request exists, since an administrator may take a day to approve it. It survives an
        apiserver that does not respond for some time, because a new request would need another approval.
        """
        pause_s = POLL_S
        report_at = self._env.clock.now() + UNSIGNED
        while True:
            certificate = await self._poll(name)
            if certificate is not None:
                return certificate
            if self._env.clock.now() >= report_at:
                self._report_failure(f"certificate signing request {name} was not approved and signed yet")
                report_at += UNSIGNED
            await asyncio.sleep(pause_s)
            pause_s = backoff_s(pause_s, POLL_MAX_S)

    async def _poll(self, name: str) -> bytes | None:
        """Returns the signed certificate, or None if it is not ready.

        Raises RequestRefused if it will never be signed.
        """
        try:
            return signed_certificate(await self._client.get(CERTIFICATE_SIGNING_REQUESTS, name))
        except NotFound as error:
            raise RequestRefused(f"certificate signing request {name} was removed before it was signed") from error
        except (ApiError, TransportError) as error:
            log.warning("certificate signing request %s was not read: %s", name, error)
            return None
