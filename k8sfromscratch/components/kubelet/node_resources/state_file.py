"""Files in which the resource managers keep their allocations for the next kubelet."""

import logging
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.core.kubelet.node_resources.errors import InvalidState

log = logging.getLogger(__name__)
T = TypeVar("T")


class StateFile:
    """The file of one manager, whose name (`CPU`, `memory`) errors contain."""

    def __init__(self, path: Path, manager: str) -> None:
        self._path, self._manager = path, manager

    def read(self, decode: Callable[[bytes], T]) -> T | None:
        """Returns the decoded content, or None without a file.

        Raises StartError if the file cannot be read, or if `decode` raises InvalidState.
        """
        try:
            return decode(self._path.read_bytes())
        except FileNotFoundError:
            return None
        except (OSError, InvalidState) as error:
            raise StartError(
                f"could not restore state from checkpoint: {error}, please drain this node and delete the {self._manager}"
                f' manager checkpoint file "{self._path}" before restarting Kubelet'
            ) from error

    def write(self, content: bytes) -> None:
        """Replaces the content. A failure is only logged: containers keep what they have."""
        new = self._path.with_suffix(".new")
        try:
            new.write_bytes(content)
            new.replace(self._path)
        except OSError as error:
            log.error("cannot write %s: %s", self._path, error)
