"""Fixtures with real containers: a kubelet that uses its own containerd.

There are no controllers, so tests bind pods to the node.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

from k8sfromscratch.api.registry import PODS
from tests.support.programs.kubectl import Kubectl
from tests.support.runtimes.private_containerd import PROGRAMS
from tests.support.runtimes.private_runtimes import make_runtime

FOREVER = "trap 'exit 0' TERM; sleep 1000 & wait"
NODE = "machine"


@pytest.fixture(scope="session")
def node(needs: Callable[..., None], request: pytest.FixtureRequest) -> Iterator[str]:
    """The name of the node, which is ready."""
    needs(*PROGRAMS, "kubectl", root=True)
    cluster, admin = request.getfixturevalue("cluster"), request.getfixturevalue("admin")
    daemon = make_runtime()
    try:
        daemon.start()
        cluster.start_kubelet(daemon.endpoint)
        with admin.start(
            "get",
            "nodes",
            "--watch",
            "-o",
            "jsonpath={.metadata.name} {.status.daemonEndpoints.kubeletEndpoint.Port}{'\\n'}",
        ) as nodes:
            next(line for line in iter(nodes.line, "") if line.startswith(f"{NODE} ") and line.split()[1:])
        yield NODE
        everywhere = replace(admin, namespace="")
        everywhere(
            "wait",
            "pods",
            "--all-namespaces",
            f"--field-selector=spec.nodeName={NODE}",
            "--for=delete",
            "--timeout=30s",
        )
    finally:
        daemon.stop()


@pytest.fixture
def containers(node: str, release: Kubectl) -> Iterator["Containers"]:
    """Runs the test with each release of kubectl.

    Depending on the release, streams use SPDY, WebSocket, or SPDY in a WebSocket.
    """
    made = Containers(release)
    yield made
    made.remove()


@pytest.fixture
def newest(node: str, kubectl: Kubectl) -> Iterator["Containers"]:
    made = Containers(kubectl)
    yield made
    made.remove()


class Containers:
    def __init__(self, kubectl: Kubectl) -> None:
        self.kubectl = kubectl

    def pod(self, name: str = "web", *commands: str, ready: bool = True, **spec: Any) -> str:
        """Creates a pod with a container for each shell command (`app`, `app1`, …).

        With `ready`, waits until all of them run.
        """
        names = ["app", *(f"app{i}" for i in range(1, len(commands)))]
        made = [
            {
                "name": one,
                "image": "busybox",
                "imagePullPolicy": "IfNotPresent",
                "command": ["sh", "-c", text],
                **spec.pop(one, {}),
            }
            for one, text in zip(names, commands or (FOREVER,), strict=bool(commands))
        ]
        labels = spec.pop("labels", {"name": name})
        body = {
            "nodeName": NODE,
            "automountServiceAccountToken": False,
            "terminationGracePeriodSeconds": 1,
            "containers": made,
            **spec,
        }
        self.kubectl.ask(
            PODS.path(self.kubectl.namespace), {"metadata": {"name": name, "labels": labels}, "spec": body}
        )
        if ready:
            self.kubectl("wait", f"pod/{name}", "--for=condition=Ready", "--timeout=60s")
        return name

    def wait_for_log(self, name: str, container: str, *lines: str) -> None:
        """Waits until the container has logged these lines. A running container has not necessarily logged them yet."""
        awaited = set(lines)
        with self.kubectl.start("logs", "--follow", name, "-c", container) as following:
            while awaited:
                line = following.line()
                assert line, f"the log of {name} ended without {awaited}: {following.rest('err')}"
                awaited.discard(line.rstrip("\n"))

    def remove(self) -> None:
        self.kubectl.ask(PODS.path(self.kubectl.namespace), method="DELETE")
