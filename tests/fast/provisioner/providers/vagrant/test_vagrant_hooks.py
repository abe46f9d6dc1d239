"""Hooks of Vagrant's machines: the last one that starts deploys the cluster once, and the last one that is removed
deletes the cluster's files.
"""

import os
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from k8sfromscratch.provisioning.commands.selection import NOT_CONFIRMED
from k8sfromscratch.provisioning.errors import NotReady
from k8sfromscratch.provisioning.model.cluster_file import LAB_FILE
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.vagrant import hooks as vagrant_hooks
from k8sfromscratch.provisioning.providers.vagrant import machines as vagrant

SPEC = ClusterSpec(workers=2)
NAMES = [machine.name for machine in SPEC.machines]


class Vagrant:
    """Vagrant's files, and machines that respond or not."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.answering = {str(machine.address) for machine in SPEC.machines}
        self.deploys = directory / "deploys"
        self.deploys.write_text("")

    def make(self, name: str, made: str = "first") -> None:
        file = self.directory / "machines" / name / "libvirt" / "id"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"{made}-{name}")

    def up(self, name: str, exit_code: int = 0) -> int:
        vagrant_hooks.mark_stopped(name)
        self.make(name)
        return self.started(name, exit_code)

    def started(self, name: str, exit_code: int = 0) -> int:
        def deploy() -> int:
            self.deploys.write_text(f"{self.deploys.read_text()}{name} ")
            return exit_code

        with patch.object(vagrant_hooks, "_apply", deploy):
            return vagrant_hooks.deploy_if_all_run(name, SPEC)

    def destroy(self, name: str) -> None:
        (self.directory / "machines" / name / "libvirt" / "id").unlink()
        vagrant_hooks.remove_machine_files(name)


@pytest.fixture
def made(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Vagrant:
    monkeypatch.setenv("VAGRANT_DOTFILE_PATH", str(tmp_path))
    monkeypatch.setenv("KFS_VAGRANT_RUN", "1")
    made = Vagrant(tmp_path)
    monkeypatch.setattr(vagrant_hooks, "answers_ssh", lambda address, **_: address in made.answering)
    return made


def test_the_last_machine_that_starts_deploys(made: Vagrant, capfd: pytest.CaptureFixture[str]) -> None:
    for name in ("worker-2", "master-1"):
        assert made.up(name) == 0
        assert made.deploys.read_text() == ""
    assert "master-1 is running. Waiting for worker-1 before the cluster is deployed" in capfd.readouterr().out
    assert made.up("worker-1") == 0
    assert made.deploys.read_text() == "worker-1 "


def test_the_deployment_is_kfs_cluster_apply_and_asks_its_question_once(
    made: Vagrant, monkeypatch: pytest.MonkeyPatch
) -> None:
    runs = []

    def decline(command: list[str], env: dict[str, str], check: bool) -> SimpleNamespace:
        runs.append((command[3:], env["LAB_PROVIDER"]))
        return SimpleNamespace(returncode=NOT_CONFIRMED)

    monkeypatch.setattr("subprocess.run", decline)
    for name in NAMES:
        made.make(name)
    statuses = [vagrant_hooks.deploy_if_all_run(name, SPEC) for name in NAMES * 2]
    assert statuses == [0, 0, NOT_CONFIRMED, 0, 0, 0]
    assert runs == [(["cluster", "apply", f"--file={LAB_FILE}"], "vagrant")]


def test_a_run_of_vagrant_deploys_once_and_the_next_one_again(made: Vagrant, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in NAMES:
        made.up(name)
    # All machines run already, and Vagrant processes one after the other.
    for name in NAMES:
        made.up(name)
    assert made.deploys.read_text().split() == [NAMES[-1]]
    monkeypatch.setenv("KFS_VAGRANT_RUN", "2")
    for name in NAMES:
        made.up(name)
    assert made.deploys.read_text().split() == [NAMES[-1], NAMES[0]]


def test_a_failed_deployment_is_repeated_by_the_next_machine_or_run(made: Vagrant) -> None:
    for name in NAMES[:-1]:
        made.up(name)
    assert made.up(NAMES[-1], exit_code=1) == 1
    assert made.up(NAMES[0]) == 0
    assert made.deploys.read_text().split() == [NAMES[-1], NAMES[0]]


def test_a_silent_machine_delays_the_deployment(made: Vagrant) -> None:
    """This host was restarted in between, so the records of the other machines are outdated."""
    for name in NAMES:
        made.make(name)
    for name in NAMES[1:]:
        made.up(name)
    made.answering.remove(str(SPEC.machine("worker-2").address))
    made.up("master-1")
    assert made.deploys.read_text() == ""


def test_a_rebuilt_machine_delays_the_deployment(made: Vagrant) -> None:
    for name in NAMES[1:]:
        made.up(name)
    made.make("worker-1", made="second")
    made.up("master-1")
    assert made.deploys.read_text() == ""


def test_a_machine_that_was_removed_without_hooks_delays_the_deployment(made: Vagrant) -> None:
    for name in NAMES[1:]:
        made.up(name)
    (made.directory / "machines" / "worker-1" / "libvirt" / "id").unlink()
    assert made.up("master-1") == 0
    assert made.deploys.read_text() == ""


def test_the_last_removed_machine_deletes_the_clusters_files(made: Vagrant) -> None:
    for name in NAMES:
        made.up(name)
    cluster = vagrant.directory(os.environ)
    (cluster / "known_hosts-worker-1-x").write_text("")
    for name in NAMES[1:]:
        made.destroy(name)
    assert sorted(file.name for file in (cluster / "up").iterdir()) == ["master-1"] and not list(
        cluster.glob("known_hosts-worker-1-*")
    )
    made.destroy("master-1")
    assert not cluster.exists()


def test_an_unknown_machine_is_an_error(made: Vagrant) -> None:
    with pytest.raises(NotReady, match="Vagrant has no machine worker-1: run `vagrant up` to create it"):
        vagrant.machine_id(os.environ, "worker-1")
