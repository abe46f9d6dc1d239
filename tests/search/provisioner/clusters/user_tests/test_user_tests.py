"""`pytest --kfs-cluster` runs `suite.py` on a lab that it creates, with the faults of each type of container."""

import os
import shutil
import signal
import sys
import tarfile
from collections.abc import Callable
from pathlib import Path
from xml.etree import ElementTree

import pytest

from k8sfromscratch.provisioning.paths import CACHE_DIR, SHIPPED
from tests.support.docker_host import DockerHost
from tests.support.provisioner.clusters.docker import NUMBER, use_host
from tests.support.provisioner.clusters.fixtures import Clusters, run

PYTEST = (sys.executable, "-m", "pytest", "--disable-plugin-autoload", "-p", "k8sfromscratch.tools.testing.plugin")
PASSWORD = "correct-horse-battery"


@pytest.mark.parametrize("provider", ["nspawn", "docker"])
def test_a_suite(clusters: Clusters, needs: Callable[..., None], tmp_path: Path, provider: str) -> None:
    needs("kubectl", "openssl")
    selected = "not kill"
    if provider == "docker":
        needs("dockerd", "docker", "iptables")
        host = DockerHost(CACHE_DIR.resolve() / "docker-host", NUMBER)  # runc refuses a path with a link
        clusters.cleanup.enter_context(use_host(host))
        clusters.cleanup.enter_context(pytest.MonkeyPatch.context()).setenv("DOCKER_HOST", host.url)
        selected += " and not webhook"  # as with Docker Desktop, this host has no address in the machines' network
    cluster = clusters.lab(provider=provider, masters=3, workers=1, control_plane="compact")
    shutil.copy(Path(__file__).with_name("suite.py"), tmp_path / "test_suite.py")
    variables = cluster.environment | {"PROVIDER": provider, "IMAGES": str(SHIPPED)}

    def run_suite(selection: str, status: int) -> str:
        words = [
            *PYTEST,
            "-Werror",
            "--tb=short",
            f"--kfs-cluster={cluster.file}",
            "--junitxml=reports/junit.xml",
            "-k",
            selection,
        ]
        return run(words, cwd=tmp_path, env=variables, status=status, timeout_s=2400).stdout

    output = run_suite(selected, pytest.ExitCode.TESTS_FAILED)
    cases = ElementTree.parse(tmp_path / "reports/junit.xml").findall("testsuite/testcase")
    failures = [case for case in cases for child in case if child.tag != "properties"]
    assert [case.get("name") for case in failures] == ["test_that_fails"], output
    (failed,) = failures
    folder = Path(failed.find("properties/property[@name='kfs_diagnosis']").get("value"))
    assert folder.parent == tmp_path / "reports/kfs-failures" and str(folder) in output
    assert "master-3" in (folder / "check.txt").read_text()
    (log,) = folder.glob("test-*/web.web.log")
    assert "started with" in log.read_text() and "Pod web" in log.with_name("objects.txt").read_text()
    assert [file for file in folder.rglob("*.*") if PASSWORD.encode() in file.read_bytes()] == []
    with tarfile.open(folder / "support.tar.gz") as archive:
        assert any(name.endswith("worker-1/logs/kubelet.service.log") for name in archive.getnames())
    assert cluster.kfs("snapshot", "list", "--json").stdout.strip() == "[]"

    run_suite("is_killed", -signal.SIGKILL)
    run_suite("after_the_kill", 0)
    assert os.listdir(cluster.directory / "faults") == []
