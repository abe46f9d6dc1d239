"""Files with a certificate that the machine renews by itself (`components.pki.renewal`).

A deployment keeps a renewed certificate, and a renewal restarts no service. All other changes of such a file are drift.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from pyinfra.api.facts import FactBase
from pyinfra.context import host

from k8sfromscratch.core.lifecycle import renewal
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.facts import FileState


@dataclass(frozen=True)
class CertificateFile(File):
    """A certificate in PEM format, or a kubeconfig with one. `issuer` is its CA in PEM format."""

    issuer: str = ""
    lifetime: timedelta = timedelta(days=365)

    @property
    def version(self) -> str:
        return renewal.hash_without_dates(self.content)


class Certificates(FactBase[dict[str, str]]):
    """The lines with the certificates of each file, without the private key of a kubeconfig."""

    default = dict

    def command(self, paths: Sequence[str]) -> str:
        select = "/client-certificate-data:/p; /^-----BEGIN CERTIFICATE/,/^-----END CERTIFICATE/p"
        return f"for f in {' '.join(paths)}; do echo \"$f $(sed -n '{select}' $f | tr '\\n' '|')\"; done"

    def process(self, output: list[str]) -> dict[str, str]:
        return {path: text.replace("|", "\n") for path, _, text in (line.partition(" ") for line in output)}


def keep_renewed(wanted: Sequence[File], present: Mapping[str, FileState]) -> list[File]:
    """Returns the files with the machine's certificates, if these are renewals that do not expire soon."""
    differing = [
        file
        for file in wanted
        if isinstance(file, CertificateFile) and file.path in present and present[file.path].sha256 != file.sha256
    ]
    texts = host.get_fact(Certificates, paths=[file.path for file in differing]) if differing else {}
    kept = {file.path: _keep(file, texts.get(file.path, ""), datetime.now(UTC)) for file in differing}
    return [kept.get(file.path, file) for file in wanted]


def _keep(file: CertificateFile, text: str, now: datetime) -> File:
    found, issued, issuer = map(renewal.find_certificate, (text, file.content, file.issuer))
    if not (found and issued and issuer and renewal.is_renewal(found, issued, issuer)):
        return file
    if renewal.is_due(found, issuer, file.lifetime, now):
        return file
    return replace(file, content=renewal.replace_certificate(file.content, found))
