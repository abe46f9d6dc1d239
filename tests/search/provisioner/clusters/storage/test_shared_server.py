"""Shared storage on a real server that can hang or refuse root: bindfs, a program of FUSE."""

import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.provisioner.clusters.fixtures import Clusters, run
from tests.support.provisioner.clusters.shared_volumes import (
    create_claim,
    create_user,
    list_connected,
    list_pods,
    run_in,
    wait_for_event,
)
from tests.support.provisioner.clusters.waiting import wait_until

HUNG = "the shared storage /mnt/shared/nas does not respond"


@contextmanager
def serving(point: Path, *options: str) -> Iterator[subprocess.Popen[bytes]]:
    files = point.parent.with_name(point.name)
    for folder in (files, point):
        folder.mkdir(parents=True)
    with subprocess.Popen(["bindfs", "-f", "-o", "attr_timeout=0,entry_timeout=0", *options, files, point]) as server:
        try:
            wait_until(point.is_mount)
            yield server
        finally:
            server.kill()
            run(["umount", "--lazy", str(point)], status=None)


def test_a_server_that_refuses_root_or_hangs(clusters: Clusters, needs: Callable[..., None], tmp_path: Path) -> None:
    needs("bindfs", root=True)
    mounts = tmp_path / "mounts"
    with serving(mounts / "nas") as server, serving(mounts / "squashed", "--chown-deny"):
        cluster = clusters.lab(workers=1, shared_directory=str(mounts), shared_storage="/mnt/shared/squashed")
        assert "no_root_squash" in cluster.kfs("apply", status=1).stderr
        assert list_connected(cluster) == [] and not any((tmp_path / "squashed").iterdir())

        cluster.write(shared_storage="/mnt/own")
        for machine in ("master-1", "worker-1"):
            cluster.ssh(machine, "mkdir /mnt/own && mount -t tmpfs own /mnt/own")
        assert "does not show what master-1 has written" in cluster.kfs("apply", status=1).stderr

        cluster.write(shared_storage="/mnt/shared/nas")
        cluster.apply()
        create_claim(cluster, "files")
        create_user(cluster, "restarting", "files", script="sleep 3", subPath="part")
        create_user(cluster, "leaving", "files", subPath="part")
        create_user(cluster, "web", "files")
        run_in(cluster, "leaving", "echo upload >/data/file")
        run_in(cluster, "web", "true")

        server.send_signal(signal.SIGSTOP)
        try:
            wait_for_event(cluster, HUNG)
            cluster.kubectl("delete", "deployment/leaving")
            wait_until(lambda: not list_pods(cluster, "leaving"))
            cluster.ssh("worker-1", "timeout 15 systemctl restart kubelet")
            create_claim(cluster, "own", "ReadWriteOnce", None)
            create_user(cluster, "other", "own")
            run_in(cluster, "other", "touch /data/file")
            for command in ("apply", "check"):
                done = cluster.kfs(command, status=1, timeout_s=300)
                assert (
                    "worker-1 cannot use the shared storage /mnt/shared/nas (it does not" in done.stdout + done.stderr
                )
            assert cluster.ssh("worker-1", "systemctl show --value --property=NRestarts kubelet") == "0\n"
        finally:
            server.send_signal(signal.SIGCONT)
        assert run_in(cluster, "web", "cat /data/part/file") == "upload"
        wait_until(lambda: len(list_connected(cluster)) == 2)
