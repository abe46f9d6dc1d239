"""The machine tool switches a machine's code and units, on a directory tree. tests/search/provisioner/clusters runs it with systemd."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.machine_tool.layout import BALANCER_PORT
from k8sfromscratch.machine_tool.packing import pack_tool
from k8sfromscratch.provisioning.connections.installation import Installed, parse_release
from k8sfromscratch.provisioning.files import render

UNITS, CONFIG, KEY = "etc/systemd/system", "etc/containerd/config.toml", "etc/kubernetes/pki/sa.key"


class Tree:
    def __init__(self, root: Path) -> None:
        self.root = root
        (root / "tool.pyz").write_bytes(pack_tool()[1])
        self.write("bin/systemctl", f'#!/bin/sh\necho "$@" >> {root}/calls\n').chmod(0o755)
        self.write("bin/sync", "#!/bin/sh\n").chmod(0o755)

    def write(self, name: str, text: str) -> Path:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)
        return self.root / name

    def read(self, name: str) -> str | None:
        return (self.root / name).read_text() if (self.root / name).exists() else None

    def install(self, suffix: str, project: str, dependencies: str = "") -> None:
        """Without `dependencies`, prepares only the package."""
        venv = f"opt/k8sfromscratch{suffix}"
        if dependencies:
            self.write(f"{venv}/bin/python", dependencies)
        text = '__version__ = "0.37.1"\nDATA_FORMAT = 1\n'
        self.write(f"{venv}/lib/python3.11/site-packages/k8sfromscratch/__init__.py", text)
        self.write(f"{venv}/dependencies.stamp", dependencies or "d")
        self.write(f"{venv}/project.stamp", f"{project}\n")

    def run(self, command: str, **arguments: Any) -> str:
        environment = {"KFS_ROOT": str(self.root), "PATH": f"{self.root}/bin:{os.environ['PATH']}"}
        words = [sys.executable, "-I", "-S", self.root / "tool.pyz", f"releases.{command}"]
        return subprocess.check_output(words, input=json.dumps(arguments), env=environment, text=True)

    def status(self) -> Installed:
        return parse_release(json.loads(self.run("describe")))

    def switch(self, project: str = "", dependencies: str = "", **units: str) -> None:
        if project:
            self.install(".next", project, dependencies)
        texts = {f"{name}.service": text and unit(text) for name, text in units.items()}
        self.run("switch", units=texts, drop_ins=[], has_code=bool(project), is_drained=False, checks=[])


def unit(flags: str, inputs: str = "") -> str:
    return f"Environment=KFS_INPUTS={inputs or flags}\nExecStart=program {flags}\n"


@pytest.fixture
def tree(tmp_path: Path) -> Tree:
    """A machine of an earlier release, at the beginning of an upgrade."""
    tree = Tree(tmp_path)
    tree.install("", "p1", "d")
    for name, text in {f"{UNITS}/a.service": unit("old"), f"{UNITS}/b.service": unit("old"), CONFIG: "old"}.items():
        tree.write(name, text)
    tree.write(KEY, "old")
    tree.run("checkpoint")
    tree.write(CONFIG, "new")
    tree.write(KEY, "new")
    return tree


def assert_old(tree: Tree) -> None:
    assert tree.status() == Installed(
        tree.status().current, units=("a.service", "b.service"), has_checkpoint=True, is_committed=True
    )
    assert tree.status().current.identity == "d p1" and tree.read("opt/k8sfromscratch/bin/python") == "d"
    assert tree.read(f"{UNITS}/a.service") == tree.read(f"{UNITS}/b.service") == unit("old")
    assert (tree.read(CONFIG), tree.read(KEY)) == ("old", "new"), "keys never go back"


def test_two_failed_attempts_go_back_to_the_last_healthy_state(tree: Tree) -> None:
    tree.switch("p2", a="second", b="", c="added")
    tree.switch("p3", "e", a="third")
    assert (tree.status().current.identity, tree.status().earlier.identity) == ("e p3", "d p1")
    tree.run("undo")
    tree.run("undo")
    tree.run("commit")
    assert_old(tree)
    assert tree.read("calls").count("restart a.service b.service") == 1


def test_a_finished_upgrade_goes_back_once(tree: Tree) -> None:
    tree.switch("p2", a="new", c="added")
    tree.run("commit")
    tree.run("commit")
    assert tree.status().earlier.identity == "d p1" and tree.status().unfinished is None
    tree.run("reopen")
    assert tree.status().is_rollback
    tree.run("undo")
    tree.run("commit")
    assert_old(tree)


def test_a_deployment_follows_a_power_failure_at_the_start_of_a_rollback(tree: Tree) -> None:
    tree.switch("p2", a="new")
    tree.run("commit")
    (tree.root / "opt/k8sfromscratch.previous").rename(tree.root / "opt/k8sfromscratch.undo")
    tree.run("commit")
    assert tree.status().current.identity == "d p2" and tree.status().earlier is None


def test_later_settings_are_noticed_but_not_new_certificates(tree: Tree) -> None:
    tree.switch("p2", a="new")
    tree.run("commit")
    tree.write(f"{UNITS}/a.service", unit("new", inputs="renewed"))
    assert tree.status().changed_since == ()
    tree.switch(b="later")
    tree.run("commit")
    assert tree.status().changed_since == (f"{UNITS}/b.service",) and tree.status().earlier.identity == "d p1"


def test_going_back_never_removes_a_member_of_etcd(tree: Tree) -> None:
    tree.switch("p2", a="new")
    tree.write(f"{UNITS}/etcd.service", unit("joined"))
    tree.run("commit")
    assert tree.status().changed_since == (f"{UNITS}/etcd.service",)
    tree.switch(a="broken")
    tree.run("undo")
    assert tree.read(f"{UNITS}/etcd.service")


@pytest.mark.parametrize("state", ["pending", "switched", "started"])
def test_a_worker_that_goes_back_uses_no_missing_balancer(tree: Tree, state: str) -> None:
    def build_kubeconfig(url: str, key: str) -> str:
        return render("kubeconfig.j2", clusters={"a": url}, ca="ca", user="node", certificate="crt", key=key)

    path, master, local = (
        "etc/kubernetes/kubelet.kubeconfig",
        "https://192.0.2.11:6443",
        f"https://127.0.0.1:{BALANCER_PORT}",
    )
    tree.write(path, build_kubeconfig(master, "old"))
    tree.run("commit")
    tree.write(path, build_kubeconfig(local, "new"))
    if state == "switched":
        tree.switch("p2", **{"apiserver-balancer": "new"})
    if state == "started":
        tree.write(f"{UNITS}/apiserver-balancer.service", unit("new"))
    tree.run("undo")
    assert tree.read(path) == build_kubeconfig(local if state == "started" else master, "new")


def test_addons_that_follow_an_upgrade_with_a_limit_do_not_prevent_a_rollback(tree: Tree) -> None:
    manifest = "etc/kubernetes/manifests.d/dns.yaml"
    tree.write(manifest, "old image")
    tree.run("commit")
    tree.switch("p2", a="new")
    tree.run("commit")
    for text, changed in (("new image", ()), ("another setting", (manifest,))):
        tree.write(manifest, text)
        tree.run("commit")
        assert tree.status().changed_since == changed


@pytest.mark.parametrize("name", ["lib/python3.11/site-packages/k8sfromscratch/more.py", "bin/kubelet"])
def test_edited_code_is_noticed(tree: Tree, name: str) -> None:
    assert tree.status().changed_file == ""
    edited = tree.write(f"opt/k8sfromscratch/{name}", "")
    os.utime(edited, (2**33, 2**33))
    assert tree.status().changed_file == str(edited)
