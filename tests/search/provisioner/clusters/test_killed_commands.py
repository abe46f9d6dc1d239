"""`snapshot save`, `snapshot restore` and `destroy` are killed at several moments, and then run again."""

import os
import signal
import subprocess
import threading
from collections.abc import Callable

from k8sfromscratch.provisioning.providers.nspawn import cgroups
from tests.support.provisioner.clusters.fixtures import TIMEOUT_S, Cluster, Clusters, run

POLL_S = 0.005


def kill_when(cluster: Cluster, words: list[str], holds: Callable[[], object]) -> None:
    """Starts a command, and kills it with its children as soon as the check is true."""
    assert not holds()
    command = cluster.build_command(*words)
    with subprocess.Popen(command, cwd=cluster.file.parent, env=cluster.environment, start_new_session=True) as process:
        while not holds():
            assert process.poll() is None, f"{words} has ended before it could be killed"
            threading.Event().wait(POLL_S)
        os.killpg(process.pid, signal.SIGKILL)
        assert process.wait(TIMEOUT_S) == -signal.SIGKILL


def test_killed_commands_can_be_repeated(clusters: Clusters) -> None:
    cluster = clusters.lab(addons={"ingress": False, "gateway_api": False})
    cluster.apply()
    cluster.kubectl("create", "secret", "generic", "kept", "--from-literal=a=b")

    def is_stopped() -> bool:
        return not cgroups.find_names(f"{cluster.name}-.*")

    save, restore = (["snapshot", action, "saved", "--yes"] for action in ("save", "restore"))
    for moment in ((cluster.directory / "saving").exists, is_stopped):
        kill_when(cluster, save, moment)
    cluster.kfs(*save)
    cluster.kubectl("delete", "secret", "kept")

    for moment in (is_stopped, lambda: not is_stopped()):
        kill_when(cluster, restore, moment)
    cluster.kfs(*restore)
    assert cluster.get("secret", "kept")["data"] == {"a": "Yg=="}
    assert cluster.apply()["changes"] == []

    kill_when(cluster, ["destroy", "--yes"], is_stopped)
    cluster.kfs("destroy", "--yes")
    cluster.kfs("snapshot", "delete", "saved", "--yes")
    assert f"{cluster.name}-" not in run(["ip", "-o", "link"]).stdout + run(["nft", "list", "tables"]).stdout
    assert is_stopped() and not cluster.directory.exists()
