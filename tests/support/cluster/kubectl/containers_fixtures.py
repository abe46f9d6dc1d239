"""Fixtures with real containers: a kubelet that uses its own containerd.

There are no controllers, so tests bind pods to the node.
"""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from k8sfromscratch.api.registry import NODES, PODS
from tests.support.programs.etcd_cluster import until
from tests.support.programs.kubectl import Kubectl
from tests.support.runtimes.private_containerd import PROGRAMS
from tests.support.runtimes.private_runtimes import make_runtime

FOREVER = "trap 'exit 0' TERM; sleep 1000 & wait"
NODE = "machine"
LOG_END_CHARACTERS = 4000


@pytest.fixture(scope="module")
def node(needs: Callable[..., None], request: pytest.FixtureRequest) -> Iterator[str]:
    """The name of the node, which is ready.

    The node ends with the file, because other files use the same cluster, and one of them kills its processes.
    """
    needs(*PROGRAMS, "kubectl", root=True)
    cluster, admin = request.getfixturevalue("cluster"), request.getfixturevalue("admin")
    daemon = make_runtime()

    def list_pods() -> list[Any]:
        return list(admin.ask(f"{PODS.path()}?fieldSelector=spec.nodeName={NODE}")["items"])

    def has_port() -> bool:
        nodes = admin.ask(f"{NODES.path()}?fieldSelector=metadata.name={NODE}")["items"]
        return any(each["status"].get("daemonEndpoints", {}).get("kubeletEndpoint", {}).get("Port") for each in nodes)

    def wait_until(is_reached: Callable[[], bool], what: str) -> None:
        try:
            until(is_reached, what)
        except AssertionError as error:
            logs = {"containerd": daemon.log} | {name: cluster.read_log(name) for name in cluster.processes}
            ends = "".join(f"\n{name}:\n{log[-LOG_END_CHARACTERS:]}" for name, log in logs.items())
            pytest.fail(f"{error}\npods: {list_pods()}{ends}", pytrace=False)

    try:
        daemon.start()
        cluster.start_kubelet(daemon.endpoint)
        wait_until(has_port, "the kubelet registers")
        yield NODE
        wait_until(lambda: not list_pods(), "the kubelet removes its pods")
    finally:
        cluster.stop("kubelet")
        daemon.stop()
        admin.ask(f"{NODES.path()}?fieldSelector=metadata.name={NODE}", method="DELETE")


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
