"""The first run ends without a network, on a full disk, and by Ctrl-C. The same command then continues."""

import itertools
import os
import signal
import subprocess
from pathlib import Path

import pytest

from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.fixtures import clusters as clusters

pytestmark = pytest.mark.timeout(3600)

CLOSED = "http://127.0.0.1:9"
NO_NETWORK = {"http_proxy": CLOSED, "https_proxy": CLOSED, "HTTPS_PROXY": CLOSED, "no_proxy": "", "NO_PROXY": ""}


def interrupt(cluster: Cluster, after_s: float) -> bool:
    """Returns whether the run has succeeded before Ctrl-C."""
    options = {"cwd": cluster.file.parent, "env": cluster.environment, "start_new_session": True, "text": True}
    with subprocess.Popen(cluster.build_command("apply"), stderr=subprocess.PIPE, **options) as process:
        assert process.stderr.readline().startswith("Lab ")
        try:
            _, errors = process.communicate(timeout=after_s)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGINT)
            _, errors = process.communicate()
    assert "Traceback" not in errors, errors
    assert process.returncode == 0 or "interrupted. Run the command again" in errors, errors
    return process.returncode == 0


def test_each_cause_is_named_and_the_same_command_continues(clusters: Clusters, tmp_path: Path) -> None:
    cache = tmp_path / "cache"
    cache.mkdir()
    disk = tmp_path / "disk"
    run(["truncate", "--size=8G", str(disk)])
    run(["mkfs.ext4", "-q", "-m0", str(disk)])
    run(["mount", "-o", "loop", str(disk), str(cache)])
    clusters.cleanup.callback(run, ["umount", "--lazy", str(cache)])
    cluster = clusters.lab()
    usual = cluster.environment | {"KFS_CACHE_DIR": str(cache)}

    cluster.environment = usual | NO_NETWORK
    assert "check this host's network" in cluster.kfs("apply", status=1).stderr

    cluster.environment = usual
    for free_mb in (30, 200):
        status = os.statvfs(cache)
        run(["fallocate", f"--length={status.f_bavail * status.f_frsize - (free_mb << 20)}", str(cache / "filler")])
        assert "free some space" in cluster.kfs("apply", status=1).stderr.lower()
        (cache / "filler").unlink()

    assert any(interrupt(cluster, 1.5**number) for number in itertools.count())
    cluster.kfs("check")
