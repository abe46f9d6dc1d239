"""The hooks and fixtures that `--kfs-cluster` adds to a run of pytest.

    read the file ─► collect the tests ─► `kfs cluster apply`, for a lab ─► the tests ─► delete the snapshot

The lab is deployed outside of any test, so that no time limit of a test includes it, and only once with pytest-xdist.
It remains after the run. A cluster on own machines is never deployed.
"""

import argparse
import shlex
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path

import pytest

from k8sfromscratch.embedded.python_api.default_kubeconfig import default_kubeconfig
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.providers.faults import Faults
from k8sfromscratch.provisioning.runner.lab_cluster import LabCluster
from k8sfromscratch.tools.testing import diagnosis
from k8sfromscratch.tools.testing.cluster import ProvisionedCluster, build_refusal, connect
from k8sfromscratch.tools.testing.commands import Commands
from k8sfromscratch.tools.testing.workers import require_one_process

NAME = "kfs-cluster"
SNAPSHOT = "kfs-pytest"


class Session:
    def __init__(self, config: pytest.Config, file: Path) -> None:
        self._config = config
        self._file = file
        self._commands = Commands(file)
        self._has_lab = False
        self._has_snapshot = False
        self._is_snapshot_current = False
        """Whether only restored tests have run since the snapshot. It must contain what wider fixtures have created."""
        try:
            self._managed = selection.select(argparse.Namespace(name=None, file=file))
            if config.getoption("--kfs-restore"):
                self._check_restore()
        except (ProvisioningError, OSError) as error:
            raise pytest.UsageError(f"--kfs-cluster: {error}") from error

    def _check_restore(self) -> None:
        if not isinstance(self._managed, LabCluster):
            raise build_refusal(self._managed.name)
        self._managed.provider.get_store()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> None:
        config = self._config
        if hasattr(config, "workerinput") or config.option.collectonly or config.getoption("setupplan", False):
            return
        if session.testsfailed and not config.option.continue_on_collection_errors:
            return
        if not session.items and not config.pluginmanager.has_plugin("dsession"):  # xdist's workers have the tests
            return
        try:
            if isinstance(self._managed, LabCluster):
                self._deploy(self._managed)
            self._managed.require_kubeconfig()
        except (ProvisioningError, OSError) as error:
            pytest.exit(f"--kfs-cluster: {error}", returncode=pytest.ExitCode.TESTS_FAILED)

    def _deploy(self, lab: LabCluster) -> None:
        """Agrees to nothing, so a test run removes no machine and no object."""
        Faults(lab.provider).remove_leftovers()
        status, _ = self._commands.attempt("cluster apply", is_shown=True)
        self._has_lab = lab.exists
        if status == 0:
            return
        problem = f"`kfs cluster apply` has ended with {status}, so no test has run"
        if status == selection.FAILED and lab.kubeconfig.exists():
            folder = diagnosis.create_folder(self._config, "apply")
            with self.connect() as cluster:
                diagnosis.save(cluster, folder, None)
            problem += f". The diagnosis is in {folder}"
        raise ProvisioningError(problem)

    def connect(self) -> AbstractContextManager[ProvisionedCluster]:
        return connect(self._managed, self._commands)

    @pytest.fixture(autouse=True)
    def _kfs_restore(self, request: pytest.FixtureRequest) -> Iterator[None]:
        """Runs after the wider fixtures, and before the test's own."""
        is_asked = self._config.getoption("--kfs-restore") and "kfs_cluster" in request.fixturenames
        if not is_asked and not request.node.get_closest_marker("kfs_restore"):
            self._is_snapshot_current = False
            yield
            return
        require_one_process(self._config, "a restore")
        cluster = request.getfixturevalue("kfs_cluster")
        if not self._is_snapshot_current:
            cluster.save_snapshot(SNAPSHOT)
            self._has_snapshot = True
        self._is_snapshot_current = False
        yield
        cluster.restore_snapshot(SNAPSHOT)
        self._is_snapshot_current = True

    @pytest.hookimpl(tryfirst=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef[object]) -> None:
        if fixturedef.scope != "function":
            self._is_snapshot_current = False

    def pytest_fixture_post_finalizer(self, fixturedef: pytest.FixtureDef[object]) -> None:
        self.pytest_fixture_setup(fixturedef)

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if self._has_lab:
            command = shlex.join(("kfs", "cluster", "destroy", "-f", str(self._file)))
            terminalreporter.write_line(f"The lab {self._managed.name} still runs. To remove it: {command}")

    def pytest_unconfigure(self) -> None:
        if self._has_snapshot:  # it contains the cluster's keys
            self._commands.attempt("cluster snapshot delete", "--yes", SNAPSHOT, is_shown=True)


@pytest.fixture(scope="session")
def kfs_cluster(pytestconfig: pytest.Config) -> Iterator[ProvisionedCluster]:
    """The cluster of `--kfs-cluster`. It replaces the simulated one, because pytest registers this module later."""
    session = pytestconfig.pluginmanager.get_plugin(NAME)
    assert isinstance(session, Session)
    with session.connect() as cluster, default_kubeconfig(cluster.kubeconfig):
        yield cluster
