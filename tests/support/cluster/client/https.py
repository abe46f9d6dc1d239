"""Helpers that several tests share. Subject: client, https."""

from cryptography import x509


def common_name(certificate: bytes | None) -> str:
    assert certificate is not None
    return str(
        x509.load_der_x509_certificate(certificate).subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)[0].value
    )
