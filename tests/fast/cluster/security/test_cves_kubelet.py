"""Published vulnerabilities of Kubernetes' kubelet that concern volumes, logs and other files of containers.

Each test does what the vulnerability describes, but with harmless files: `node` stands for the node's file system, and
a function of the test stands for the container that changes its volume.
"""

import asyncio
import os
from pathlib import Path

import pytest

from k8sfromscratch.components.kubelet.decisions.logs import LogOptions
from k8sfromscratch.components.kubelet.decisions.volumes import File
from k8sfromscratch.components.kubelet.log_files import delete_logs, open_log, read_log, rotate
from k8sfromscratch.components.kubelet.volumes.atomic_writer import write_files
from k8sfromscratch.linux.beneath import Directory
from tests.support.cluster.security.cves_kubelet import node

__all__ = ["node"]


def test_cve_2017_1002102_a_data_link_that_a_container_changed(tmp_path: Path, node: Path) -> None:
    """The kubelet updates a Secret volume and removes the directory that `..data` refers to."""
    volume = tmp_path / "volume"
    volume.mkdir()
    with Directory.at(volume) as directory:
        write_files(directory, {"key": File(b"old", 0o644)})
        (volume / "..data").unlink()
        (volume / "..data").symlink_to(node / "etc")
        write_files(directory, {"key": File(b"new", 0o644)})
    assert (volume / "key").read_text() == "new"


def test_a_log_that_is_a_link(tmp_path: Path, node: Path) -> None:
    """A collector of logs mounts /var/log and replaces its own log. `kubectl logs` would then show any file of the
    node.
    """
    log = tmp_path / "logs" / "default_pod_u1" / "app" / "0.log"
    log.parent.mkdir(parents=True)
    log.symlink_to(node / "etc" / "passwd")

    async def read() -> bytes:
        return b"".join([chunk async for chunk in read_log(log, LogOptions(), lambda: False)])

    with pytest.raises(OSError, match="symbolic links"):
        asyncio.run(read())
    assert not rotate(log, keep_files=2, stamp="1")
    log.unlink()
    log.parent.rmdir()
    log.parent.symlink_to(node / "etc")
    for use in (lambda: open_log(log), lambda: rotate(log, keep_files=2, stamp="1")):
        with pytest.raises(OSError, match=r"symbolic links|Not a directory"):
            use()
    delete_logs(log.parents[1])
    assert os.listdir(log.parents[2]) == []
