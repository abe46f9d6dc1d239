"""The calls of `Remote` with which a new machine tries a container, with `templates/scripts/containers.sh`."""

import base64
import shlex
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.connections.shell import Shell, build_script

TRIAL_S = 120


@dataclass(frozen=True)
class Trial:
    """How the machine's containerd will start containers."""

    root: str
    programs: str
    """The directory with the programs of the node bundle."""
    containerd: str
    snapshotter: str
    oci_runtime: str
    image: Path
    """The archive of the sandboxes' image on the control host."""


class ContainerCalls:
    _shell: Shell

    def try_container(self, trial: Trial) -> str:
        """Starts a container with a temporary containerd, which leaves nothing. Returns the cause of a failure, or ""."""
        words = (trial.root, trial.programs, trial.containerd, trial.snapshotter, trial.oci_runtime)
        script = build_script("containers", IMAGE=layout.PAUSE_IMAGE)
        command = f"SCRIPT={shlex.quote(script)}\n{script}try_container {shlex.join(words)}"
        result = self._shell.attempt(
            command, stdin=base64.b64encode(trial.image.read_bytes()).decode(), timeout_s=TRIAL_S
        )
        return (
            "" if result.succeeded else "; ".join(result.stderr.splitlines()) or "the trial has ended without a message"
        )

    def withdraw(self, *, with_layers: bool, with_record: bool) -> None:
        """Removes what a refused machine has got before its trial: the node bundle, and the record of its original state."""
        paths = [*([layout.LAYERS] if with_layers else []), *([layout.ORIGINAL_STATE] if with_record else [])]
        self._shell.run(f"rm -rf --one-file-system {shlex.join(paths)}")
