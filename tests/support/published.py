"""Builds cluster files from the guides, with local copies of the manifests and charts that these name."""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.provisioning.paths import ROOT

GUIDES = ROOT / "docs" / "howto" / "network"


def read_block(guide: str, heading: str, number: int = 0) -> str:
    """Returns a block of YAML in a section of a guide."""
    section = (GUIDES / guide).read_text().partition(f"## {heading}\n")[2]
    return re.findall(r"(?s)```yaml\n(.*?)```", section)[number]


@dataclass(frozen=True)
class Published:
    folder: Path

    def read_settings(self, guide: str, heading: str) -> dict[str, Any]:
        """Returns the lines of the cluster file that a section shows."""
        settings = yaml.safe_load(read_block(guide, heading))
        return settings | {"manifests": [*map(self._locate, settings["manifests"])]} | self.registries

    @property
    def registries(self) -> dict[str, str]:
        folder = self.folder / "registries"
        return {"registries": str(folder)} if folder.exists() else {}

    def _locate(self, entry: str | dict[str, Any]) -> dict[str, Any]:
        """`NAME.values.yaml` selects the images of the chart NAME, if the publisher's are not available."""
        fields = {"path": entry} if isinstance(entry, str) else entry
        if "path" in fields:
            file = self.folder / fields["path"]
            return fields | {"path": str(file)} if file.exists() else fields  # the test writes the user's own files
        chart = self.folder / Path(fields["chart"]).name
        local = {"chart": str(chart), "values_files": [*map(str, self.folder.glob(f"{chart.name}.values.yaml"))]}
        return {name: value for name, value in fields.items() if name not in ("repository", "version")} | local
