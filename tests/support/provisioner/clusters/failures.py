"""Runs `kfs cluster watch` beside a test or a benchmark, and reads how a lab has reacted to a failed machine."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.core import watch_actions
from tests.support.provisioner.clusters.fixtures import Cluster


@contextmanager
def watching(cluster: Cluster, *words: str) -> Iterator[None]:
    """Ends it with SIGKILL, and fails if it has ended earlier. Its output is in `watch.log`, beside the cluster file."""
    log = cluster.file.with_name("watch.log")
    command = cluster.build_command("watch", *words)
    with (
        log.open("w") as output,
        subprocess.Popen(
            command, cwd=log.parent, env=cluster.environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        ) as process,
    ):
        try:
            yield
            assert process.poll() is None, f"`kfs cluster watch` has ended:\n{log.read_text()}"
        finally:
            process.kill()


def list_actions(cluster: Cluster) -> list[watch_actions.Action]:
    place = (f"--namespace={watch_actions.NAMESPACE}", "configmap", watch_actions.CONFIG_MAP)
    return watch_actions.read_actions(
        json.loads(cluster.kubectl("get", *place, "--ignore-not-found", "-ojson") or "{}")
    )


def is_whole(cluster: Cluster) -> bool:
    """Returns whether the API answers, and all nodes are ready and have no taint of a failure."""
    listed = cluster.kubectl("get", "nodes", "--output=json", "--request-timeout=5s", status=None)
    nodes = json.loads(listed or "{}").get("items", ())
    taints = [taint["key"] for node in nodes for taint in node["spec"].get("taints", ())]
    return (
        len(nodes) == cluster.values["masters"] + cluster.values["workers"]
        and all(is_condition_true(node, "Ready") for node in nodes)
        and not any(key.startswith("node.kubernetes.io/") for key in taints)
    )
