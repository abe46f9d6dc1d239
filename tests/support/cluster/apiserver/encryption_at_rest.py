"""Helpers that several tests share. Subject: apiserver, encryption at rest."""

import base64
from pathlib import Path
from typing import Any

import yaml


def keys(scheme: str, *names: str) -> dict[str, Any]:
    secret = {name: base64.b64encode(name.encode().ljust(32, b".")).decode() for name in names}
    return {scheme: {"keys": [{"name": name, "secret": secret[name]} for name in names]}}


def write(path: Path, *providers: dict[str, Any], resources: tuple[str, ...] = ("secrets",)) -> str:
    entry = {"resources": list(resources), "providers": list(providers)}
    path.write_text(
        yaml.safe_dump(
            {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": [entry]}
        )
    )
    return str(path)


def secret(name: str, value: str = "c2VjcmV0") -> dict[str, Any]:
    return {"metadata": {"name": name, "namespace": "default"}, "data": {"password": value}}
