"""The connector `@lab` lists machines without side effects, because pyinfra evaluates inventories twice for every
command.
"""

import socket
from pathlib import Path
from types import SimpleNamespace

import pytest
from pyinfra.api import Config, Inventory, State
from pyinfra.api.exceptions import ConnectError, InventoryError

from k8sfromscratch.machine_tool import waiting
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import NotReady
from k8sfromscratch.provisioning.model.state_directory import KEEPS_STOPPED, StateDirectory
from k8sfromscratch.provisioning.providers import base, connector
from k8sfromscratch.provisioning.providers.connector import LabConnector
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.table import load_provider_class, provider_for
from tests.support.checks.error_codes import naming


def test_hosts_have_their_ssh_data() -> None:
    ((name, data, groups),) = LabConnector.make_names_data("worker-1")
    assert (name, groups) == ("@lab/worker-1", ["worker-1"])
    assert data["ssh_hostname"] == str(load_spec().machine("worker-1").address)
    assert data["node_name"] == "worker-1"
    assert data["ssh_strict_host_key_checking"] == "yes"
    assert data["ssh_known_hosts_file"] == str(StateDirectory.of_lab().known_hosts), "never the user's own"


def test_a_virtual_machine_has_more_time_for_a_login(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LAB_PROVIDER", "libvirt")
    ((_, data, _),) = LabConnector.make_names_data("worker-1")
    assert data["ssh_paramiko_connect_kwargs"]["timeout"] == 60
    with socket.socket() as connection:
        assert data["ssh_paramiko_connect_kwargs"]["transport_factory"](connection).handshake_timeout == 90


def test_without_a_name_all_machines_are_listed() -> None:
    assert [name for name, _, _ in LabConnector.make_names_data(None)] == [
        "@lab/master-1",
        "@lab/worker-1",
        "@lab/worker-2",
    ]


def test_an_unknown_machine_is_an_error() -> None:
    with pytest.raises(InventoryError, match=naming(Code.UNKNOWN_MACHINE, "worker-9", "worker-2")):
        list(LabConnector.make_names_data("worker-9"))


def test_listing_creates_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KFS_LAB_DIR", str(tmp_path / "lab"))
    list(LabConnector.make_names_data(None))
    assert not (tmp_path / "lab").exists()


@pytest.mark.parametrize(
    ("data", "problem"),
    [({"bakend": "wireguard"}, "do you mean backend"), ({KEEPS_STOPPED: True}, "the machine does not run")],
)
def test_a_refused_connection_creates_no_machine(tmp_path: Path, monkeypatch, data: dict, problem: str) -> None:
    monkeypatch.setenv("KFS_LAB_DIR", str(tmp_path / "lab"))
    monkeypatch.setattr(connector, "_get_provider", connector._get_provider.__wrapped__)
    monkeypatch.setattr(connector, "is_dry_run", lambda: False)
    monkeypatch.setattr(load_provider_class(load_spec()), "ensure", lambda *_: pytest.fail("a machine is created"))
    inventory = Inventory((["@lab/master-1"], {}), data)
    State(inventory, Config())
    with pytest.raises(ConnectError, match=problem):
        inventory.get_host("@lab/master-1").connector.connect()


def test_a_dry_run_refuses_a_setting_that_cannot_change(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KFS_LAB_DIR", str(tmp_path))
    monkeypatch.setattr(connector, "_get_provider", connector._get_provider.__wrapped__)
    monkeypatch.setattr(connector, "is_dry_run", lambda: True)
    with LabRecord.locked(StateDirectory.of_lab()) as record:
        record.made_with = {"runtime": "containerd"}
    inventory = Inventory((["@lab/master-1"], {}), {"runtime": "docker"})
    State(inventory, Config())
    with pytest.raises(ConnectError, match=naming(Code.IMMUTABLE_SETTING, "runtime", "containerd")):
        inventory.get_host("@lab/master-1").connector.connect()


def test_only_a_machine_that_boots_gets_the_time_of_a_boot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    provider = provider_for(load_spec(), StateDirectory(tmp_path))
    provider.state_directory.known_hosts.parent.mkdir()
    monkeypatch.setattr(provider, "is_running", lambda name: True)
    monkeypatch.setattr(provider, "_describe_console", lambda name: "")
    pauses: list[float] = []
    clock = SimpleNamespace(monotonic=pauses.__len__, sleep=pauses.append)  # each pause takes a second
    monkeypatch.setattr(waiting, "time", clock)
    monkeypatch.setattr(base.os, "cpu_count", lambda: 2)

    def wait(silent_s: int, *, is_started: bool) -> None:
        answers = iter([*[False] * silent_s, True])
        monkeypatch.setattr(base, "answers_ssh", lambda *_: next(answers))
        provider._wait_for_ssh(provider.spec.machines[0], 60, is_started=is_started)

    with pytest.raises(NotReady, match="within 60 s"):
        wait(100, is_started=True)
    wait(50, is_started=False)  # it still boots
    with pytest.raises(NotReady, match="within 6 s; it runs"):
        wait(50, is_started=False)
    monkeypatch.setattr(base.os, "cpu_count", lambda: 1)  # for three machines
    wait(100, is_started=True)
