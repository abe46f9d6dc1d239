"""Certificates, keys and the kubeconfig of an embedded cluster."""

import base64
import hashlib
import json
import logging
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from cryptography.hazmat.primitives.serialization import Encoding

from k8sfromscratch.client.kubeconfig import Access, KubeconfigError, load_kubeconfig
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles

log = logging.getLogger(__name__)

KUBECONFIG = "admin.kubeconfig"
"""The name of the administrator's kubeconfig in the cluster's directory."""
SERVICE_RANGE_FIRST = "10.96.0.1"
_KUBECONFIG = """\
apiVersion: v1
kind: Config
clusters:
- name: {name}
  cluster:
    server: {server}
    certificate-authority-data: {ca}
users:
- name: {name}
  user:
    token: {token}
contexts:
- name: {name}
  context:
    cluster: {name}
    user: {name}
current-context: {name}
"""


@record
class Keys:
    ca: bytes
    ca_files: TlsFiles
    server: TlsFiles
    kubelet_client: TlsFiles
    """The certificate that the apiserver presents to kubelets."""
    kubelet_client_der: bytes
    service_accounts: pki.PrivateKey

    @classmethod
    def ensure(cls, folder: Path, address: str, *, durable: bool = True) -> "Keys":
        """Creates missing keys and certificates. An existing data directory keeps its CA, so that existing kubeconfigs
        remain valid. Syncs the files to the disk if `durable` is true.
        """
        write = partial(pki.write, durable=durable)
        folder.mkdir(parents=True, exist_ok=True)
        now = datetime.now(
            UTC
        )  # OpenSSL checks certificates with the system's clock, also if the cluster's clock differs
        ca_spec = pki.Spec("kfs-ca", usages=(), ca=True, validity=timedelta(days=3650))
        ca_key, ca = pki.read_key(folder / "ca.key"), pki.read_certificate(folder / "ca.crt")
        if ca_key is None or ca is None or pki.needs_renewal(ca, now, ca_spec, key=ca_key) is not None:
            ca_key = pki.make_key()
            ca = pki.issue(ca_spec, ca_key, None, now)
            write(folder / "ca.key", pki.key_pem(ca_key), pki.KEY_MODE)
            write(folder / "ca.crt", pki.certificate_pem(ca), pki.CERT_MODE)
        names = (
            "localhost",
            "kubernetes",
            "kubernetes.default",
            "kubernetes.default.svc",
            "kubernetes.default.svc.cluster.local",
        )
        addresses = tuple(dict.fromkeys((address, "127.0.0.1", SERVICE_RANGE_FIRST)))

        def issue(name: str, spec: pki.Spec) -> tuple[TlsFiles, bytes]:
            key = pki.make_key()
            certificate = pki.issue(spec, key, pki.Authority(ca, ca_key), now)
            files = TlsFiles(str(folder / f"{name}.crt"), str(folder / f"{name}.key"))
            write(Path(files.cert_file), pki.certificate_pem(certificate), pki.CERT_MODE)
            write(Path(files.key_file), pki.key_pem(key), pki.KEY_MODE)
            return files, certificate.public_bytes(Encoding.DER)

        server, _ = issue("apiserver", pki.Spec("kube-apiserver", (), names, addresses, ("server",)))
        kubelet_client = issue(
            "apiserver-kubelet-client", pki.Spec("kube-apiserver-kubelet-client", usages=("client",))
        )
        signer = pki.read_key(folder / "sa.key")
        if signer is None:
            signer = pki.make_key()
            write(folder / "sa.key", pki.key_pem(signer), pki.KEY_MODE)
        ca_files = TlsFiles(str(folder / "ca.crt"), str(folder / "ca.key"))
        return cls(pki.certificate_pem(ca), ca_files, server, *kubelet_client, signer)


def read_previous_access(data_dir: Path) -> Access | None:
    """Returns the administrator's access of the cluster's previous start, or None if there was none.

    The next start keeps its token and port, so that copies of the kubeconfig remain valid.
    """
    try:
        return load_kubeconfig(data_dir / KUBECONFIG) if (data_dir / KUBECONFIG).exists() else None
    except KubeconfigError as error:
        log.warning("replacing the administrator's kubeconfig: %s", error)
        return None


def kubeconfig_text(server: str, ca: bytes, token: str, context: str) -> str:
    """Returns a kubeconfig as YAML. JSON texts are valid YAML, so this needs no YAML library, which takes 20 ms.

    The context, its cluster and its user have the name `context`, or one that is derived from the CA. kubectl would
    silently use only the first of two entries with the same name in the files of $KUBECONFIG.
    """
    name = context or f"kfs-{hashlib.sha256(ca).hexdigest()[:6]}"
    return _KUBECONFIG.format(
        name=json.dumps(name), server=server, ca=base64.b64encode(ca).decode(), token=json.dumps(token)
    )
