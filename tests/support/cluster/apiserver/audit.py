"""Helpers that several tests share. Subject: apiserver, audit."""

from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.components.apiserver.config import ApiServerFlags


def flags(directory: Path, *rules: dict[str, Any], **more: Any) -> ApiServerFlags:
    policy = directory / "policy.yaml"
    policy.write_text(yaml.safe_dump({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": list(rules)}))
    return ApiServerFlags(
        etcd_servers=["http://localhost"],
        audit_policy_file=str(policy),
        **{"audit_log_path": str(directory / "audit.log"), **more},
    )
