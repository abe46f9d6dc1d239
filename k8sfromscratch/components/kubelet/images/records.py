"""Stores which credentials were used to pull an image, so that a restarted kubelet continues with them.

ROOT/image_manager/pulled.json        {IMAGE_ID: [HASH, …]}
"""

import logging
from pathlib import Path

import orjson

from k8sfromscratch.components.kubelet.images.decisions.access import ImageAccess
from k8sfromscratch.linux.durable_files import replace_file

log = logging.getLogger(__name__)


class ImageRecords:
    """The file with the records. A damaged file counts as empty, so that its images are available to all pods."""

    def __init__(self, root: Path) -> None:
        self._path = root / "image_manager" / "pulled.json"

    def load(self) -> ImageAccess:
        try:
            return ImageAccess(orjson.loads(self._path.read_bytes()))
        except FileNotFoundError:
            return ImageAccess()
        except (OSError, ValueError, TypeError, AttributeError) as error:
            log.error("cannot read %s: %s", self._path, error)
            return ImageAccess()

    def save(self, access: ImageAccess) -> None:
        """Replaces the file. A failure is only logged, because the image itself is usable."""
        try:
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            replace_file(self._path, orjson.dumps({image: sorted(hashes) for image, hashes in access.records.items()}))
        except OSError as error:
            log.error("cannot write %s: %s", self._path, error)
