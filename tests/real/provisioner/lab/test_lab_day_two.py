"""`kfs cluster` lists the software of the lab of `make lab`, upgrades it, goes back, and restores it from a backup.

`tests/search/provisioner/clusters` does the same with three masters, under load and with interruptions.
"""

import json
import os
import re
import sys
from pathlib import Path

import pytest

from k8sfromscratch import __version__
from k8sfromscratch.machine_tool.layout import RUNTIME
from k8sfromscratch.provisioning.artifacts.wheelhouse import Wheelhouse
from k8sfromscratch.provisioning.paths import ROOT
from tests.support.provisioner.clusters.fixtures import run
from tests.support.provisioner.clusters.versions import NEXT, using_version
from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import web

VERSION = "/opt/k8sfromscratch/bin/python -c 'import k8sfromscratch as k; print(k.__version__)'"

pytestmark = pytest.mark.timeout(1200)


class Commands:
    """Runs `kfs cluster` on the lab, from a directory without a cluster file."""

    def __init__(self, lab: Lab, directory: Path) -> None:
        self.environment, self._directory, self._name = dict(os.environ), directory, f"--name={lab.spec.name}"

    def run(self, *words: str, with_name: bool = True) -> str:
        command = [sys.executable, "-m", "k8sfromscratch.cli", "cluster", *words, *[self._name] * with_name]
        return run(command, cwd=self._directory, env=self.environment).stdout.strip()


def read_versions(lab: Lab) -> set[str]:
    return {lab.ssh(machine.name, VERSION).strip() for machine in lab.spec.machines}


def list_containers(namespace: Namespace) -> set[str]:
    return {pod["status"]["containerStatuses"][0]["containerID"] for pod in namespace.pods("app=web")}


def test_the_list_of_packages_has_the_versions_of_the_machines_and_the_images(lab: Lab, tmp_path: Path) -> None:
    (script,) = re.findall(r"(?ms)^```sh\n(.+?)^```$", (ROOT / "docs/howto/clusters/packages.md").read_text())
    variables = os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    script = script.replace("--name kfs", f"--name {lab.spec.name}")
    table = run(["sh", "-ec", script], cwd=tmp_path, env=variables).stdout
    assert all(place in table for place in ("addons:", *(machine.name for machine in lab.spec.machines)))
    components = json.loads((tmp_path / "sbom.json").read_text())["components"]
    versions = {(each["name"], each.get("version")) for each in components}
    assert (
        "containerd",
        re.search(r" (\S+-\S+)$", lab.ssh("master-1", f"{RUNTIME}/bin/containerd --version"))[1],
    ) in versions
    assert {(pin.name, pin.version) for pin in Wheelhouse().pins if pin.name in ("aiohttp", "pyrage")} < versions
    assert {"nginx", "k8sfromscratch"} < {name for name, _ in versions}


def test_an_upgrade_and_its_rollback_keep_the_pods_running(lab: Lab, namespace: Namespace, tmp_path: Path) -> None:
    namespace.deploy(web("web", replicas=2))
    kfs, containers = Commands(lab, tmp_path), list_containers(namespace)
    with using_version(kfs, tmp_path / "next", NEXT):
        kfs.run("apply")
        upgraded = read_versions(lab)
        kfs.run("rollback", "--yes")
    assert (upgraded, read_versions(lab)) == ({"0.37.99"}, {__version__})
    assert list_containers(namespace) == containers
    assert kfs.run("plan") == "No changes."


def test_a_restore_returns_to_the_backup(lab: Lab, namespace: Namespace, tmp_path: Path) -> None:
    kfs = Commands(lab, tmp_path)
    namespace.kubectl("create", "secret", "generic", "saved", "--from-literal=a=b")
    kfs.run("backup", "create", "lab.age", "--recipient", kfs.run("backup", "keygen", "key", with_name=False))
    namespace.kubectl("delete", "secret", "saved")
    namespace.kubectl("create", "secret", "generic", "later")
    kfs.run("restore", "lab.age", "--identity=key", "--yes")
    secrets = {each["metadata"]["name"]: each.get("data") for each in namespace.get("secrets")["items"]}
    assert secrets == {"saved": {"a": "Yg=="}}
    namespace.deploy(web("after", replicas=1))
