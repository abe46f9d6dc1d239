"""Helpers that several tests share. Subject: commands, bundle manifests."""

from pathlib import Path

import yaml


def write(file: Path, content: object) -> Path:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(content if isinstance(content, str) else yaml.safe_dump(content))
    return file
