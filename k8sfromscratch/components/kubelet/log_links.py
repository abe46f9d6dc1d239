"""The links through which log collectors find the logs of containers.

    /var/log/containers/POD_NAMESPACE_CONTAINER-ID.log ─► /var/log/pods/NAMESPACE_POD_UID/CONTAINER/ATTEMPT.log

Fluent Bit, Fluentd and Filebeat read this directory by default, and take the pod's identity from the names. A link
exists as long as its container. Containers can mount the directory, so `linux.beneath` changes it.
"""

import logging
from collections.abc import Iterable
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.containers.runtime_state import Container
from k8sfromscratch.linux.beneath import Directory

log = logging.getLogger(__name__)

SUFFIX = ".log"
NAME_LENGTH_MAX = 255
"""The limit of file systems. Longer names lose their end before the suffix."""


class LogLinks:
    """The links of one pod. If `directory` is None, the node has no links."""

    def __init__(self, directory: Path | None) -> None:
        self._directory = directory
        self._made: dict[str, str] = {}
        """The targets by name."""

    def follow(self, pod: Object, containers: Iterable[Container]) -> None:
        """Creates the links of these containers, and removes the pod's others. The next call repeats a failure."""
        prefix = f"{pod['metadata']['name']}_{pod['metadata']['namespace']}"
        wanted = {
            f"{prefix}_{container.name}-{container.id}"[: NAME_LENGTH_MAX - len(SUFFIX)] + SUFFIX: container.log_path
            for container in sorted(containers, key=lambda container: container.created_at)
            if container.log_path
        }
        if self._directory is None or wanted == self._made:
            return
        try:
            with Directory.at(self._directory, make_mode=0o755) as directory:
                for name in self._made.keys() - wanted.keys():
                    directory.delete(name)
                for name, target in wanted.items():
                    if directory.link_target(name) != target:
                        directory.delete(name)
                        directory.make_link(name, target)
        except OSError as error:
            log.warning("cannot update the links to logs in %s: %s", self._directory, error)
            return
        self._made = wanted


def remove_lost_links(links: Path, log_root: Path) -> None:
    """Removes the links to logs of pods that no longer exist, which a killed kubelet has left. Raises OSError.

    A log itself is missing during its rotation, so only a missing directory counts.
    """
    with Directory.at(links, make_mode=0o755) as directory, Directory.at(log_root, make_mode=0o755) as logs:
        pods = set(logs.entries())
        for name in directory.entries():
            target = Path(directory.link_target(name) or "")
            if log_root in target.parents and target.relative_to(log_root).parts[0] not in pods:
                directory.delete(name)
