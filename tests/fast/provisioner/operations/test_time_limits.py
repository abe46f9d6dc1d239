"""A host that hangs or fails in a run of pyinfra is named, and does not block the others."""

from collections.abc import Callable
from pathlib import Path
from typing import IO, Any

import gevent
import pytest
from gevent.event import Event
from pyinfra.api import FileUploadCommand, Host
from pyinfra.context import ctx_host, ctx_state
from pyinfra.operations import server

from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.operations import time_limits
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation, procedure
from k8sfromscratch.provisioning.operations.files import files
from k8sfromscratch.provisioning.operations.services import removed_services
from k8sfromscratch.provisioning.operations.session import get_machine
from tests.support.deploys.run import build_hosts, cluster_data, run_deploy
from tests.support.deploys.simulated_host import SimulatedHost

LIMIT_S = 0.02
"""The other hosts never wait, so no limit can end their commands."""


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[SimulatedHost]:
    for name in ("COMMAND_S", "STALL_S"):
        monkeypatch.setattr(time_limits, name, LIMIT_S)
    monkeypatch.setattr(time_limits, "SLOW_S", LIMIT_S / 2)
    return build_hosts(cluster_data(tmp_path), workers=2)


def hang(*_: object, **__: object) -> None:
    Event().wait()


def run(hosts: list[SimulatedHost], step: Callable[[], object], **methods: object) -> list[str]:
    """Replaces methods of the connector of worker-1. Returns the hosts that have run a later operation."""

    def deploy() -> None:
        if get_machine().name == "worker-1":
            host = ctx_host.get()
            vars(host.connector).update(methods)
            if step is read:
                del vars(host)["get_fact"]  # the simulation answers facts without the connector
        step()
        files("Mark", [File("/mark", "")])

    run_deploy(deploy, hosts)
    return [host.name for host in hosts if "/mark" in host.files]


def write() -> None:
    files("Write", [File("/file", "")])


def read() -> None:
    removed_services("Read", "old.service")


@machine_operation()
def upload(machine: Machine) -> Commands:
    yield FileUploadCommand(__file__, "/upload")


@pytest.mark.parametrize(
    ("step", "method", "problem"),
    [
        (write, "run_shell_command", "a command has not ended"),
        (read, "run_shell_command", "a command has not ended"),
        (lambda: upload("Upload"), "put_file", "the transfer of a file has not advanced"),
    ],
    ids=["command", "fact", "upload"],
)
def test_a_host_that_hangs_is_named_and_left_out(
    hosts: list[SimulatedHost], caplog: pytest.LogCaptureFixture, step: Callable[[], None], method: str, problem: str
) -> None:
    caplog.set_level("INFO", "pyinfra")
    assert run(hosts, step, **{method: hang}) == ["master-1", "worker-2"]
    assert f"worker-1: {problem} within {LIMIT_S} s" in caplog.text
    assert "Waiting for a command on worker-1" in caplog.text


@pytest.mark.parametrize("is_hung", [True, False])
def test_a_slow_command_ends_early_only_if_the_disk_hangs(
    hosts: list[SimulatedHost], monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, is_hung: bool
) -> None:
    """The test of the disk begins at once, and does not wait if it succeeds. Its limit is the earlier one."""

    def run_command(command: object, **_: object) -> None:
        if is_hung or str(command) != time_limits.DISK_TEST:
            hang()

    monkeypatch.setattr(time_limits, "DISK_TEST_AFTER_S", 0)
    monkeypatch.setattr(time_limits, "DISK_TEST_S", LIMIT_S)
    monkeypatch.setattr(time_limits, "COMMAND_S", 3600 if is_hung else 2 * LIMIT_S)
    monkeypatch.setattr(gevent, "spawn_later", lambda _, *call, **named: gevent.spawn(*call, **named))
    assert run(hosts, write, run_shell_command=run_command) == ["master-1", "worker-2"]
    assert ("a test of the disk have not ended" if is_hung else "a command has not ended") in caplog.text


def test_a_slow_upload_has_no_limit(hosts: list[SimulatedHost], monkeypatch: pytest.MonkeyPatch) -> None:
    """Each period of the limit ends with one more byte, however slow this computer is."""
    opened: list[IO[bytes]] = []
    ended = Event()
    join = gevent.Greenlet.join

    def put_file(file: IO[bytes], *_: Any, **__: Any) -> bool:
        opened.append(file)
        return ended.wait()

    class Transfer(gevent.Greenlet):
        def join(self, timeout: float) -> None:
            join(self, timeout)
            if opened and not self.ready() and opened[0].read(1) and opened[0].tell() == 4:
                ended.set()

    monkeypatch.setattr(time_limits.gevent, "spawn", Transfer.spawn)
    assert len(run(hosts, lambda: upload("Upload"), put_file=put_file)) == 3 and ended.is_set()


@pytest.mark.parametrize("arguments", [{}, {"_timeout": 1}], ids=["usual", "own"])
def test_an_operation_of_the_user_has_a_longer_limit(
    hosts: list[SimulatedHost], monkeypatch: pytest.MonkeyPatch, arguments: dict[str, int]
) -> None:
    limits_s = set()
    timeout = gevent.Timeout
    monkeypatch.setattr(gevent, "Timeout", lambda limit_s, *more, **named: limits_s.add(limit_s) or timeout())
    run(hosts, lambda: server.shell("true", **arguments))
    assert limits_s >= {1 + LIMIT_S if arguments else time_limits.USERS_COMMAND_S, LIMIT_S}


def test_a_worker_that_a_procedure_leaves_out_fails_alone(
    hosts: list[SimulatedHost], caplog: pytest.LogCaptureFixture
) -> None:
    failed: list[set[Host]] = []

    def leave_out(deployment: Deployment) -> None:
        deployment.machines[1].loss = "worker-1 is gone"
        failed.append(ctx_state.get().failed_hosts)

    assert run(hosts, lambda: procedure(Procedure("Step", leave_out)), run_shell_command=hang) == [
        "master-1",
        "worker-2",
    ]
    assert [host.name for host in failed[0]] == ["worker-1"] and "worker-1 is gone" in caplog.text
