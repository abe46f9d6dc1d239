"""kubectl and our client accept the same kubeconfig with a credential plugin."""

import os
import pty
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.support.cluster.client import credential_plugin
from tests.support.cluster.client.credential_plugin import Plugin, write_kubeconfig
from tests.support.programs.kfs_process import Up, kfs_up

plugin = credential_plugin.plugin


@pytest.fixture(scope="module")
def up(needs: Callable[..., None], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Up]:
    needs("kubectl")
    with kfs_up(tmp_path_factory.mktemp("cluster")) as running:
        yield running


def test_kfs_accepts_the_same_kubeconfig_as_kubectl(up: Up, tmp_path: Path, plugin: Plugin) -> None:
    plugin.issue(token=up.token)
    (tmp_path / "ca.crt").write_bytes(up.certificate_authority)
    cluster = {"certificate-authority": "ca.crt"}
    file = write_kubeconfig(tmp_path, up.server, cluster=cluster, interactiveMode="Always", provideClusterInfo=True)
    kfs = (sys.executable, "-m", "k8sfromscratch.cli", "why", "namespace/default")
    for command in (("kubectl", "get", "namespace", "default"), kfs):
        main, terminal = pty.openpty()
        done = subprocess.run(
            [*command, f"--kubeconfig={file}"], stdin=terminal, capture_output=True, text=True, timeout=60, check=False
        )
        os.close(main)
        os.close(terminal)
        assert done.returncode == 0 and "default" in done.stdout, done.stderr
    by_kubectl, by_kfs = plugin.calls
    assert by_kfs == by_kubectl and by_kfs["spec"]["interactive"] is True
