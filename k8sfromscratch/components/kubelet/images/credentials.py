"""Finds the credentials for an image.

the pod's imagePullSecrets     the admission of the apiserver adds those of the service account
ROOT/config.json               a configuration of Docker, for all pods of the node
credential providers           programs, for all pods of the node
"""

import logging
from pathlib import Path

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object
from k8sfromscratch.client import EventRecorder
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.images.credential_plugins import CredentialPlugins
from k8sfromscratch.components.kubelet.sources.objects import Sources
from k8sfromscratch.core.containers.environment import Reference
from k8sfromscratch.core.images.registry_credentials import (
    RegistryCredentials,
    find_credentials,
    read_docker_config,
    select_credentials,
)

log = logging.getLogger(__name__)


@record
class FoundCredentials:
    """Credentials of the pod and of the node for one image. `problems` are the errors of credential providers."""

    of_pod: tuple[RegistryCredentials, ...] = ()
    of_node: tuple[RegistryCredentials, ...] = ()
    problems: tuple[str, ...] = ()


class ImageCredentials:
    """Finds the credentials with which a pod of this node can pull an image."""

    def __init__(
        self, sources: Sources, events: EventRecorder, root: Path, plugins: CredentialPlugins | None = None
    ) -> None:
        self._sources, self._events, self._plugins = sources, events, plugins
        self._node_file = root / "config.json"

    async def find(self, pod: Object, image: str) -> FoundCredentials:
        """Returns all credentials that match the image. Raises InvalidPullSecret."""
        of_pod = find_credentials(image, await self._pull_secrets(pod))
        entries, problems = ([], []) if self._plugins is None else await self._plugins.find(image)
        try:
            entries = entries + read_docker_config(self._node_file.read_bytes())
        except FileNotFoundError:
            pass
        except (OSError, ValueError) as error:
            log.error("cannot read %s: %s", self._node_file, error)
        return FoundCredentials(tuple(of_pod), tuple(select_credentials(image, entries)), tuple(problems))

    async def _pull_secrets(self, pod: Object) -> list[Object]:
        """Returns the pull secrets that can be read.

        Emits an event for the others and continues, since the image may be public.
        """
        found: list[Object] = []
        missing: list[str] = []
        namespace = pod["metadata"]["namespace"]
        for name in dict.fromkeys(entry.get("name") for entry in pod["spec"].get("imagePullSecrets") or ()):
            if not name:
                continue
            try:
                _, secrets = await self._sources.fetch(namespace, [Reference("Secret", name, optional=True)])
            except (ApiError, TransportError) as error:
                log.warning("image pull secret %s/%s was not read: %s", namespace, name, error)
                secrets = {}
            found += secrets.values()
            missing += [] if secrets else [name]
        if missing:
            message = (
                f"Unable to retrieve some image pull secrets ({', '.join(missing)}); attempting to pull the image may"
                " not succeed."
            )
            self._events.event(pod, "Warning", "FailedToRetrieveImagePullSecret", message)
        return found
