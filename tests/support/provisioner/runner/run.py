"""Helpers that several tests share. Subject: runner, run."""

import io
import textwrap
from dataclasses import replace
from pathlib import Path

from rich.console import Console

from k8sfromscratch.provisioning.runner.run import Outcome, Pyinfra

INVENTORY = """
from pyinfra.connectors.local import LocalConnector
from pyinfra.connectors.ssh import SSHConnector
from pyinfra.api.exceptions import ConnectError

def connect(self):
    if self.host.name == "@ssh/absent":
        raise ConnectError("no route to it")

# pyinfra allows only one local host. These hosts have other names, and run their commands here, too.
SSHConnector.connect, SSHConnector.run_shell_command = connect, LocalConnector.run_shell_command
masters = [("@ssh/" + name, {"node_name": name}) for name in %r]
"""
HEADER = """
import os, signal
from pyinfra import host
from pyinfra.api import deploy
from pyinfra.api.exceptions import PyinfraError
from pyinfra.operations import python, server
from k8sfromscratch.provisioning.notices import notify, report_removal

name = host.data.node_name

def role(title, command):
    deploy(title)(lambda: server.shell(name="step", commands=[command] if command else []))()
"""


def deploy(
    directory: Path, text: str, hosts: tuple[str, ...] = ("a", "b"), *, is_tolerant: bool = False, **data: object
) -> tuple[Outcome, str]:
    (directory / "inventory.py").write_text(INVENTORY % (hosts,) if hosts else 'raise SystemExit("file:3: invalid")')
    (directory / "deploy.py").write_text(HEADER + textwrap.dedent(text))
    shown = io.StringIO()
    pyinfra = Pyinfra(directory / "inventory.py", directory, directory / "logs", Console(file=shown, width=300))
    outcome = replace(pyinfra, tolerates_unreachable=is_tolerant).run(["deploy.py"], data)
    return outcome, shown.getvalue()
