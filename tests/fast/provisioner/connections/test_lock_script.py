"""The real `lock.sh`. A test with a lab runs it over SSH."""

import pytest

from k8sfromscratch.provisioning.connections import remote
from k8sfromscratch.provisioning.errors import StepFailed
from tests.support.folder_machine.machine import FolderMachine

ADA, BOB = 100, 200


@pytest.fixture(autouse=True)
def without_waiting(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(remote, "LOCK_WAIT_S", 0)


def write_process(machine: FolderMachine, process: int, *, state: str = "S", started: int = 5000) -> None:
    """Writes the fields of proc_pid_stat(5)."""
    machine.write(f"/proc/{process}/stat", f"{process} (a) name) {state} {'0 ' * 18}{started} 0\n")


def lock(machine: FolderMachine, holder: str, process: int) -> tuple[str, str] | None:
    write_process(machine, process)
    machine.local_process = process
    return machine.remote.lock(holder)


def test_a_lock_names_its_holder(machine: FolderMachine) -> None:
    with machine.revealing_nothing("/stat"):
        assert lock(machine, "ada (it's $HOME)", ADA) is None
    assert lock(machine, "bob", BOB) == (str(ADA), "ada (it's $HOME)")
    assert lock(machine, "ada again", ADA) is None
    assert lock(machine, "", BOB) == (str(ADA), "ada again")


@pytest.mark.parametrize("later", [{"state": "Z"}, {"started": 6000}, None], ids=["zombie", "same ID", "gone"])
def test_a_lock_ends_with_its_process(machine: FolderMachine, later: dict | None) -> None:
    lock(machine, "ada", ADA)
    (machine / f"/proc/{ADA}/stat").unlink()
    if later:
        write_process(machine, ADA, **later)
    assert lock(machine, "bob", BOB) is None
    assert lock(machine, "ada", ADA) == (str(BOB), "bob")


def test_a_dry_run_writes_nothing(machine: FolderMachine) -> None:
    assert lock(machine, "", ADA) is None
    assert machine.read_tree("/run") == {}


def test_two_deployments_cannot_take_a_free_lock_at_the_same_time(machine: FolderMachine) -> None:
    machine.replace_program("flock", "")
    machine.system.exit_codes["flock"] = 1
    with pytest.raises(StepFailed):
        lock(machine, "ada", ADA)
    assert not machine.read(remote.LOCK_FILE)


def test_a_lock_that_no_process_would_hold_is_an_error(machine: FolderMachine) -> None:
    with pytest.raises(StepFailed, match="only SSH"):
        lock(machine, "ada", 1)
