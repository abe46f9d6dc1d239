"""Writes the files with which the process of a kubelet connects to an embedded apiserver."""

import json
from datetime import UTC, datetime
from pathlib import Path

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.core.identity.access import UserInfo

NODE = "n1"
TOKENS = {"node-token": UserInfo(f"system:node:{NODE}", ("system:nodes", "system:authenticated"))}


def write_certificate(directory: Path) -> TlsFiles:
    """Returns a self-signed certificate for the apiserver and the kubelet."""
    key = pki.make_key()
    made = pki.issue(
        pki.Spec("127.0.0.1", ip_addresses=("127.0.0.1",), usages=("server",)), key, None, datetime.now(UTC)
    )
    files = TlsFiles(str(directory / "tls.crt"), str(directory / "tls.key"))
    Path(files.cert_file).write_bytes(pki.certificate_pem(made))
    Path(files.key_file).write_bytes(pki.key_pem(key))
    return files


def write_kubeconfig(directory: Path, tls: TlsFiles, port: int) -> Path:
    cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": tls.cert_file}
    body = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": {"token": "node-token"}}],
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
        "current-context": "x",
    }
    path = directory / "kubeconfig"
    path.write_text(json.dumps(body))
    return path
