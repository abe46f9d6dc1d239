"""`kfs image load`: the transfer of images to a real containerd."""

import asyncio
import io
import os
import subprocess
import sys
from contextlib import redirect_stdout

import pytest
from rich.console import Console

from k8sfromscratch.native_runtime.cluster_lock import hold_cluster_lock
from k8sfromscratch.native_runtime.image_archive import read_images
from k8sfromscratch.native_runtime.images import ImageStore
from k8sfromscratch.node_interfaces.cri.cri import CriRuntime
from k8sfromscratch.provisioning.commands.images import commands as image_commands
from k8sfromscratch.provisioning.commands.images.targets import NATIVE, MachineTarget, find_targets
from k8sfromscratch.provisioning.images.transfer import list_images, send_images
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from tests.support.provisioner.images import image_load
from tests.support.provisioner.images.image_load import APP
from tests.support.runtimes.private_containerd import PROGRAMS, PrivateContainerd

make_archive = image_load.make_archive


@pytest.fixture(scope="module")
def containerd(needs):
    needs(*PROGRAMS, root=True)
    daemon = PrivateContainerd()
    try:
        daemon.start()
        yield daemon
    finally:
        daemon.stop()


def test_only_missing_layers_are_sent(containerd, make_archive, tmp_path):
    def command(line):
        return ["sh", "-c", f"export CONTAINERD_ADDRESS={containerd.base}/containerd.sock; {line}"]

    def send(archive):
        sent = send_images(command, read_images(archive), lambda sent, total: progress.append((sent, total)))
        return None if sent is None else sent.layers

    progress = []
    assert send(make_archive("a", "b")) == 2
    assert progress[0][0] == 0 and progress[-1][0] == progress[-1][1] > 0
    assert send(make_archive("a", "b")) is None
    assert send(make_archive("a", "b", "c", name="docker.io/library/app:2")) == 1
    assert {APP, "docker.io/library/app:2"} <= {image.reference for image in list_images(command)}

    async def find(name):
        runtime = CriRuntime(containerd.endpoint)
        try:
            return await runtime.image(name)
        finally:
            await runtime.close()

    assert asyncio.run(find("docker.io/library/app:2")).tags == ("docker.io/library/app:2",)
    mounted = tmp_path / "mounted"
    subprocess.run(
        command(f"mkdir {mounted}; ctr -n k8s.io images mount docker.io/library/app:2 {mounted}"), check=True
    )
    try:
        assert sorted(path.name for path in mounted.iterdir()) == ["a", "b", "c"]
    finally:
        subprocess.run(command(f"ctr -n k8s.io images unmount {mounted}"), check=True)


def test_the_commands_print_what_each_node_has(containerd, make_archive):
    def command(line):
        return ["sh", "-c", f"export CONTAINERD_ADDRESS={containerd.base}/containerd.sock; {line}"]

    output = io.StringIO()
    console = Console(file=output)
    nodes = {
        "n1": MachineTarget(command),
        "n2": MachineTarget(lambda line: ["sh", "-c", "echo no route to n2 >&2; exit 255"]),
    }
    archive = make_archive("d", name="docker.io/library/late:latest", file="late.tar")
    assert image_commands.load([str(archive)], nodes, console) == 1
    assert "n1  received 1 layer, " in output.getvalue() and "no route to n2" in output.getvalue()
    assert "late:latest; set imagePullPolicy: IfNotPresent" in output.getvalue()
    with redirect_stdout(io.StringIO()) as table:
        assert image_commands.show_list({"n1": MachineTarget(command)}) == 0
    lines = [line.split() for line in table.getvalue().splitlines()]
    assert lines[0] == ["IMAGE", "SIZE", "NODES"]
    assert [line[-1] for line in lines if line[0] == "docker.io/library/late:latest"] == ["all"]


def test_a_cluster_of_kfs_cluster_gets_images(containerd, make_archive, tmp_path):
    """The program `ssh` runs the command on this host, after the greeting of a shell's start file."""
    (tmp_path / "ssh").write_text(
        '#!/bin/sh\n[ "$1" = -G ] && exit\nfor last; do :; done; echo Hello; exec sh -c "$last"\n'
    )
    (tmp_path / "ssh").chmod(0o755)
    (tmp_path / "cluster.yaml").write_text("name: mine\nmasters: [{name: m, address: 192.0.2.1}]\n")
    ClusterFile.read(tmp_path / "cluster.yaml").save(tmp_path / "clusters" / "mine" / "cluster.yaml")
    variables = {"KFS_STATE_DIR": str(tmp_path), "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    variables["CONTAINERD_ADDRESS"] = f"{containerd.base}/containerd.sock"

    def kfs_image(*words, cwd):
        command = [sys.executable, "-m", "k8sfromscratch.cli", "image", *words]
        return subprocess.check_output(command, env=os.environ | variables, cwd=cwd, text=True)

    archive = make_archive("e", name="docker.io/library/own:1")
    assert "m  received 1 layer" in kfs_image("load", str(archive), cwd=tmp_path)
    assert "docker.io/library/own:1" in kfs_image("list", "--name=mine", cwd=tmp_path / "clusters")


def test_a_native_cluster_gets_images_while_it_runs(needs, make_archive, tmp_path, monkeypatch):
    needs(root=True)
    monkeypatch.setenv("KFS_LAB_DIR", str(tmp_path / "lab"))  # other tests stop machines of the checkout's lab
    root = tmp_path / "containers"
    root.mkdir()
    output = io.StringIO()
    with hold_cluster_lock(root):
        targets = find_targets(root)
        assert list(targets) == [NATIVE]
        for _ in range(2):
            assert image_commands.load([str(make_archive("a", "b"))], targets, Console(file=output)) == 0
        assert [image.reference for image in targets[NATIVE].list_images()] == [APP]
    assert "kfs up  received 2 layers" in output.getvalue() and "kfs up  is up to date" in output.getvalue()
    assert ImageStore(root).find("app:1").is_pinned
