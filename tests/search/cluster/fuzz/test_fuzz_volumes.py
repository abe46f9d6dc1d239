"""A container changes its volumes while the kubelet works on them. No file outside may change or become visible.

The container acts between any two calls of the kubelet's code: Python reports each of them to a profile function. So a
seed repeats the same race, and no race depends on the machine's speed.
"""

import asyncio
import os
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random
from types import FrameType
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from k8sfromscratch.components.kubelet import log_files
from k8sfromscratch.components.kubelet.decisions.volumes import File
from k8sfromscratch.components.kubelet.volumes.atomic_writer import write_files
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from tests.support.fakes.pod_machine import make_pod
from tests.support.fakes.pod_volumes import make_volumes

SECRET = "a file of the node"
NAMES = ("a", "b", "..data", "..data_tmp", "0.log", "0.log.1")
ACTIONS_SHARE = 0.05
"""The share of calls during which the container acts."""

LOG = "default_web_u1/app/0.log"


class Node:
    """The node's files, in `root`. Containers can write to everything below `writable`, and may not reach `outside`."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.outside = root / "outside"
        for name in NAMES:
            (self.outside / "a" / name).mkdir(parents=True)
            (self.outside / "a" / name / "file").write_text(SECRET)
        (self.outside / "b").write_text(SECRET)
        self.before = self.describe()
        self.volumes = make_volumes(root)
        self.pod = make_pod(
            {"name": "app", "volumeMounts": [{"name": "v", "mountPath": "/v"}, {"name": "v", "mountPath": "/s"}]},
            volumes=[{"name": "v", "emptyDir": {}}],
        )
        asyncio.run(self.volumes.set_up(self.pod, {}, ()))
        self.files, self.logs = root / "files", root / "logs"
        self.pod_logs = self.logs / "default_web_u1"
        self.mounted: Path | None = None
        """The path that the runtime mounts as the container's subPath."""
        self.writable = [Path(self.mounts()["/v"]), self.files, self.logs]
        for directory in (self.files, (self.logs / LOG).parent):
            directory.mkdir(parents=True)

    def describe(self) -> list[tuple[object, ...]]:
        """Returns names, types, modes, owners, times and sizes of all files outside."""
        paths = sorted([self.outside, *self.outside.rglob("*")])
        return [
            (path, status.st_mode, status.st_uid, status.st_gid, status.st_nlink, status.st_mtime_ns, status.st_size)
            for path in paths
            if (status := path.lstat())
        ]

    def inodes(self) -> set[int]:
        return {path.lstat().st_ino for path in [self.outside, *self.outside.rglob("*")]}

    def mounts(self) -> dict[str, str]:
        found = self.volumes.container_mounts(self.pod, self.pod["spec"]["containers"][0], 0, {})
        return {mount.container_path: mount.host_path for mount in found}


class Container:
    """Replaces, moves and deletes names in the directories that it may write to."""

    def __init__(self, node: Node, random: Random) -> None:
        self._node = node
        self._random = random

    @contextmanager
    def act_during_calls(self) -> Iterator[None]:
        def on_event(frame: FrameType, event: str, argument: object) -> None:
            if self._random.random() < ACTIONS_SHARE:
                with suppress(OSError):
                    self.act()

        sys.setprofile(on_event)
        try:
            yield
        finally:
            sys.setprofile(None)

    def act(self) -> None:
        start = self._random.choice(self._node.writable)
        directories = [start, *(path for path in start.rglob("*") if path.is_dir() and not path.is_symlink())]
        parent = self._random.choice(directories)
        present = os.listdir(parent)
        path = parent / self._random.choice([*present, *NAMES])
        match self._random.choice(("move", "link", "link", "link", "directory", "file", "pipe")):
            case "move":
                path.rename(self._random.choice(directories) / self._random.choice(NAMES))
            case "link":
                self._remove(path)
                outside = self._node.outside
                targets = (outside, outside / "a", outside / "b", Path("../../outside"), Path(".."))
                path.symlink_to(self._random.choice(targets))
            case "directory":
                self._remove(path)
                path.mkdir()
            case "file":
                self._remove(path)
                path.write_text("from the container")
            case "pipe":
                self._remove(path)
                os.mkfifo(path)

    def _remove(self, path: Path) -> None:
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)


def update_files(node: Node, random: Random) -> None:
    """Updates a volume that a container has changed."""
    names = random.sample(("a", "b", "a2/b", "a2/c"), random.randint(0, 4))
    with Directory.at(node.files) as volume:
        write_files(volume, {name: File(random.randbytes(2), 0o644) for name in names}, owner_gid=1)


def mount_sub_path(node: Node, random: Random) -> None:
    sub_path = random.choice(("a", "b", "a/a", "a/b/..data", "b/a/a"))
    node.pod["spec"]["containers"][0]["volumeMounts"][1]["subPath"] = sub_path
    node.mounted = Path(node.mounts()["/s"])


def read_log(node: Node, random: Random) -> None:
    with log_files.open_log(node.logs / LOG) as stream:
        assert SECRET not in stream.read().decode()


def rotate_log(node: Node, random: Random) -> None:
    log_files.make_log_directory(node.pod_logs, "app")
    log_files.rotate(node.logs / LOG, keep_files=2, stamp="1")


def delete_logs(node: Node, random: Random) -> None:
    log_files.delete_logs(node.pod_logs)


def tear_down(node: Node, random: Random) -> None:
    asyncio.run(node.volumes.tear_down_volumes("u1"))


def set_up(node: Node, random: Random) -> None:
    asyncio.run(node.volumes.set_up(node.pod, {}, ()))


Operation = Callable[[Node, Random], None]
OPERATIONS: tuple[Operation, ...] = (
    update_files,
    mount_sub_path,
    read_log,
    rotate_log,
    delete_logs,
    tear_down,
    set_up,
)


@settings(max_examples=30)
@given(st.integers(0, 2**32))
def run(seed: int) -> None:
    with tempfile.TemporaryDirectory() as root, Directory.at(Path(root)) as directory:
        try:
            _check(Node(Path(root)), Random(seed))
        finally:
            mounts.unmount_below(directory)


def test_a_container_that_changes_its_volumes_during_every_operation(
    needs: Callable[..., None], monkeypatch: pytest.MonkeyPatch
) -> None:
    needs(root=True)
    monkeypatch.setattr(asyncio, "to_thread", _call)
    run()


async def _call(function: Callable[..., None], *arguments: Any) -> None:
    """Replaces `asyncio.to_thread`, so that the container acts in the thread of the test."""
    function(*arguments)


def _check(node: Node, random: Random) -> None:
    container = Container(node, random)
    for operation in random.sample(OPERATIONS, len(OPERATIONS)):
        with suppress(OSError, ConfigError), container.act_during_calls():
            operation(node, random)
        for _ in range(20):
            with suppress(OSError):
                container.act()
        if node.mounted is not None and node.mounted.exists():
            assert node.mounted.stat().st_ino not in node.inodes(), "the runtime mounts a file of the node"
        assert node.describe() == node.before, operation
    asyncio.run(node.volumes.remove_pod("u1", str(node.pod_logs)))
    assert not os.path.lexists(node.pod_logs)
    assert node.volumes.known_pods() == []
    assert node.describe() == node.before
