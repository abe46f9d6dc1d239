"""Decides which pods can use an image that is on the node already (KEP-2535).

Without this, a pod could use a private image that another pod has pulled with its secrets.

    no record             the kubelet has not pulled the image, for example because it was loaded: all pods
    ANYONE                pulled without credentials, or with those of the node: all pods
    hashes                pulled with these credentials: pods that have one of them

Other pods pull the image again with their own credentials. The runtime then only compares the digest.
"""

import hashlib
from collections.abc import Iterable, Mapping

from k8sfromscratch.core.images.registry_credentials import RegistryCredentials

ANYONE = "anyone"


class ImageAccess:
    """Records which credentials have pulled each image, and decides which pods can use it."""

    def __init__(self, records: Mapping[str, Iterable[str]] | None = None) -> None:
        self.records = {image: set(hashes) for image, hashes in (records or {}).items()}

    def is_restricted(self, image_id: str) -> bool:
        return image_id in self.records and ANYONE not in self.records[image_id]

    def allows(self, image_id: str, credentials: Iterable[RegistryCredentials]) -> bool:
        """Returns whether a pod with these credentials can use the image without another pull."""
        return not self.is_restricted(image_id) or any(_hash(c) in self.records[image_id] for c in credentials)

    def note_pull(self, image_id: str, credentials: RegistryCredentials | None) -> None:
        """Records a pull. `credentials` are those of the pod, or None if it needed none."""
        self.records.setdefault(image_id, set()).add(ANYONE if credentials is None else _hash(credentials))

    def keep_only(self, image_ids: Iterable[str]) -> None:
        """Forgets the images that the node no longer has."""
        present = set(image_ids)
        self.records = {image: hashes for image, hashes in self.records.items() if image in present}


def _hash(credentials: RegistryCredentials) -> str:
    return hashlib.sha256(f"{credentials.username}\0{credentials.password}".encode()).hexdigest()
