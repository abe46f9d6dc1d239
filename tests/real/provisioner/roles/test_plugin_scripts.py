"""The scripts in /opt/cni/bin start a chained plugin only for a pod that needs it, and otherwise return its result."""

import json
import os
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.core.network.overlay_entries import build_cni_config
from k8sfromscratch.roles.runtime import render_plugin_script

NETWORK = build_cni_config({}, 1450)
RESULT = {
    "cniVersion": "0.3.1",
    "dns": {},
    "interfaces": [{"name": "eth0", "sandbox": "/proc/self/ns/net"}],
    "ips": [{"address": "10.244.1.2/24", "gateway": "10.244.1.1", "interface": 0, "version": "4"}],
}
VARIABLES = {"CNI_CONTAINERID": "a", "CNI_IFNAME": "eth0", "CNI_NETNS": "/proc/self/ns/net", "CNI_PATH": "/none"}
pytestmark = pytest.mark.parametrize("name", ["portmap", "bandwidth"])


def build_input(name: str, **more: Any) -> str:
    """libcni sorts the keys, and writes no spaces."""
    (plugin,) = [plugin for plugin in NETWORK["plugins"] if plugin["type"] == name]
    given = plugin | {"cniVersion": "0.3.1", "name": "cbr0", "prevResult": RESULT} | more
    return json.dumps(given, sort_keys=True, separators=(",", ":"))


def call(program: list[str], command: str, text: str) -> str:
    variables = os.environ | VARIABLES | {"CNI_COMMAND": command}
    return subprocess.run(program, input=text, env=variables, capture_output=True, text=True, check=True).stdout


def test_without_work_the_script_returns_the_result_of_the_plugin(needs: Callable[..., None], name: str) -> None:
    needs("/usr/lib/cni/bridge", root=True)  # its package has both plugins
    script = ["sh", "-c", render_plugin_script(name, "/none")]
    ours, theirs = (call(program, "ADD", build_input(name)) for program in (script, [f"/usr/lib/cni/{name}"]))
    assert json.loads(ours) == json.loads(theirs)


@pytest.mark.parametrize(
    ("command", "more"),
    [
        ("ADD", {"runtimeConfig": {"portMappings": [{"hostIP": "$HOME \\ `a`"}]}}),
        ("ADD", {"ingressRate": 1000}),
        ("ADD", {"cniVersion": "1.0.0"}),
        ("DEL", {}),
    ],
)
def test_all_other_input_reaches_the_plugin(tmp_path: Path, name: str, command: str, more: dict[str, Any]) -> None:
    (tmp_path / name).symlink_to("/bin/cat")
    text = build_input(name, **more)
    assert call(["sh", "-c", render_plugin_script(name, str(tmp_path))], command, text).strip() == text
