"""Effect of `Steps` on a machine, tested with this machine's shell and tar."""

import getpass
import os
import subprocess
from pathlib import Path

from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.operations.files import Steps

ME = getpass.getuser()
ARCHIVE_RECORD_AND_PIPE = 10_240 + 65_536
"""Maximum size of the data that tar and its pipe buffer before writing to disk."""


def own(path: Path, content: str, mode: str = "644") -> File:
    return File(str(path), content, mode=mode, owner=ME)


def carry_out(steps: Steps) -> subprocess.CompletedProcess[str]:
    """Runs the command as pyinfra does, which adds a newline to the standard input."""
    stdin = str(steps.connector_arguments.get("_stdin", "")) + "\n"
    return subprocess.run(["sh", "-c", steps.get_raw_value()], input=stdin, capture_output=True, text=True, check=False)


def test_files_are_written_with_mode_and_directories_before_the_commands_run(tmp_path: Path) -> None:
    place, key = tmp_path / "etc" / "it's here", tmp_path / "pki" / "ca.key"
    done = carry_out(
        Steps(f"cat {key}", files=[own(place, "not only ASCII: ≤ …\n"), own(key, "no newline at the end", "600")])
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "no newline at the end", "")
    assert place.read_text() == "not only ASCII: ≤ …\n"
    assert [each.stat().st_mode & 0o777 for each in (place, key)] == [0o644, 0o600]
    assert sorted(each.name for each in tmp_path.rglob("*") if each.is_file()) == ["ca.key", "it's here"]


def test_a_private_key_is_never_readable_for_others(tmp_path: Path) -> None:
    """The archive ends in the middle of the key, so that the test can check the partial file."""
    key = own(tmp_path / "ca.key", "k" * 300_000, "600")
    steps = Steps(files=[key])
    content = str(steps.connector_arguments["_stdin"]).encode()
    before = os.umask(0)
    try:
        with subprocess.Popen(["sh", "-c", steps.get_raw_value()], stdin=subprocess.PIPE) as shell:
            assert shell.stdin is not None
            shell.stdin.write(content[: 2 * ARCHIVE_RECORD_AND_PIPE])
            shell.stdin.flush()
            (half,) = tmp_path.iterdir()
            assert half.name == "ca.key.new" and half.stat().st_mode & 0o777 == 0o600
            shell.stdin.write(content[2 * ARCHIVE_RECORD_AND_PIPE :])
    finally:
        os.umask(before)
    assert (tmp_path / "ca.key").read_text() == key.content


def test_files_of_an_interrupted_run_are_replaced(tmp_path: Path) -> None:
    """A symbolic link must be replaced, not followed."""
    elsewhere = tmp_path / "elsewhere"
    elsewhere.write_text("untouched")
    (tmp_path / "flags.new").symlink_to(elsewhere)
    assert carry_out(Steps(files=[own(tmp_path / "flags", "new")])).returncode == 0
    assert ((tmp_path / "flags").read_text(), elsewhere.read_text()) == ("new", "untouched")


def test_a_failed_command_ends_the_steps(tmp_path: Path) -> None:
    stranger = File(str(tmp_path / "key"), "secret", mode="600", owner="nobody-of-this-name")
    done = carry_out(Steps(f"touch {tmp_path}/after", files=[stranger]))
    assert done.returncode != 0 and "nobody-of-this-name" in done.stderr
    assert list(tmp_path.iterdir()) == []
    assert carry_out(Steps("false", f"touch {tmp_path}/after")).returncode != 0
    assert list(tmp_path.iterdir()) == []
