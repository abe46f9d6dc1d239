"""The machine tool switches a machine's code and units, and rolls back. Tests with a lab run it with systemd."""

import os
from contextlib import suppress
from functools import partial

import pytest

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.layout import BALANCER_PORT, UNITS, VENV
from k8sfromscratch.provisioning.connections.installation import Installed
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import render
from tests.support.folder_machine.folder import Broken, Killed
from tests.support.folder_machine.machine import STAND_IN, FolderMachine

CONFIG = "/etc/containerd/config.toml"
KEY = f"{layout.PKI}/sa.key"
PACKAGE = "lib/python3.11/site-packages/k8sfromscratch"
RELEASE = f"{layout.STATE}/release"


def unit(flags: str, inputs: str = "") -> str:
    return f"Environment=KFS_INPUTS={inputs or flags}\nExecStart=program {flags}\n"


def install(machine: FolderMachine, venv: str, project: str, dependencies: str = "") -> None:
    """Without `dependencies`, prepares only the package."""
    if dependencies:
        machine.write(f"{venv}/bin/library", dependencies)
    if dependencies and venv != VENV:
        (machine / venv / "bin/python").symlink_to(STAND_IN)
    machine.write(f"{venv}/{PACKAGE}/__init__.py", '__version__ = "0.37.1"\nDATA_FORMAT = 1\n')
    machine.write(f"{venv}/{PACKAGE}/code.py", f"the code of {project}")
    machine.write(f"{venv}/dependencies.stamp", dependencies or "d")
    machine.write(f"{venv}/project.stamp", f"{project}\n")


def switch(
    machine: FolderMachine, project: str = "", dependencies: str = "", *, is_drained: bool = False, **units: str
) -> None:
    if project:
        install(machine, layout.NEXT_VENV, project, dependencies)
    texts = {f"{name}.service": text and unit(text) for name, text in units.items()}
    machine.remote.switch(texts, [], [], has_code=bool(project), is_drained=is_drained)


@pytest.fixture
def tree(machine: FolderMachine) -> FolderMachine:
    """A machine of an earlier release, at the beginning of an upgrade."""
    machine.install_python()
    install(machine, VENV, "p1", "d")
    machine.write(f"{UNITS}/a.service", unit("old"))
    machine.write(f"{UNITS}/b.service", unit("old"))
    machine.write(CONFIG, "old", 0o640)
    machine.write(KEY, "old")
    machine.remote.checkpoint()
    machine.write(CONFIG, "new")
    machine.write(KEY, "new")
    return machine


def assert_old(tree: FolderMachine) -> None:
    found = tree.remote.read_release()
    assert found == Installed(found.current, units=("a.service", "b.service"), has_checkpoint=True, is_committed=True)
    assert found.current.identity == "d p1" and tree.read(f"{VENV}/bin/library") == "d"
    assert tree.read(f"{VENV}/{PACKAGE}/code.py") == "the code of p1"
    assert tree.read(f"{UNITS}/a.service") == tree.read(f"{UNITS}/b.service") == unit("old")
    assert tree.read(CONFIG) == "old" and (tree / CONFIG).stat().st_mode & 0o777 == 0o640
    assert tree.read(KEY) == "new", "keys never roll back"


def test_two_failed_attempts_go_back_to_the_last_healthy_state(tree: FolderMachine) -> None:
    switch(tree, "p2", a="second", b="", c="added")
    switch(tree, "p2b")
    switch(tree, "p3", "e", a="third")
    assert (tree.remote.read_release().current.identity, tree.remote.read_release().earlier.identity) == (
        "e p3",
        "d p1",
    )
    tree.remote.undo()
    tree.remote.undo()
    tree.remote.commit()
    assert_old(tree)
    assert tree.steps.count("systemctl restart a.service b.service") == 1
    assert tree.system.active == tree.system.enabled == {"a.service", "b.service"}


def test_a_finished_upgrade_goes_back_once(tree: FolderMachine) -> None:
    switch(tree, "p2", a="new", c="added")
    tree.remote.commit()
    tree.remote.commit()
    assert tree.remote.read_release().earlier.identity == "d p1" and tree.remote.read_release().unfinished is None
    tree.remote.reopen()
    assert tree.remote.read_release().is_rollback
    tree.remote.undo()
    tree.remote.commit()
    assert_old(tree)


def test_a_deployment_follows_a_power_failure_at_the_start_of_a_rollback(tree: FolderMachine) -> None:
    switch(tree, "p2", a="new")
    tree.remote.commit()
    (tree.root / "opt/k8sfromscratch.previous").rename(tree.root / "opt/k8sfromscratch.undo")
    tree.remote.commit()
    assert tree.remote.read_release().current.identity == "d p2" and tree.remote.read_release().earlier is None


def test_later_settings_are_noticed_but_not_new_certificates(tree: FolderMachine) -> None:
    switch(tree, "p2", a="new")
    tree.remote.commit()
    tree.write(f"{UNITS}/a.service", unit("new", inputs="renewed"))
    assert tree.remote.read_release().changed_since == ()
    switch(tree, b="later")
    tree.remote.commit()
    assert (
        tree.remote.read_release().changed_since == ("etc/systemd/system/b.service",)
        and tree.remote.read_release().earlier.identity == "d p1"
    )


def test_going_back_never_removes_a_member_of_etcd(tree: FolderMachine) -> None:
    switch(tree, "p2", a="new")
    tree.write(f"{UNITS}/etcd.service", unit("joined"))
    tree.remote.commit()
    assert tree.remote.read_release().changed_since == ("etc/systemd/system/etcd.service",)
    switch(tree, a="broken")
    tree.remote.undo()
    assert tree.read(f"{UNITS}/etcd.service")


@pytest.mark.parametrize("state", ["pending", "switched", "started"])
def test_a_worker_that_goes_back_uses_no_missing_balancer(tree: FolderMachine, state: str) -> None:
    def build_kubeconfig(url: str, key: str) -> str:
        return render("kubeconfig.j2", clusters={"a": url}, ca="ca", user="node", certificate="crt", key=key)

    path = layout.KUBELET_KUBECONFIG
    master = "https://192.0.2.11:6443"
    local = f"https://127.0.0.1:{BALANCER_PORT}"
    tree.write(path, build_kubeconfig(master, "old"))
    tree.remote.commit()
    tree.write(path, build_kubeconfig(local, "new"), 0o600)
    if state == "switched":
        switch(tree, "p2", **{"apiserver-balancer": "new"})
    if state == "started":
        tree.write(f"{UNITS}/apiserver-balancer.service", unit("new"))
    tree.remote.undo()
    assert tree.read(path) == build_kubeconfig(local if state == "started" else master, "new")
    assert tree.has_private_files(path)


def test_addons_that_follow_an_upgrade_with_a_limit_do_not_prevent_a_rollback(tree: FolderMachine) -> None:
    manifest = "etc/kubernetes/manifests.d/dns.yaml"
    tree.write(f"/{manifest}", "old image")
    tree.remote.commit()
    switch(tree, "p2", a="new")
    tree.remote.commit()
    for text, changed in (("new image", ()), ("another setting", (manifest,))):
        tree.write(f"/{manifest}", text)
        tree.remote.commit()
        assert tree.remote.read_release().changed_since == changed


@pytest.mark.parametrize("name", ["lib/python3.11/site-packages/k8sfromscratch/more.py", "bin/kubelet"])
def test_edited_code_is_noticed(tree: FolderMachine, name: str) -> None:
    assert tree.remote.read_release().changed_file == ""
    edited = tree.write(f"{VENV}/{name}", "")
    os.utime(edited, (2**33, 2**33))
    assert tree.remote.read_release().changed_file == f"{VENV}/{name}"


@pytest.mark.parametrize("dependencies", ["", "e"], ids=["package", "venv"])
def test_each_moment_of_an_upgrade_and_a_rollback_leaves_a_way_back(tree: FolderMachine, dependencies: str) -> None:
    def check(step: str) -> None:
        files = tree.read_tree("/opt") | tree.read_tree("/etc") | tree.read_tree(RELEASE)
        assert "the code of p1" in files.values() and unit("old") in files.values(), step
        assert files[f"{UNITS}/a.service"] in (unit("old"), unit("new")) and files[CONFIG] in ("old", "new"), step
        for venv in (VENV, f"{VENV}.undo", f"{VENV}.previous"):
            if f"{venv}/project.stamp" in files and f"{venv}/{PACKAGE}/__init__.py" in files:
                assert files.get(f"{venv}/{PACKAGE}/code.py") == "the code of " + files[f"{venv}/project.stamp"].strip()
        if (tree / RELEASE / "good").exists():
            assert f"{RELEASE}/good/servers.json" in files and f"{RELEASE}/good{CONFIG}" in files, step
        if step.startswith(("rename", "replace", "unlink", "systemctl")):
            assert tree.is_locked(f"{RELEASE}/lock"), step
        if step.startswith("systemctl restart"):
            assert all(map(tree.has_synced_content, (VENV, UNITS, f"{RELEASE}/undo/a.service")))

    install(tree, layout.NEXT_VENV, "p2", dependencies)
    with tree.watching(check):
        tree.remote.switch({"a.service": unit("new")}, [], [], has_code=True, is_drained=False)
        assert "a.service" in tree.system.enabled
        for step in (tree.remote.commit, tree.remote.reopen, tree.remote.undo, tree.remote.commit):
            step()
    assert_old(tree)
    assert tree.steps.count("signal SIGHUP SIG_IGN") == 6, "a change continues if the connection breaks"


def test_a_commit_syncs_what_the_roles_have_written(tree: FolderMachine) -> None:
    assert not tree.has_synced_content(KEY)
    tree.remote.commit()
    assert tree.has_synced_content(KEY) and tree.has_synced_content(CONFIG)


def test_a_killed_switch_of_units_can_be_taken_back(tree: FolderMachine) -> None:
    change = partial(switch, tree, a="new", b="", c="added")
    for _ in tree.interrupt(change, Killed, ("replace", "unlink", "systemctl restart")):
        tree.remote.undo()
        tree.remote.commit()
        assert_old(tree)


def test_a_failed_step_of_a_switch_is_reported(tree: FolderMachine) -> None:
    for interruption in tree.interrupt(partial(switch, tree, a="new", b=""), Broken, ("sync", "systemctl")):
        assert isinstance(interruption.error, StepFailed), interruption.step


def test_a_later_checkpoint_keeps_the_healthy_state(tree: FolderMachine) -> None:
    tree.remote.checkpoint()
    tree.remote.undo()
    assert_old(tree)


def test_saved_settings_keep_their_owner_and_are_never_readable(tree: FolderMachine) -> None:
    proxy = tree.write("/etc/kubernetes/proxy.env", "a password", 0o600)
    with suppress(PermissionError):
        os.chown(proxy, 1234, 1234)
    owner = proxy.stat().st_uid
    assert (tree / RELEASE).stat().st_mode & 0o777 == 0o700
    with tree.revealing_nothing("config.toml", "config.toml.new"):
        tree.remote.commit()
        proxy.unlink()
        tree.remote.undo()
    assert proxy.read_text() == "a password" and proxy.stat().st_uid == owner


def test_a_removed_drop_in_has_a_copy(tree: FolderMachine) -> None:
    path = f"{UNITS}/a.service.d/own.conf"
    tree.write(path, "the owner's drop-in")
    with tree.always(lambda: tree.find("the owner's drop-in")):
        tree.remote.switch({}, [path], [], has_code=False, is_drained=False)
    assert tree.find("the owner's drop-in") == [layout.DROP_INS + path]


def test_the_units_of_others_are_neither_saved_nor_removed(tree: FolderMachine) -> None:
    tree.write(f"{UNITS}/own.service", "ExecStart=own")
    switch(tree, "p2", a="new")
    tree.remote.commit()
    assert tree.find("ExecStart=own") == [f"{UNITS}/own.service"]


@pytest.mark.parametrize("is_drained", [False, True])
def test_containers_are_killed_only_on_a_drained_node(tree: FolderMachine, is_drained: bool) -> None:
    tree.system.outputs["ctr -n k8s.io tasks ls"] = "agent\n"
    switch(tree, a="new", is_drained=is_drained)
    switch(tree, b="new")
    assert tree.remote.read_release().was_drained == is_drained
    for _ in range(2):
        tree.remote.undo()
    assert tree.steps.count("ctr -n k8s.io tasks kill -a -s KILL agent") == 2 * is_drained


def test_no_rollback_goes_back_behind_a_restore(tree: FolderMachine) -> None:
    switch(tree, "p2", a="new")
    tree.remote.commit()
    switch(tree, "p3", a="newer")
    tree.remote.forget_releases()
    found = tree.remote.read_release()
    assert found == Installed(found.current, units=("a.service", "b.service"), is_restored=True)
    assert not tree.find("the code of p1") and not tree.find("the code of p2")
    tree.remote.commit()
    assert tree.remote.read_release().is_committed


def test_a_layer_remains_while_a_release_a_unit_or_a_process_uses_it(tree: FolderMachine) -> None:
    for name in ("earlier", "later", "running", "registry", "unused", "later.new"):
        tree.write(f"{layout.LAYERS}/{name}/contents.json", f'{{"date": "{name}", "packages": ["pkg:{name}"]}}')
    (tree / layout.SYSTEM).symlink_to(tree / layout.LAYERS / "earlier")
    (tree.make_directory("/proc/7") / "exe").symlink_to(tree / layout.LAYERS / "running/shim")
    install(tree, layout.NEXT_VENV, "p2", "e")
    (tree / layout.NEXT_VENV / "system").symlink_to(tree / layout.LAYERS / "later")
    tree.remote.switch({"a.service": unit(f"{layout.LAYERS}/registry/a")}, [], [], has_code=True, is_drained=False)
    tree.remote.commit()
    assert sorted(os.listdir(tree / layout.LAYERS)) == ["earlier", "later", "registry", "running"]
    assert tree.remote.read_release().packages == ("pkg:later",)
    tree.remote.reopen()
    tree.remote.undo()
    tree.remote.commit()
    assert sorted(os.listdir(tree / layout.LAYERS)) == ["earlier", "running"]
    assert tree.remote.read_release().bundle_date == "earlier"
