"""Lets kubectl use another master if the server of the administrator's kubeconfig is not ready.

kubectl tries only one server. It merges the files in $KUBECONFIG, and the first entry with a name applies. A small file
before the kubeconfig therefore replaces only the server: the context, its namespace and kubectl's arguments stay.
"""

from pathlib import Path

import yaml

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.permissions import ensure_private_directory, write_private

ANSWER_S = 2
"""Each master that is off delays the command by this time. A slow one only loses its turn."""


def list_kubeconfigs(kubeconfig: Path, state_directory: StateDirectory) -> list[Path]:
    """Returns the files for $KUBECONFIG. If no server is ready, kubectl itself reports the error of the first."""
    entries = yaml_limits.load(kubeconfig.read_text())["clusters"]
    urls = list(dict.fromkeys(entry["cluster"]["server"] for entry in entries))
    if len(urls) == 1:
        return [kubeconfig]
    ready = next((url for url in urls if _is_ready(kubeconfig, url)), urls[0])
    if ready == urls[0]:
        return [kubeconfig]
    replacement = {"name": entries[0]["name"], "cluster": entries[0]["cluster"] | {"server": ready}}
    file = state_directory.path / "ready-master.yaml"
    ensure_private_directory(state_directory.path)
    write_private(file, yaml.safe_dump({"apiVersion": "v1", "kind": "Config", "clusters": [replacement]}))
    return [file, kubeconfig]


def _is_ready(kubeconfig: Path, url: str) -> bool:
    try:
        return Api(kubeconfig, ANSWER_S, url=url).request_text("GET", "/readyz") is not None
    except (OSError, ApiFailure):
        return False
