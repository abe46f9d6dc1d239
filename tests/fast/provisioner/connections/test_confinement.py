"""A broken script or machine tool cannot change anything outside of the folder of its test."""

import re
import subprocess
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool import releases
from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.connections.shell import build_script
from k8sfromscratch.provisioning.paths import PACKAGE
from tests.support.folder_machine import confinement
from tests.support.folder_machine.machine import ABSOLUTE_PATH, FolderMachine

SCRIPTS = sorted(file.stem for file in (PACKAGE / "templates/scripts").glob("*.sh"))


@pytest.fixture
def outside(tmp_path: Path) -> Path:
    file = tmp_path / "outside"
    file.write_text("unchanged")
    return file


@pytest.mark.parametrize("name", SCRIPTS)
def test_no_path_of_this_host_remains_in_a_script(name: str) -> None:
    script = build_script(name, **{variable: " ".join(words) for variable, words in system.RESET.items()})
    moved = re.sub(r"ROOT/[^\s'\"]*", "", ABSOLUTE_PATH.sub("ROOT/", script))
    remaining = {match for match in re.findall(r"(?<!\w)/[a-z]+(?:/[a-z]+)?", moved) if Path(match).exists()}
    assert remaining <= {"/dev/null"}


@pytest.mark.parametrize("command", ['rm -f "$path"', 'ln=../../outside; mv "$ln" stolen', "mount --bind a b"])
def test_a_program_that_leaves_the_folder_fails_the_test(machine: FolderMachine, outside: Path, command: str) -> None:
    with pytest.raises(pytest.fail.Exception, match=r"outside of|not found"):
        machine.run(f"read -r path; {command}", f"{outside}\n", 60)
    assert outside.read_text() == "unchanged"


@pytest.mark.parametrize("command", ['echo changed >"$path"', 'find "$path" -delete', 'sed -i s/un// "$path"'])
def test_the_kernel_rejects_all_other_writes(machine: FolderMachine, outside: Path, command: str) -> None:
    result = machine.run(f"read -r path; {command}", f"{outside}\n", 60)
    assert "Permission denied" in result.stderr
    assert outside.read_text() == "unchanged"


def test_no_signal_reaches_another_process(machine: FolderMachine) -> None:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other:
        machine.run(f"kill -KILL {other.pid}", "", 60)
        if confinement.read_version() >= confinement.SCOPES_SINCE:
            assert not machine.run(f"sh -c 'kill -KILL {other.pid}'", "", 60).succeeded
    assert other.returncode == 0


def test_the_tool_is_confined_too(machine: FolderMachine, outside: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    machine.install_python()
    monkeypatch.setattr(releases, "commit", outside.unlink)
    with pytest.raises(pytest.fail.Exception, match="outside of"):
        machine.remote.commit()
    assert outside.read_text() == "unchanged"
