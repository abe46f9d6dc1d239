"""Runs the commands of a `Remote` on this machine."""

import subprocess
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass

from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.connections.shell import Presence, Result, Shell


@dataclass
class _LocalConnection:
    local_process: int | None
    presence = Presence.ACTIVE

    def run(self, command: str, stdin: str, timeout_s: float) -> Result:
        done = subprocess.run(["sh", "-c", command], input=stdin, capture_output=True, text=True, check=False)
        return Result(done.returncode == 0, done.stdout.removesuffix("\n"), done.stderr.removesuffix("\n"))

    def reopen(self) -> None:
        """It has no connection."""

    def forward_port(self, port: int) -> AbstractContextManager[int | None]:
        return nullcontext()


def connect_locally(process: int | None = None) -> Remote:
    """A lock lasts as long as the `process`."""
    return Remote(Shell("local", _LocalConnection(process), 1))
