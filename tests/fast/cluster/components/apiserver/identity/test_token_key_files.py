"""Tests the files for the flag --service-account-key-file."""

import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.identity.token_keys import (
    KeyFileError,
    VerificationKey,
    read_verification_keys,
)


def test_the_file_can_contain_a_public_key_a_private_key_or_a_certificate(tmp_path: Path) -> None:
    key = pki.make_key()
    certificate = pki.issue(pki.Spec("signer"), key, None, datetime.now(UTC))
    for content in (pki.public_key_pem(key), pki.key_pem(key), pki.certificate_pem(certificate)):
        (tmp_path / "keys.pem").write_bytes(content)
        assert read_verification_keys(str(tmp_path / "keys.pem")) == [VerificationKey.of(key.public_key())]


def test_parameters_that_openssl_writes_before_a_key_are_ignored(tmp_path: Path) -> None:
    file = tmp_path / "sa.key"
    subprocess.run(["openssl", "ecparam", "-name", "prime256v1", "-genkey", "-out", str(file)], check=True)
    assert "BEGIN EC PARAMETERS" in file.read_text()
    assert len(read_verification_keys(str(file))) == 1


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        ("", "contains no PEM key"),
        ("-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n", "contains no PEM key"),
        ("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", "contains an invalid PEM key"),
    ],
)
def test_a_file_without_a_key_is_an_error(tmp_path: Path, content: str, reason: str) -> None:
    (tmp_path / "keys.pem").write_text(content)
    with pytest.raises(KeyFileError, match=reason):
        read_verification_keys(str(tmp_path / "keys.pem"))
