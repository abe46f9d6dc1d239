"""Helpers that several tests share. Subject: embedded, one process."""

import base64
from pathlib import Path

import yaml

from k8sfromscratch.components.pki.config import PkiSpec

USERS = {
    "admin": ("kubernetes-admin", ["system:masters"]),
    "controller-manager": ("system:kube-controller-manager", []),
    "scheduler": ("system:kube-scheduler", []),
}
SERVER = {
    "name": "apiserver",
    "authority": "ca",
    "common_name": "kube-apiserver",
    "usages": ["server"],
    "ip_addresses": ["127.0.0.1"],
}
SPEC = PkiSpec.model_validate(
    {
        "authorities": [{"name": "ca", "common_name": "ca"}, {"name": "other", "common_name": "other"}],
        "certificates": [
            SERVER,
            {"name": "stranger", "authority": "other", "common_name": "stranger", "usages": ["client"]},
            *(
                {
                    "name": name,
                    "authority": "ca",
                    "common_name": user,
                    "organizations": groups,
                    "usages": ["client"],
                }
                for name, (user, groups) in USERS.items()
            ),
        ],
        "key_pairs": [{"name": "sa"}],
    }
)


def write_kubeconfig(directory: Path, name: str, port: int) -> Path:
    def encode(file: str) -> str:
        return base64.b64encode((directory / file).read_bytes()).decode()

    cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority-data": encode("ca.crt")}
    user = {"client-certificate-data": encode(f"{name}.crt"), "client-key-data": encode(f"{name}.key")}
    config = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": user}],
    }
    file = directory / f"{name}.kubeconfig"
    file.write_text(yaml.safe_dump(config))
    return file
