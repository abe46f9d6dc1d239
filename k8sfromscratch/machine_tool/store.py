"""Reads from the etcd cluster that this master's apiserver uses, ours or an external one."""

from pathlib import Path
from typing import Any

from k8sfromscratch.components.backup import etcd_tool
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.errors import ToolError


def _read_access() -> etcd_tool.Access:
    return etcd_tool.read_access(Path(layout.UNITS, "kube-apiserver.service"))


def select_member() -> dict[str, Any]:
    """Returns `endpoint`, `revision` and `has_quorum` of the best source of a snapshot. Raises ToolError."""
    try:
        member = etcd_tool.read_status(_read_access())[0]
    except etcd_tool.EtcdError as error:
        raise ToolError(str(error)) from error
    return {name: member[name] for name in ("endpoint", "revision", "has_quorum")}


def save_snapshot(file: str, endpoint: str) -> str:
    """Writes a snapshot. Returns the text of the configuration that decrypts its Secrets, or "". Raises ToolError."""
    Path(file).parent.mkdir(parents=True, exist_ok=True)
    try:
        access = _read_access()
        etcd_tool.save_snapshot(Path(file), endpoint, access)
    except etcd_tool.EtcdError as error:
        raise ToolError(str(error)) from error
    return Path(access.encryption_file).read_text() if access.encryption_file else ""


def read_content(access: dict[str, Any] | None) -> dict[str, Any]:
    """Returns what `etcd_tool.read_content` does. `access` names another cluster than the apiserver's. Raises ToolError."""
    try:
        return etcd_tool.read_content(etcd_tool.Access(**access) if access else _read_access())
    except etcd_tool.EtcdError as error:
        raise ToolError(str(error)) from error
