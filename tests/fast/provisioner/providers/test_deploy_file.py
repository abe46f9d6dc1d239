"""Errors of the control host in `deploy.py` are reported as a message, in pyinfra and in `make lab`."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from paramiko import AuthenticationException, BadHostKeyException
from pyinfra.api.exceptions import ConnectError, PyinfraError
from pyinfra.connectors.ssh import SSHConnector

from k8sfromscratch.provisioning.errors import CommandFailed, MissingTool
from k8sfromscratch.provisioning.providers.connector import LabConnector
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.runner.events import CONNECT_REMEDY, find_remedy
from k8sfromscratch.roles.base import base
from tests.support.deploys.run import build_hosts, cluster_data, run_deploy

FULL = OSError(28, "No space left on device", "/var/cache/wheels")


@pytest.mark.parametrize(
    "error",
    [MissingTool("the program 'mke2fs' is not installed"), CommandFailed("pip ended with 1: no network"), FULL],
)
def test_errors_of_this_host_have_no_traceback(tmp_path: Path, error: Exception) -> None:
    """pyinfra prints a traceback for all other exceptions in a deploy file."""

    def fails(*_system: str, **_: Any) -> Any:
        raise error

    with pytest.raises(PyinfraError) as raised:
        run_deploy(base, build_hosts(cluster_data(tmp_path)), artifacts=fails)
    assert str(raised.value) == f"this host cannot build the files for the machines: {error}"


def test_a_machine_that_does_not_fit_on_this_host_counts_as_unreachable(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Any other exception would end the deployment of all machines."""

    class Full:
        spec, list_existing = ClusterSpec(), list

        def ensure(self, _machine: Any) -> bool:
            raise FULL

    monkeypatch.setattr(LabConnector, "_provider", Full())
    monkeypatch.setattr(SSHConnector, "connect", lambda _self: pytest.fail("it is not there"))
    machine = LabConnector.__new__(LabConnector)
    machine.host = SimpleNamespace(data=SimpleNamespace(node_name="worker-1", get={}.get))
    with pytest.raises(ConnectError, match="No space left on device: '/var/cache/wheels'") as raised:
        machine.connect()
    assert "free some space" in find_remedy([str(raised.value)], CONNECT_REMEDY)


@pytest.mark.parametrize("cause", [AuthenticationException(), BadHostKeyException("a", None, None), TimeoutError()])
def test_a_machine_with_other_keys_is_reported_with_a_remedy(monkeypatch: pytest.MonkeyPatch, cause: Exception) -> None:
    def refuse(_self: SSHConnector) -> None:
        try:
            raise cause
        except Exception:
            raise ConnectError("any text") from None

    provider = SimpleNamespace(spec=ClusterSpec(), list_existing=list, ensure=lambda _machine: False)
    monkeypatch.setattr(LabConnector, "_provider", provider)
    monkeypatch.setattr(SSHConnector, "connect", refuse)
    machine = LabConnector.__new__(LabConnector)
    machine.host = SimpleNamespace(data=SimpleNamespace(node_name="worker-1", get={}.get))
    with pytest.raises(ConnectError) as raised:
        machine.connect()
    assert ("restore them, or destroy the lab" in str(raised.value)) != isinstance(cause, TimeoutError)
