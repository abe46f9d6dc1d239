"""Files in which the resource managers keep their allocations for the next kubelet."""

import logging
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.core.node_resources.errors import InvalidState
from k8sfromscratch.linux.durable_files import replace_file

log = logging.getLogger(__name__)
T = TypeVar("T")


class StateFile:
    """The file of one manager, whose name (`CPU`, `memory`) errors contain."""

    def __init__(self, path: Path, manager: str) -> None:
        self._path, self._manager = path, manager

    def read(self, decode: Callable[[bytes], T]) -> T | None:
        """Returns the decoded content, or None without a file.

        An empty file counts as missing. A power failure leaves one of a file that was not synced, and ends all containers.

        Raises StartError if the file cannot be read, or if `decode` raises InvalidState.
        """
        try:
            content = self._path.read_bytes()
            if not content.strip(b"\0"):
                log.warning("%s is empty after a power failure, so the allocations start anew", self._path)
                return None
            return decode(content)
        except FileNotFoundError:
            return None
        except (OSError, InvalidState) as error:
            raise StartError(
                f"could not restore state from checkpoint: {error}, please drain this node and delete the {self._manager}"
                f' manager checkpoint file "{self._path}" before restarting Kubelet'
            ) from error

    def write(self, content: bytes) -> None:
        """Replaces the content. A failure is only logged: containers keep what they have."""
        try:
            replace_file(self._path, content)
        except OSError as error:
            log.error("cannot write %s: %s", self._path, error)
