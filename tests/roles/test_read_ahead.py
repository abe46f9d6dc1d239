"""Runs pyinfra with `@local` and operations for files in the test's directory, and counts their facts."""

import subprocess
import sys
from pathlib import Path

DEPLOY = """
import getpass, grp, os
from pyinfra.operations import server
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.files import files

for name in "abc":
    files(wanted=[File(os.path.abspath(name), name, owner=getpass.getuser(), group=grp.getgrgid(os.getgid()).gr_name)])
    if name == "a" and os.path.exists("vandal"):
        server.shell("rm b")
"""


def test_files_are_read_once_until_an_operation_changes_something(tmp_path: Path) -> None:
    def count_facts() -> int:
        command = [sys.executable, "-m", "pyinfra", "@local", "deploy.py", "-y", "-v"]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
        return done.stderr.count("Loaded fact")

    (tmp_path / "deploy.py").write_text(DEPLOY)
    for name in "abc":
        (tmp_path / name).write_text(name)
        (tmp_path / name).chmod(0o600)
    assert count_facts() == 1
    (tmp_path / "vandal").touch()
    assert count_facts() == 3
    assert (tmp_path / "b").read_text() == "b"
