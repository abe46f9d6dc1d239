"""What `watch` must remember after a kill: `watch.json` in the cluster's state directory.

A repair or a resize is stored *before* its first effect, and an action until the cluster has its record.
"""

from pathlib import Path
from typing import Literal

from pydantic import BaseModel, ValidationError

from k8sfromscratch.core.watch_actions import Action
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.permissions import write_private
from k8sfromscratch.provisioning.watch.decisions.repairs import Repair
from k8sfromscratch.provisioning.watch.decisions.sizes import Resize


class Journal(BaseModel, extra="forbid"):
    """Times are Unix times of this host. Mappings have the names of machines as keys."""

    version: Literal[1] = 1
    repair: Repair | None = None
    began_s: dict[str, list[float]] = {}
    """The beginnings of the recent repairs."""
    given_up: list[str] = []
    """A machine leaves this list when its kubelet reports again."""
    empty_s: dict[str, float] = {}
    """The last search that has found no data. The entry is removed when the machine gets some."""
    resize: Resize | None = None
    resizes_from_s: float = 0.0
    unpublished: list[Action] = []

    @classmethod
    def load(cls, file: Path) -> "Journal":
        """Raises ProvisioningError if the file is damaged, or belongs to a later release."""
        try:
            return cls.model_validate_json(file.read_bytes()) if file.exists() else cls()
        except ValidationError as error:
            raise ProvisioningError(
                f"{file} cannot be read ({error.errors()[0]['msg']}): delete it, and start the machines that are off",
                code=Code.STATE_DAMAGED,
            ) from None

    def save(self, file: Path) -> None:
        write_private(file, self.model_dump_json(indent=1) + "\n")
