"""The entry point for pytest. It adds clusters on machines to the fixtures of `embedded.pytest_plugin`.

    pytest --kfs-cluster staging.yaml

    def test_failover(kfs_cluster, kfs_machines):
        kfs_machines.cut_power("worker-1")
        kfs_cluster.call_ingress("http://shop.example/")

Without the option, it imports nothing of the provisioner, whose packages may be missing.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from k8sfromscratch.tools.testing.workers import require_one_process

if TYPE_CHECKING:
    from k8sfromscratch.tools.testing.machines import Machines

pytest_plugins = ["k8sfromscratch.embedded.pytest_plugin"]

NEEDS_LAB = "{} needs the machines of a lab: run pytest with --kfs-cluster FILE"


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("k8sfromscratch")
    group.addoption(
        "--kfs-cluster",
        type=Path,
        metavar="FILE",
        help="run the tests against the cluster of this cluster file; a lab is created or updated first",
    )
    group.addoption(
        "--kfs-restore", action="store_true", help="return the lab to a snapshot after each test that uses it"
    )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "kfs_restore: the lab of --kfs-cluster returns to a snapshot after this test")
    if (file := config.getoption("--kfs-cluster")) is None:
        if config.getoption("--kfs-restore"):
            raise pytest.UsageError(NEEDS_LAB.format("--kfs-restore"))
        return
    from k8sfromscratch.provisioning.commands.environment import describe_missing_package, require_provisioner

    try:
        require_provisioner()
        from k8sfromscratch.tools.testing import session

        hooks = session.Session(config, config.invocation_params.dir / file.expanduser())
        config.pluginmanager.register(hooks, session.NAME)
        config.pluginmanager.register(session)
    except ModuleNotFoundError as error:
        raise pytest.UsageError(f"--kfs-cluster: {describe_missing_package(str(error.name))}") from error


def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("kfs_restore") and item.config.getoption("--kfs-cluster") is None:
        pytest.fail(NEEDS_LAB.format("the mark kfs_restore"), pytrace=False)


@pytest.fixture
def kfs_machines(kfs_cluster: Any, request: pytest.FixtureRequest) -> Iterator["Machines"]:
    """The machines of the lab of `--kfs-cluster`. Their faults end after the test. It refuses your own machines."""
    if not hasattr(kfs_cluster, "machines"):
        pytest.fail(NEEDS_LAB.format("kfs_machines"), pytrace=False)
    require_one_process(request.config, "kfs_machines")
    machines = kfs_cluster.get_machines()
    yield machines
    machines.undo_all()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item) -> Iterator[None]:
    """Ends the faults before any fixture, which may need the cluster to clean up."""
    try:
        if machines := getattr(find_cluster(item), "machines", None):
            machines.undo_all()
    finally:
        yield


@pytest.hookimpl(trylast=True)
def pytest_exception_interact(node: pytest.Item | pytest.Collector, report: pytest.TestReport) -> None:
    """Saves the diagnosis while the test's objects and faults still exist. pytest-timeout has stopped its timer by now."""
    if isinstance(node, pytest.Item) and (cluster := find_cluster(node)):
        from k8sfromscratch.tools.testing.diagnosis import report_failure

        report_failure(cluster, node, report)


def find_cluster(item: pytest.Item) -> Any:
    """Returns the test's cluster if it runs on machines, and otherwise None."""
    cluster = (getattr(item, "funcargs", None) or {}).get("kfs_cluster")
    return cluster if hasattr(cluster, "machines") else None
