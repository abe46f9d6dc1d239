"""Helpers that several tests share. Subject: apiserver, hardened process."""

from k8sfromscratch.components.pki.config import PkiSpec

SERVER = {
    "name": "apiserver",
    "authority": "ca",
    "common_name": "kube-apiserver",
    "usages": ["server"],
    "ip_addresses": ["127.0.0.1"],
}
SPEC = PkiSpec.model_validate(
    {
        "authorities": [{"name": "ca", "common_name": "ca"}],
        "certificates": [SERVER],
        "key_pairs": [{"name": "sa", "algorithm": "ec"}],
        "random_keys": [{"name": "encryption"}],
    }
)
