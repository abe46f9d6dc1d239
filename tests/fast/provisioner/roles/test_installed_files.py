"""Compares the files and units that deploy.py installs with the record in `installed/`.

A changed file can restart services in each existing cluster, so it must be intended. `KFS_UPDATE_RECORDS=1` writes the
record again. `default.txt` has the lines of all files, but only the names of the add-ons' objects. The other files have the
differences from it. Comments, keys, certificates and hashes are left out.
"""

import difflib
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.machine_tool.api import read_manifests
from k8sfromscratch.machine_tool.layout import BACKUP_AGENT_KEY, KEYS, MANIFESTS
from tests.fast.provisioner.roles.configurations import CONFIGURATIONS, Deploy

RECORDS = Path(__file__).with_name("installed")
MASKS = {
    r"(?s)-----BEGIN ([A-Z ]+)-----.*?-----END \1-----": r"<\1>",
    r"(-data: |secret: |KFS_INPUTS=|password: |web\.yml: |admin:(?=\$))\S+": r"\1<masked>",
    r"age1[0-9a-z]{58}": "<recipient>",
    r"registries-[0-9a-f]{12}": "registries-<hash>",
    r"(?m)^\s*(#.*)?\n": "",
    re.escape(KUBERNETES_VERSION): "<version>",
}
Files = dict[str, list[str]]
Cluster = dict[str, Files]


def install(name: str, deploy: Deploy) -> Cluster:
    """Returns the lines of each file, after one with its mode and owner, for a master, a worker and the control host."""
    folder, hosts = deploy(name)
    cluster = {
        host.name: {
            mask(path)[0]: [
                " ".join(host.modes.get(path, ["program"])),
                *mask("" if path in (KEYS, BACKUP_AGENT_KEY) else content),
            ]
            for path, content in sorted(host.files.items())
            if not path.startswith(("/opt", "/var"))
        }
        for host in (hosts[0], hosts[-1])
    }
    specification = re.sub(r"\s+", " ", next(folder.glob("pki/spec*")).read_text()).replace("}, {", "},\n{")
    own = {"admin.kubeconfig": mask((folder / "admin.kubeconfig").read_text()), "pki/spec": mask(specification)}
    return cluster | {"control host": own}


def mask(text: str) -> list[str]:
    for pattern, replacement in MASKS.items():
        text = re.sub(pattern, replacement, text)
    return text.splitlines()


def describe(path: str, lines: list[str]) -> list[str]:
    if not path.startswith(MANIFESTS):
        return lines
    objects = read_manifests("\n".join(lines[1:]))
    return [lines[0], *(f"{each['kind']}/{each['metadata']['name']}" for each in objects)]


def list_differences(cluster: Cluster, default: Cluster) -> Iterator[str]:
    for host, files in cluster.items():
        usual = default.get(host, {})
        for path in sorted({*files, *usual}):
            if path not in files:
                yield f"=== {host} {path} is absent"
            elif path not in usual:
                yield from (f"=== {host} {path}", *describe(path, files[path]))
            elif files[path] != usual[path]:
                lines = list(difflib.unified_diff(usual[path], files[path], n=0, lineterm=""))[2:]
                yield from (f"=== {host} {path} differs", *(line for line in lines if not line.startswith("@@")))


@pytest.fixture(scope="module")
def default(deploy: Deploy) -> Cluster:
    return install("default", deploy)


@pytest.mark.parametrize("name", CONFIGURATIONS)
def test_the_files_are_as_recorded(name: str, default: Cluster, deploy: Deploy) -> None:
    pair = (default, {}) if name == "default" else (install(name, deploy), default)
    text, record = "".join(f"{line.rstrip()}\n" for line in list_differences(*pair)), RECORDS / f"{name}.txt"
    if os.environ.get("KFS_UPDATE_RECORDS"):
        record.write_text(text)
    assert text == record.read_text()
