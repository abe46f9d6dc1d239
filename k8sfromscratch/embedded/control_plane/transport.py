"""Sends requests to an apiserver in the same process, with the credentials of a kubeconfig."""

from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.serialization import Encoding

from k8sfromscratch.client import DirectTransport, KubeconfigError
from k8sfromscratch.client.kubeconfig import Access
from k8sfromscratch.component_base.http.messages import Handler
from k8sfromscratch.component_base.tls import pki


def connect_directly(handler: Handler, client_ca_file: str, access: Access) -> DirectTransport:
    """Returns a transport that calls `handler` with the client certificate or the token of `access`.

    A TLS server checks who signed a client's certificate. Here this function does: a CA of `client_ca_file` must have
    signed it. Raises KubeconfigError if it did not, or if the credentials are in separate files.
    """
    if access.cert_files is not None or access.token_file or access.plugin is not None:
        raise KubeconfigError(
            "a control plane in one process needs kubeconfigs that contain their credentials: use"
            " client-certificate-data and client-key-data, or token"
        )
    certificate = _verified(access.cert_data, client_ca_file) if access.cert_data else None
    return DirectTransport(handler, None, certificate=certificate, token=access.token)


def _verified(pem: bytes, client_ca_file: str) -> bytes:
    """Returns the certificate in DER format. Raises KubeconfigError, and PkiError if the CA file cannot be read."""
    try:
        certificate = x509.load_pem_x509_certificate(pem)
    except ValueError as error:
        raise KubeconfigError(f"the client certificate of the kubeconfig cannot be read: {error}") from error
    for authority in pki.read_certificates(Path(client_ca_file)) if client_ca_file else ():
        try:
            certificate.verify_directly_issued_by(authority)
        except (ValueError, TypeError, InvalidSignature):
            continue
        return certificate.public_bytes(Encoding.DER)
    raise KubeconfigError(
        f"no CA in --client-ca-file={client_ca_file} has signed the certificate of"
        f" {certificate.subject.rfc4514_string()}"
    )
