"""Fixtures for pytest: a complete cluster for the tests of controllers and operators.

    def test_my_operator(kfs_namespace):      # starts the cluster at its first use, once for each pytest process
        client = kubernetes.client.CoreV1Api()    ...

pytest loads it with `tools.testing.plugin`. It imports the cluster only when a test uses a fixture. While the cluster runs,
KUBECONFIG names its kubeconfig, so that clients with default settings reach it and no other cluster.
"""

from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from k8sfromscratch.embedded.python_api import BlockingCluster
    from k8sfromscratch.embedded.python_api.manifests import Manifest
    from k8sfromscratch.embedded.python_api.webhooks import Handlers


@pytest.fixture(scope="session")
def kfs_cluster() -> Iterator["BlockingCluster"]:
    """A running cluster with one simulated node. pytest-xdist's workers have one each.

    With `--kfs-cluster FILE`, it is the ProvisionedCluster of this file instead.
    """
    from k8sfromscratch.embedded.python_api import Cluster
    from k8sfromscratch.embedded.python_api.default_kubeconfig import default_kubeconfig

    with Cluster() as cluster, default_kubeconfig(cluster.kubeconfig):
        yield cluster


@pytest.fixture
def kfs_namespace(kfs_cluster: "BlockingCluster") -> Iterator[str]:
    """The name of a new namespace. It is deleted after the test."""
    manifest = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"generateName": "test-"}}
    name: str = kfs_cluster.apply(manifest)[0]["metadata"]["name"]
    yield name
    kfs_cluster.delete(f"namespace/{name}")


@pytest.fixture
def kfs_webhook(kfs_cluster: "BlockingCluster") -> Iterator[Callable[["Manifest", "Handlers"], None]]:
    """A function with the arguments of `serve_webhook`. It serves the webhooks of a manifest until the test ends."""
    with ExitStack() as stack:
        yield lambda manifest, handlers: stack.enter_context(kfs_cluster.serve_webhook(manifest, handlers))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds the state of the test's namespace to the report of a failure."""
    report = yield
    arguments: dict[str, Any] = getattr(item, "funcargs", {})
    if report.failed and report.when == "call" and "kfs_namespace" in arguments:
        cluster, name = arguments["kfs_cluster"], arguments["kfs_namespace"]
        try:
            state = cluster.describe(name)
        except Exception as error:
            state = f"The state cannot be read: {error}"
        report.sections.append((f"Kubernetes namespace {name}", state))
    return report
