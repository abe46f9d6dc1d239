"""Helpers that several tests share. Subject: client, credential plugin."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.client.credential_plugin import GROUP

PLUGIN = """\
#!/bin/sh
echo "$KUBERNETES_EXEC_INFO" >>"$0.calls"
echo "$MODE $*" >>"$0.arguments"
cat "$0.answer"
"""


class Plugin:
    """A program that prints the content of a file."""

    def __init__(self, folder: Path) -> None:
        self.program = folder / "plugin"
        self.program.write_text(PLUGIN)
        self.program.chmod(0o755)

    def issue(self, version: str = "v1", **status: Any) -> None:
        answer = {"apiVersion": f"{GROUP}/{version}", "kind": "ExecCredential", "status": status}
        Path(f"{self.program}.answer").write_text(json.dumps(answer))

    @property
    def calls(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in Path(f"{self.program}.calls").read_text().splitlines() if line]


@pytest.fixture
def plugin(tmp_path: Path) -> Plugin:
    return Plugin(tmp_path)


def write_kubeconfig(folder: Path, server: str, *, cluster: Any = None, user: Any = None, **settings: Any) -> Path:
    """Writes a kubeconfig with a plugin, or with `user` instead."""
    program = {"apiVersion": f"{GROUP}/v1", "command": "./plugin", "interactiveMode": "Never", **settings}
    config = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
        "clusters": [{"name": "k", "cluster": {"server": server, **(cluster or {})}}],
        "users": [{"name": "u", "user": user or {"exec": program}}],
    }
    (folder / "config").write_text(yaml.safe_dump(config))
    return folder / "config"
