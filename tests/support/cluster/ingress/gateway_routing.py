"""Helpers that several tests share. Subject: ingress, gateway routing."""

import subprocess
from pathlib import Path


def make_certificate(directory: Path, name: str) -> dict[str, bytes]:
    """Returns a certificate for a name and its subdomains."""
    key, certificate = directory / f"{name}.key", directory / f"{name}.crt"
    names = ["-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{name},DNS:*.{name}"]
    kind = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    command = ["openssl", "req", "-x509", *kind, *names, "-keyout", str(key), "-out", str(certificate)]
    subprocess.run(command, capture_output=True, check=True)
    return {"tls.crt": certificate.read_bytes(), "tls.key": key.read_bytes()}
