"""Clusters of `kfs up --name`, each of which is one process. Their state is next to that of clusters on machines.

    clusters/NAME/process.lock   locked as long as the process runs; contains its pid
                  up.json        the runtime, and the flags with which `kfs cluster start` runs `kfs up` again
                  up.log         the warnings of a process in the background
                  …              the cluster's data directory, with admin.kubeconfig

`kfs up` imports this module at its start, so the module uses only the standard library.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from k8sfromscratch.linux.file_locks import is_locked, lock_file
from k8sfromscratch.machine_tool.waiting import repeat, wait_until
from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.permissions import ensure_private_directory, write_private

LOCK = "process.lock"
"""It identifies a cluster of `kfs up`, so it must differ from the `up.lock` in the state directory of every lab."""
NAME = re.compile(r"[a-z0-9][-a-z0-9]{0,31}")
"""The state directory contains a Unix socket, whose path has at most 107 bytes."""
POLL_S = 0.02
LOCK_S = 0.5
"""`is_running` of another command holds the lock for a moment."""
STOP_TIMEOUT_S = 120
"""With the native runtime, the process first removes all containers."""


def list_names() -> list[str]:
    return sorted(file.parent.name for file in paths.CLUSTERS_DIR.glob(f"*/{LOCK}"))


def find_process(name: str | None) -> "ProcessCluster | None":
    return ProcessCluster(name) if name is not None and name in list_names() else None


class ProcessCluster:
    """A named cluster of `kfs up`, which need not exist yet. Methods raise ProvisioningError."""

    api_url = None
    """Only the kubeconfig has the port of the process."""

    def __init__(self, name: str) -> None:
        if not NAME.fullmatch(name):
            raise SpecError(
                f"--name: {name!r} must have 1 to 32 lowercase letters, digits and hyphens", code=Code.INVALID_ARGUMENTS
            )
        self.name = name
        self.state_directory = StateDirectory.find(name)
        self.kubeconfig = self.state_directory.path / "admin.kubeconfig"
        self.log = self.state_directory.path / "up.log"
        self._lock = self.state_directory.path / LOCK
        self._record = self.state_directory.path / "up.json"
        self.context = f"kfs-{name}"

    def require_kubeconfig(self) -> Path:
        if not self.kubeconfig.exists():
            raise ProvisioningError(
                f"the cluster {self.name} has no kubeconfig: run `kfs cluster start --name {self.name}`",
                code=Code.NOT_DEPLOYED,
            )
        return self.kubeconfig

    def read_record(self) -> dict[str, Any]:
        """Returns `runtime`, `nodes` and `flags` of the last start, or nothing if the cluster was never ready."""
        try:
            return dict(json.loads(self._record.read_text()))
        except FileNotFoundError:
            return {}
        except (ValueError, TypeError) as error:
            raise ProvisioningError(
                f"{self._record} is damaged: delete it, and run `kfs up --name {self.name}`", code=Code.STATE_DAMAGED
            ) from error

    def write_record(self, runtime: str, nodes: int, flags: Sequence[str]) -> None:
        write_private(self._record, json.dumps({"runtime": runtime, "nodes": nodes, "flags": flags}))

    @contextmanager
    def hold(self, runtime: str) -> Iterator[None]:
        """Creates the state directory if necessary, and locks it for this process and its forks.

        The process that runs the cluster must call `write_pid`. Deletes a new directory if the cluster never becomes ready.
        """
        is_new = not self._lock.exists()
        if is_new and self.state_directory.path.exists() and any(self.state_directory.path.iterdir()):
            raise SpecError(
                f"--name: {self.state_directory.path} belongs to a cluster on machines: choose another name",
                code=Code.NAME_TAKEN,
            )
        if (previous := self.read_record().get("runtime", runtime)) != runtime:
            raise SpecError(
                f"the cluster {self.name} has another runtime: add --runtime={previous}, or use another name",
                code=Code.IMMUTABLE_SETTING,
            )
        ensure_private_directory(self.state_directory.path)
        with self._lock.open("a") as lock:
            if not wait_until(lambda: lock_file(lock, wait=False), LOCK_S, POLL_S):
                raise ProvisioningError(
                    f"the cluster {self.name} already runs: end it with `kfs cluster stop --name {self.name}`, or choose"
                    " another name",
                    code=Code.COMMAND_RUNNING,
                )
            lock.truncate(0)
            try:
                yield
            finally:
                if is_new and not self._record.exists():
                    shutil.rmtree(self.state_directory.path)

    def write_pid(self) -> None:
        self._lock.write_text(f"{os.getpid()}\n")

    def is_running(self) -> bool:
        return is_locked(self._lock)

    def start(self) -> None:
        """Runs the cluster in the background with the flags of its last start. Does nothing if it runs."""
        if self.is_running():
            return
        words = ["up", f"--name={self.name}", "--detach", *self.read_record().get("flags", ())]
        # Without -P, Python would import a file of the user's project, such as secrets.py, instead of its own module.
        command = [sys.executable, "-P", "-m", "k8sfromscratch.cli", *words]
        done = subprocess.run(command, capture_output=True, text=True)
        if done.returncode != 0:
            raise ProvisioningError(done.stderr.strip().removeprefix("kfs: "))

    def stop(self) -> None:
        """Ends the process, and waits until it has stored its data. Does nothing if it does not run."""
        pid = ""
        for _ in repeat(STOP_TIMEOUT_S, POLL_S):
            if not self.is_running():
                return
            with suppress(ProcessLookupError, FileNotFoundError):
                if not pid and (pid := self._lock.read_text().strip()):
                    os.kill(int(pid), signal.SIGTERM)
        raise ProvisioningError(f"the cluster {self.name} has not ended in {STOP_TIMEOUT_S} s: run `kill -9 {pid}`")

    def destroy(self) -> None:
        from k8sfromscratch.component_base.temporary_folder import has_mounts

        self.stop()
        if has_mounts(self.state_directory.path):
            raise ProvisioningError(
                f"the cluster {self.name} was killed, and the volumes of its pods are still mounted: run `kfs cluster"
                f" start --name {self.name}`, then this command again"
            )
        shutil.rmtree(self.state_directory.path)
