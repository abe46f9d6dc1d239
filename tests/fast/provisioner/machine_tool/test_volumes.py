"""The hash of a volume notices each difference, and a moved volume keeps its files and is bound to its claim again."""

import os
import subprocess
from contextlib import suppress
from itertools import count
from pathlib import Path

import pytest

from k8sfromscratch.api.objects import annotations_of
from k8sfromscratch.api.volume_fields import SELECTED_NODE
from k8sfromscratch.embedded.python_api.threaded import BlockingCluster
from k8sfromscratch.machine_tool import layout, volumes
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.provisioning.model.decisions.local_volumes import build_moved
from tests.support.folder_machine.folder import Killed
from tests.support.folder_machine.machine import FolderMachine

CLAIM = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data
  annotations: {volume.kubernetes.io/selected-node: node-1}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
"""
FILES = (
    "mkdir -p a/d && echo 1 >a/d/f && ln a/d/f a/hard && ln -s d a/soft && truncate -s 3M a/sparse && echo x >>a/sparse"
)


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(layout, "VOLUMES", os.fspath(tmp_path))
    return tmp_path


@pytest.mark.parametrize(
    ("change", "is_same"),
    [
        ("cp --sparse=never sparse dense && mv dense sparse", True),
        ("echo 2 >d/f", False),
        ("chmod 700 d", False),
        ("rm hard && cp -p d/f hard", False),
        ("ln -sfn e soft", False),
        ("truncate -s +1 sparse", False),
        ("printf y | dd of=sparse bs=1 seek=9 conv=notrunc", False),
        ("mkdir empty", False),
        ("mv sparse sparsf", False),
    ],
)
def test_the_hash_ignores_only_holes(folder: Path, change: str, is_same: bool) -> None:
    script = f"{FILES} && cp -a a b && (cd b && {change}) && find . -exec touch -h -d @1 {{}} +"
    subprocess.run(["sh", "-c", script], cwd=folder, check=True, capture_output=True)
    assert (volumes.digest("a") == volumes.digest("b")) == is_same


def test_the_hash_covers_times_attributes_and_owners(folder: Path) -> None:
    file = folder / "rows"
    file.touch()
    changes = (
        lambda: os.utime(file, (1, 1)),
        lambda: os.setxattr(file, "user.checksum", b"0123"),
        lambda: os.chown(file, 1234, -1),
        lambda: os.chown(file, -1, 1234),
    )
    for change in changes:
        before = volumes.digest("rows")
        with suppress(OSError):  # the file system has no attributes, or the user is not root
            change()
            assert volumes.digest("rows") != before


def test_a_move_that_is_killed_at_any_request_keeps_the_files_and_continues(
    master: FolderMachine, shared_cluster: BlockingCluster, api: Api
) -> None:
    shared_cluster.apply(CLAIM)
    shared_cluster.wait_for("pvc/data", lambda claim: claim["status"]["phase"] == "Bound")
    (before,) = master.remote.list_volume_objects()["persistentvolumes"]
    assert before["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
    name = before["metadata"]["name"]
    path = f"{volumes.VOLUMES}/{name}"
    before["metadata"]["finalizers"].append("example.com/backup")
    master.remote.begin_volume_moves([build_moved(before, "node-2")])
    killed_at = []

    def kill_once_at_each_request(step: str) -> None:
        if step == f"DELETE {path}":
            policy = api.request("GET", path)["spec"]["persistentVolumeReclaimPolicy"]
            assert policy == "Retain", "the provisioner would delete the files"
        if step not in killed_at:
            killed_at.append(step)
            raise Killed

    with master.watching(kill_once_at_each_request):
        for runs in count(1):
            (wanted,) = master.remote.list_volume_objects()["moving"]
            with suppress(Killed):
                master.remote.rebind_volume(wanted, "node-2")
            if len(killed_at) < runs:
                break
    assert killed_at[-2:] == [f"DELETE {path}", f"POST {volumes.VOLUMES}"]
    claim = shared_cluster.wait_for("pvc/data", lambda claim: claim["status"]["phase"] == "Bound")
    assert annotations_of(claim)[SELECTED_NODE] == "node-2" and claim["spec"]["volumeName"] == name
    after = api.request("GET", path)
    assert after["spec"] == wanted["spec"] != before["spec"]
    assert annotations_of(wanted).items() <= annotations_of(after).items()
    assert set(wanted["metadata"]["finalizers"]) <= set(after["metadata"]["finalizers"])
    master.remote.rebind_volume(wanted, "node-2")
    assert api.request("GET", path)["metadata"]["uid"] == after["metadata"]["uid"]
    master.remote.end_volume_move(name)
    assert volumes.read_moves(api) == {}


def test_the_record_of_a_move_remains_until_its_own_end(master: FolderMachine, api: Api) -> None:
    master.remote.begin_volume_moves([{"metadata": {"name": "a"}}])
    master.steps.clear()
    master.remote.begin_volume_moves([{"metadata": {"name": name}} for name in "bc"])
    assert len(master.steps) == 1, "the volumes of a pod move together"
    for name, remaining in (("a", "bc"), ("b", "c"), ("c", "")):
        master.remote.end_volume_move(name)
        assert "".join(volumes.read_moves(api)) == remaining
