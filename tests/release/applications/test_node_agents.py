"""Agents read the files and namespaces of their node."""

import re

import pytest

from tests.support.applications.application import Application, request
from tests.support.provisioner.lab.workloads import idle


@pytest.mark.application("rsyslog")
def test_rsyslog(app: Application) -> None:
    """Follows the node's container logs, and adds the labels of each pod (libcurl)."""
    agent = app.pods("app=rsyslog")[0]

    def is_collected(phase: str) -> bool:
        lines = app.run(agent["metadata"]["name"], "cat", "/tmp/collected", check=False)
        return bool(re.search(rf"^{phase} \S+ stdout F hello$", lines, re.MULTILINE))

    for phase in app.around_restart():
        writer = idle(f"writer-{phase}", node=agent["spec"]["nodeName"])
        writer["metadata"]["labels"] = {"phase": phase}
        writer["spec"]["containers"][0]["command"] = ["sh", "-c", "while echo hello; do sleep 1; done"]
        app.apply(writer)
        app.wait_until(is_collected, phase)


@pytest.mark.application("node-exporter")
def test_node_exporter(app: Application) -> None:
    """Measures a file system that the node mounts later (host namespaces, mount propagation)."""
    worker = app.lab.workers[0]
    for phase in app.around_restart():
        path = f"/srv/{phase}"
        app.lab.ssh(worker, f"mount --mkdir --types=tmpfs --options=size=64k tmpfs {path}")
        try:
            metrics = request(f"http://{app.lab.node_address(worker)}:9100/metrics?collect[]=filesystem")
        finally:
            app.lab.ssh(worker, f"umount {path} && rmdir {path}")
        assert f'node_filesystem_size_bytes{{device="tmpfs",fstype="tmpfs",mountpoint="{path}"}} 65536\n' in metrics
