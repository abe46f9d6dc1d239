"""Reads the files that describe CDI devices. `core.containers.cdi` converts them."""

import logging
from collections.abc import Iterator, Sequence
from pathlib import Path

import yaml

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.api.objects import Object

log = logging.getLogger(__name__)

CDI_DIRECTORIES = ("/etc/cdi", "/var/run/cdi")
"""The directories that the specification names. The second one has priority."""


def read_cdi_files(directories: Sequence[str | Path] = CDI_DIRECTORIES) -> Iterator[Object]:
    """Yields the contents of all files, in the order of their priority.

    Logs invalid files and continues, since they may describe other devices.
    """
    for path in (path for directory in directories for path in sorted(Path(directory).glob("*"))):
        if path.suffix in (".json", ".yaml"):
            try:
                content = yaml_limits.load(path.read_text())
            except (OSError, ValueError, yaml.YAMLError) as error:
                log.warning("cannot read the CDI file %s: %s", path, error)
                continue
            if isinstance(content, dict) and content.get("kind"):
                yield content
